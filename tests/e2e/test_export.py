"""`./board export` and `./board import` give the same threads on another board. `old` and `new` are whole sites."""

import json
import re
import secrets
import stat
import subprocess
from pathlib import Path
from typing import Any
from zipfile import ZipFile

import pytest
import requests
from board_rules.text_limits import COMMENT_MAX, CONTENT_MAX
from e2e.test_pictures import upload
from peers.minio import Minio, minio_fixture  # noqa: F401
from photos import opened, shows_scene
from running_board import ANSWER_TIMEOUT_SECONDS, AUTHOR, EmbeddedBoard, embedded_board

pytestmark = pytest.mark.timeout(600)  # The first test also starts the board.
PICTURE = re.compile(r"/pictures/[\w.-]+")
HIDDEN_WORD = "quokka5512"
VOTER = AUTHOR + 2
POLL_TABLE = "\n\n| When? | Votes |\n|---|---|\n| May | 0 |\n| June | 1 |\n\nParticipants: 1"
Json = dict[str, Any]


def as_staff(site: EmbeddedBoard, service: str, method: str, path: str, body: Any = None, **query: str) -> Json:
    response = site.ask(service, method, path, body, headers={"Authorization": f"Bearer {site.staff_token()}"}, **query)
    assert response.ok, response.text
    return response.json() if response.content else {}


def fetch(site: EmbeddedBoard, path: str) -> requests.Response:
    return requests.get(site.urls["web"] + path, timeout=ANSWER_TIMEOUT_SECONDS)


def new_board(site: EmbeddedBoard) -> Json:
    slug = f"club-{secrets.token_hex(4)}"
    return as_staff(site, "article", "POST", "boards", {"slug": slug, "name_ko": slug, "name_en": slug})


def fill(site: EmbeddedBoard, board: Json) -> None:
    def post(title: str, content: str, **more: Any) -> str:
        return site.made("article", "POST", "articles", {"board_id": board["id"], "title": title, "content": content, **more})[
            "id"
        ]

    def comment(content: str, parent_id: str | None = None, by: int = AUTHOR) -> str:
        return site.made("comment", "POST", "comments", {"article_id": hike, "content": content, "parent_id": parent_id}, by=by)[
            "id"
        ]

    picture = upload(site)["markdown"]
    hike = post("[club] Hike", f"Before\n\n{picture}\n\nAsk kim@example.org\n\n-- \nKim")
    deleted = comment("Gone")
    hidden = comment(HIDDEN_WORD)
    comment("    code()\n", comment("Below the deleted one", deleted))
    comment(f"Your picture: {picture} ".ljust(COMMENT_MAX, "가"), hidden, by=AUTHOR + 1)
    site.made("comment", "DELETE", f"comments/{deleted}")
    as_staff(site, "comment", "PUT", f"comments/{hidden}/hidden", {"reason": "spam"})
    as_staff(site, "article", "PUT", f"articles/{post(HIDDEN_WORD, HIDDEN_WORD)}/hidden", {"reason": "spam"})
    post("Re: [club] Hike", "x" * CONTENT_MAX)
    post("[club] Only a title", "")
    post("[deleted]", "")
    assert site.call("article", "DELETE", f"articles/{post('Emptied', 'Gone')}/text", by=AUTHOR).status_code == 204
    poll = {"question": "When?", "options": ["May", "June"], "multiple": False, "names_shown": False, "closes_at": None}
    election = post("[club] Vote", "Choose.", poll=poll)
    site.made("article", "PUT", f"articles/{election}/votes/me", {"choices": [1], "version": 1}, by=VOTER)


def exported_text(text: Json) -> str:
    """Return what an import of this post or comment should say, apart from the addresses of pictures."""
    if text.get("deleted"):
        return "*This comment was deleted.*"
    if text.get("hidden_reason"):
        return "*This comment was hidden by staff.*"
    return PICTURE.sub("PICTURE", text["content"]) + (POLL_TABLE if text.get("poll") else "")


def posts_of(site: EmbeddedBoard, board: Json) -> list[Json]:
    listed = as_staff(site, "article", "GET", "articles", board_id=board["id"])["items"]
    return [as_staff(site, "article", "GET", f"articles/{post['id']}") for post in listed]


