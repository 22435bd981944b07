"""End-to-end test of the popular periods: the ranking is the same live, and after a rebuild, a purge and a restore.

The expected counts follow from the test's own actions. `verify` computes them once more, from the log.
"""

import json
import re
import subprocess
from datetime import UTC, datetime
from pathlib import Path

import pytest
import requests
from board_cli.clients.groups import wait_for_groups
from board_cli.services import GROUPS
from redis import Redis
from running_board import EmbeddedBoard, embedded_board, given_board
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.timeout(900),
]
AUTHOR, MEMBERS, GUEST = 1, (11, 12, 13, 14, 15), None
RELOADS = 24  # Every ten minutes for four hours.
PASSWORD = "outbox before broker"
FIELDS = ("title", "score", "like_count", "comment_count", "viewer_count", "view_count")


def ranking(board: EmbeddedBoard, period: str) -> list[tuple]:
    return [tuple(item[field] for field in FIELDS) for item in board.made("popular", "GET", "popular", period=period)["items"]]


def view(board: EmbeddedBoard, article_id: str, reader: int | None, times: int = 1) -> None:
    """Open a post. Before each time, web forgets its recent readers, as if ten minutes had passed."""
    headers = {} if reader is GUEST else {"Authorization": f"Bearer {board.person(reader)[1]}"}
    with Redis(port=board.layout.valkey_port) as valkey:
        for _ in range(times):
            for key in valkey.keys("board_web:seen:*"):
                valkey.delete(key)
            assert board.ask("web", "POST", f"articles/{article_id}/views", headers=headers).ok
            wait_until(lambda: valkey.keys("board_web:seen:*"), "the view to be counted")


def like_and_answer(board: EmbeddedBoard, article_id: str, members: tuple[int, ...]) -> None:
    for member in members:
        board.like(article_id, member)
        board.made("comment", "POST", "comments", {"article_id": article_id, "content": "an answer"}, by=member)


def write_older_post(board: EmbeddedBoard) -> str:
    """Return the id of a post with 50 views by unknown people, as an earlier release has counted them."""
    article_id = board.post("older")["id"]
    record = {"article_id": article_id, "view_count": 50, "counted_at": datetime.now(UTC).isoformat()}
    command = board.command("manage", "web", "import_views")
    subprocess.run(command, input=json.dumps(record), text=True, env=board.environment, check=True, timeout=TIMEOUT_SECONDS)
    return article_id


def submit(board: EmbeddedBoard, name: str, path: str) -> None:
    """Log in as this member, and confirm the form at `path`."""
    with requests.Session() as browser:
        browser.trust_env = False
        for url in (board.urls["web"] + "/login", board.urls["web"] + path):
            token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', browser.get(url, timeout=TIMEOUT_SECONDS).text)[0]
            fields = {"csrfmiddlewaretoken": token, "name": name, "password": PASSWORD}
            assert browser.post(url, fields, allow_redirects=False, timeout=TIMEOUT_SECONDS).status_code == 303


def write_and_withdraw_two_posts(board: EmbeddedBoard) -> None:
    """Two posts lead the ranking. Then one author deletes their post on its page, and the other their account."""
    ids = {}
    for number, name in ((21, "deleting"), (22, "leaving")):
        account = board.ask("web", "POST", "accounts", {"name": name, "password": PASSWORD}).json()
        board.people[number] = account["id"], account["token"]
        ids[name] = board.post(name, by=number)["id"]
        like_and_answer(board, ids[name], MEMBERS)
    wait_until(lambda: [row[:2] for row in ranking(board, "7d")[:2]] == [("leaving", 25), ("deleting", 25)], "both to lead")
    submit(board, "deleting", f"/a/{ids['deleting']}/delete")
    submit(board, "leaving", "/settings/delete")


def test_periods_count_people_after_a_rebuild_a_purge_and_a_restore(tmp_path: Path) -> None:
    expected = [("liked", 20, 5, 0, 5, 5), ("older", 14, 2, 2, 4, 51), ("reloaded by a guest", 1, 0, 0, 1, RELOADS)]

    def check(board: EmbeddedBoard, when: str) -> None:
        assert wait_for_groups(board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []
        wait_until(lambda: all(ranking(board, period) == expected for period in ("24h", "7d", "30d")), f"the ranking {when}")
        assert board.must("verify").endswith("no difference\n"), when

    with embedded_board(tmp_path / "first", brokers=1) as board:
        view(board, board.post("reloaded by its author")["id"], AUTHOR, RELOADS)
        view(board, board.post("reloaded by a guest")["id"], GUEST, RELOADS)
        liked, older = board.post("liked")["id"], write_older_post(board)
        for member in MEMBERS:
            board.like(liked, member)
            view(board, liked, member)
        like_and_answer(board, older, MEMBERS[:2])
        view(board, older, MEMBERS[2])  # A first viewer must not replace the estimate.
        write_and_withdraw_two_posts(board)
        check(board, "at first")
        page = board.page("/popular")
        assert "reloaded by a guest" in page and "reloaded by its author" not in page
        for command in (("manage", "popular", "rebuild"), ("purge",), ("manage", "popular", "rebuild")):
            board.must(*command)
            check(board, f"after {' '.join(command)}")
        board.must("backup", str(tmp_path / "backup.zip"))
    EmbeddedBoard(tmp_path / "restored").must("restore", str(tmp_path / "backup.zip"))
    with embedded_board(tmp_path / "restored", brokers=1) as restored:
        check(restored, "after a restore")
