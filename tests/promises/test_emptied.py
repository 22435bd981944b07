"""An upgrade marks and publishes the posts that an earlier release has emptied.

No stored story has such a post, so each test first changes a row of the stored data as that release would have.
"""

import json
import sqlite3
import sys
from contextlib import closing
from pathlib import Path

import log_guard
import pytest
from peers.postgresql import PostgresMissing, binaries, postgresql
from promises import emptied, stored
from promises.stored import Services
from promises.test_data import ROOT, story_of, unpack
from repeats import soak_after
from running_board import embedded_board
from waiting import wait_until

pytestmark = pytest.mark.full
EMPTY = "UPDATE article SET title = '[deleted]', content = '', modified_at = '2100-01-01 00:00:00' WHERE id = {post}"
PUBLISH = """
import json
from article.upkeep.poll_backfill import publish_batch
from servicekit.outbox.models import OutboxEvent
while publish_batch():
    pass
events = (json.loads(bytes(row.value))["data"] for row in OutboxEvent.objects.all())
print(json.dumps([data["article_id"] for data in events if data.get("is_emptied")]))
"""


@pytest.mark.parametrize("name", soak_after(1, ["format-18", "format-7"]))
def test_a_board_shows_an_earlier_releases_emptied_post_as_such(name: str, tmp_path: Path) -> None:
    log_guard.expect("web-worker", "was not sent through .*: mail is off")  # The fixture has waiting mail, and no server.
    unpack(name, tmp_path)
    story = story_of(name, "board")
    post = story["post"]
    with closing(sqlite3.connect(tmp_path / "article/db.sqlite3")) as database, database:
        assert database.execute(EMPTY.format(post=post)).rowcount == 1
    with embedded_board(tmp_path, environment={"BOARD_PURGE_SECONDS": "0", "BOARD_BACKUPS": "off"}) as board:

        def found() -> list[tuple[str, bool]]:
            return [(hit["article_id"], hit["is_emptied"]) for hit in board.made("search", "GET", "search", q="deleted")["items"]]

        # Search knows only what the events say.
        wait_until(lambda: (post, True) in found(), "the post's new event")
        wait_until(lambda: board.made("read-view", "GET", f"articles/{post}")["is_emptied"], "read-view to have the flag")
        assert not board.made("read-view", "GET", f"articles/{story['other']}")["is_emptied"]
        assert "작성자가 삭제한 글" in board.page(f"/a/{post}")  # Korean: "post deleted by its author"
        assert "no difference" in board.must("verify")
        # No fixture has this part of the story before format 21 is released.
        services = Services.in_directory(ROOT, Path(sys.executable), tmp_path)
        emptied.check(board, services, emptied.tell_story(board, services, story["club"]["tokens"][0]))


@pytest.mark.parametrize("name", soak_after(1, ["format-18", "format-1"]))
def test_postgresql_gets_the_flag_and_the_event(name: str, tmp_path: Path) -> None:
    try:
        binaries()
    except PostgresMissing as missing:
        pytest.skip(str(missing))
    unpack(name, tmp_path)
    post = story_of(name, "postgresql")["post"]
    with postgresql("board") as url:
        databases = stored.create_databases(url, ["article"])
        stored.postgresql_tool("psql", "--set=ON_ERROR_STOP=1", "--file", tmp_path / "article.sql", databases["article"])
        stored.postgresql_tool("psql", "--command", EMPTY.format(post=post), databases["article"])
        services = Services(ROOT, Path(sys.executable), databases, tmp_path / "keys")
        services.manage("article", "migrate", "--no-input")
        assert json.loads(services.manage("article", "shell", "--no-imports", "--command", PUBLISH)) == [post]