def threads(site: EmbeddedBoard, board: Json) -> list[tuple[Any, str, str]]:
    rows = []
    for post in posts_of(site, board):
        rows.append(((post["title"], post["is_emptied"]), post["created_at"], exported_text(post)))
        for comment in as_staff(site, "comment", "GET", "comments", article_id=post["id"])["items"]:
            rows.append((comment["depth"], comment["created_at"], exported_text(comment)))
    return rows


def test_export_and_import_give_the_same_threads(own_board: EmbeddedBoard, tmp_path: Path) -> None:
    source, target = new_board(own_board), new_board(own_board)
    fill(own_board, source)
    file = tmp_path / "club.zip"
    assert f"{source['slug']} (for everybody): 6 posts, 5 comments, 1 files" in own_board.must("export", str(file))
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    with ZipFile(file) as archive:
        lines = archive.read(f"boards/{source['slug']}/messages.jsonl").decode()
    assert HIDDEN_WORD not in lines

    own_board.must("import", "--board", target["slug"], "--from", source["slug"], str(file))
    assert threads(own_board, target) == threads(own_board, source)
    original, copy = posts_of(own_board, source)[-1], posts_of(own_board, target)[-1]
    (picture,) = PICTURE.findall(copy["content"])
    assert picture not in original["content"] and shows_scene(opened(fetch(own_board, picture).content))
    authors = {json.loads(line)["author"] for line in lines.splitlines()} - {"…"}
    for post in (original, copy):
        page = own_board.page(f"/a/{post['id']}")
        assert [author in page for author in authors] == [True, True]


def test_whole_export_brings_its_boards_and_the_links_between_them(own_board: EmbeddedBoard, tmp_path: Path) -> None:
    old_ids = {f"club-{secrets.token_hex(4)}": 397413135968894976 + number for number in range(2)}
    details = {"name_ko": "산", "name_en": "Hills", "description": "Walks", "readers": "everybody"}
    with ZipFile(tmp_path / "club.zip", "w") as archive:
        archive.writestr("boards.json", json.dumps([{"slug": slug, **details} for slug in old_ids]))
        for slug, other_id in zip(old_ids, reversed(old_ids.values()), strict=True):
            line = {"id": f"post-{old_ids[slug]}", "date": "2025-01-02T03:04:05Z", "text": f"[other](/a/{other_id})"}
            archive.writestr(f"boards/{slug}/messages.jsonl", json.dumps(line | {"markdown": True, "verbatim": True}))
    assert "release 1.1.0 wrote this export" in own_board.must("import", str(tmp_path / "club.zip"))
    boards = [board for board in as_staff(own_board, "article", "GET", "boards")["items"] if board["slug"] in old_ids]
    assert [board["description"] for board in boards] == ["Walks", "Walks"]
    (first,), (second,) = (posts_of(own_board, board) for board in boards)
    assert (first["content"], second["content"]) == (f"[other](/a/{second['id']})", f"[other](/a/{first['id']})")


@pytest.mark.soak
def test_stopped_private_site_with_a_bucket_moves_through_a_pipe_and_stays_private(minio: Minio, tmp_path: Path) -> None:
    environment = {"BOARD_UPLOADS": f"s3://{minio.new_bucket(versioned=True)}/old"}
    with embedded_board(tmp_path / "old", brokers=1, environment=environment) as old:
        source = new_board(old)
        fill(old, source)
        as_staff(old, "article", "PUT", "reading", {"site": "members"})
        expected = threads(old, source)
    exported = subprocess.run(old.command("export", "-"), capture_output=True, check=True).stdout
    with embedded_board(tmp_path / "new", brokers=1) as new:
        target = new_board(new)
        command = new.command("import", "--board", target["slug"], "--from", source["slug"], "-")
        refused = subprocess.run(command, input=exported, capture_output=True, check=False)
        assert refused.returncode == 1 and b"only members could read" in refused.stderr
        assert threads(new, target) == []
        as_staff(new, "article", "PATCH", f"boards/{target['id']}", {"reading": "members"})
        subprocess.run(command, input=exported, capture_output=True, check=True)
        assert threads(new, target) == expected
    with embedded_board(tmp_path / "whole", brokers=1) as new:
        for _ in range(2):
            subprocess.run(new.command("import", "-"), input=exported, capture_output=True, check=True)
        boards = {board["slug"]: board for board in as_staff(new, "article", "GET", "boards")["items"]}
        assert threads(new, boards[source["slug"]]) == expected
        assert new.ask("article", "GET", "boards").status_code == 401
