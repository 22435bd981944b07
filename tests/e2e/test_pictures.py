"""End-to-end tests of uploaded pictures: when they are served, and what moderation, purge, backup and restore do to them.

A picture is public only while a visible post or comment of its uploader embeds it. `board` is the whole running application, and
`AUTHOR` the number of its default test user. `shows_scene` checks that an image is the test `photo`, upright. Korean texts are
arbitrary samples.
"""

from pathlib import Path
from typing import Any

import pytest
import requests
from photos import opened, photo, shows_scene
from running_board import ANSWER_TIMEOUT_SECONDS, AUTHOR, EmbeddedBoard, RunningBoard, embedded_board
from waiting import wait_until

pytestmark = [pytest.mark.ci, pytest.mark.timeout(600)]  # the first test also starts the board


def upload(board: RunningBoard) -> dict[str, Any]:
    headers = {"Authorization": f"Bearer {board.person(AUTHOR)[1]}", "Content-Type": "image/jpeg"}
    data = photo() + bytes(2 << 20)  # Padded by 2 MiB, to be as large as a real photo.
    answer = requests.post(f"{board.urls['web']}/v1/pictures?alt=남산", data, headers=headers, timeout=ANSWER_TIMEOUT_SECONDS)
    assert answer.status_code == 201, answer.text
    return dict(answer.json())


def get(board: RunningBoard, picture: dict[str, Any]) -> requests.Response:
    return requests.get(f"{board.urls['web']}{picture['url']}", timeout=ANSWER_TIMEOUT_SECONDS)


def post(board: RunningBoard, picture: dict[str, Any], by: int = AUTHOR) -> str:
    body = {"board_id": "1", "title": "사진", "content": picture["markdown"]}
    return str(board.made("article", "POST", "articles", body, by=by)["id"])


@pytest.mark.full
def test_pictures_in_api_posts_and_comments_are_served_until_hidden(board: RunningBoard) -> None:
    in_post, in_comment = upload(board), upload(board)
    post(board, in_post, by=AUTHOR + 1)  # Another user's post does not publish the picture.
    assert get(board, in_post).status_code == 404
    article = post(board, in_post)
    board.made("comment", "POST", "comments", {"article_id": article, "content": in_comment["markdown"]})
    # The pictures are still found when their writer has more than one page of texts.
    for _ in range(26):
        board.comment(article)
    assert board.page(f"/a/{article}").count('alt="남산" width="64" height="48"') == 2
    assert shows_scene(opened(get(board, in_post).content)) and shows_scene(opened(get(board, in_comment).content))

    staff = {"Authorization": f"Bearer {board.staff_token()}"}
    assert board.ask("article", "PUT", f"articles/{article}/hidden", {"reason": "광고"}, headers=staff).ok
    assert get(board, in_post).status_code == 404
    wait_until(lambda: get(board, in_comment).status_code == 404, "the comment service to know that the post is hidden")


@pytest.mark.soak
def test_purge_erases_deleted_pictures_and_a_backup_restores_them(tmp_path: Path) -> None:
    with embedded_board(tmp_path / "first", brokers=1) as board:
        kept, deleted = upload(board), upload(board)
        post(board, kept)
        article = post(board, deleted)
        assert get(board, deleted).ok
        board.must("backup", str(tmp_path / "backup.zip"))
        board.made("article", "DELETE", f"articles/{article}")
        board.must("purge")
        assert [f"/pictures/{path.name}" for path in (tmp_path / "first/uploads").rglob("*.jpg")] == [kept["url"]]
        next((tmp_path / "first/uploads").rglob("*.jpg")).unlink()
        incomplete = board.run("backup", str(tmp_path / "incomplete.zip"))
        assert incomplete.returncode == 3 and Path(kept["url"]).name in incomplete.stderr
    EmbeddedBoard(tmp_path / "second").must("restore", str(tmp_path / "backup.zip"))
    with embedded_board(tmp_path / "second", brokers=1) as restored:
        assert shows_scene(opened(get(restored, kept).content)) and get(restored, deleted).ok
