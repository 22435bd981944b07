"""The service of docs/add-a-consumer.md on real, secured boards: what it shows, and that it survives the maintenance commands."""

import re
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import log_guard
import pytest
from board_cli.services import ROOT, SERVICES
from own_checkout import OwnCheckout
from running_board import EmbeddedBoard
from waiting import wait_until

NAME = "word-count"
pytestmark = [
    pytest.mark.soak,
    pytest.mark.timeout(1500),
    pytest.mark.skipif(NAME in SERVICES, reason=f"this checkout has a service {NAME}"),
]


class Board(EmbeddedBoard):
    """A board that runs the code of the throwaway checkout."""

    def __init__(self, checkout: OwnCheckout, data: Path) -> None:
        super().__init__(data, brokers=1)
        self._checkout = checkout
        self.urls[NAME] = f"{self.urls['web']}/{NAME}"

    def command(self, command: str, *arguments: str) -> list[str]:
        return self._checkout.command(*super().command(command, *arguments)[1:])

    @contextmanager
    def running(self) -> Iterator[None]:
        try:
            self.up("--secure")
            yield
        finally:
            self.down()

    def write(self, content: str, board_id: str = "1") -> str:
        return str(self.made("article", "POST", "articles", {"board_id": board_id, "title": "t", "content": content})["id"])

    def as_staff(self, method: str, path: str, body: Any) -> None:
        self.ask("article", method, path, body, headers={"Authorization": f"Bearer {self.staff_token()}"}).raise_for_status()

    def shown(self, field: str = "words", **headers: str) -> list[int] | int:
        """Return this field of the service's items, newest first, or the status of a refusal."""
        response = self.ask(NAME, "GET", "articles", headers=headers)
        return [item[field] for item in response.json()["items"]] if response.ok else response.status_code

    def stored(self, statement: str = "SELECT words FROM word_count_article WHERE words IS NOT NULL ORDER BY id") -> list[int]:
        (file,) = (self.layout.data / NAME).glob("*.sqlite3")
        with closing(sqlite3.connect(file, timeout=30)) as database, database:
            return [words for (words,) in database.execute(statement)]


def test_the_service_consumes_keeps_secrets_and_survives_the_maintenance(tmp_path: Path) -> None:
    checkout = OwnCheckout(tmp_path / "checkout")
    board = Board(checkout, tmp_path / "data")
    with board.running():
        board.write("early")
        board.must("backup", str(tmp_path / "without.zip"))
        checkout.must("new-service", NAME)
    with board.running():
        wait_until(lambda: board.shown() == [1], "the post from before the service")
        assert NAME in board.must("groups")
        wait_until(lambda: NAME in board.page("/console"), "the group in the console")
        hide_and_delete(board)
        board.must("purge")
        board.write("two words")
        wait_until(lambda: board.stored() == [1, 5, 2], "a post after the purge")
        board.stored("UPDATE word_count_article SET words = 99")
        board.must("republish")
        assert (board.stored(), board.shown()) == ([1, 5, 2], [2, 1])
        board.must("backup", str(tmp_path / "with.zip"))
        board.as_staff("PUT", "reading", {"site": "members"})
        wait_until(lambda: board.shown() == 401, "the refusal of guests")
        assert board.shown(Authorization=f"Bearer {board.person(1)[1]}") == [2, 1]
    for diff in re.findall(r"^```diff\n(.*?)^```", (ROOT / "docs/add-a-consumer.md").read_text("utf-8"), re.M | re.S):
        checkout.apply(diff)
    checkout.must("makemigrations", NAME)
    for backup, letters in (("with", [9, 5]), ("without", [5])):
        restored = Board(checkout, tmp_path / backup)
        restored.must("restore", str(tmp_path / f"{backup}.zip"))
        with restored.running():
            restored.write("new")
            wait_until(lambda: restored.shown("letters") == [3, *letters], "the old posts and the new one")  # noqa: B023
            restored.must("status")


def hide_and_delete(board: Board) -> None:
    """Take three posts from the guests while the consumer is paused. One of five words stays, for staff."""
    closed = board.new_board()
    deleted, hidden, _private = board.write("a b c"), board.write("a b c d"), board.write("a b c d e", closed)
    wait_until(lambda: board.shown() == [5, 4, 3, 1], "the new posts")
    with board.stopped(f"{NAME} worker"):
        board.made("article", "DELETE", f"articles/{deleted}")
        board.as_staff("PUT", f"articles/{hidden}/hidden", {"reason": "advertising"})
        board.as_staff("PATCH", f"boards/{closed}", {"reading": "staff"})
        assert board.shown() == [1]
        assert board.shown(Authorization=f"Bearer {board.staff_token()}") == [5, 1]
    wait_until(lambda: board.stored() == [1, 5], "the counts of the deleted and the hidden post to go")


def test_a_broken_handler_is_named_and_blocks_only_the_purge(tmp_path: Path) -> None:
    log_guard.expect("word-count-worker", "KeyError: 'contnet'", traceback=True)
    log_guard.expect("word-count-worker", r"KeyError\('contnet'\)|in a row became dead letters")
    checkout = OwnCheckout(tmp_path / "checkout")
    checkout.must("new-service", NAME)
    handler = checkout.root / f"services/{NAME}/src/word_count/consumers.py"
    working = handler.read_text()
    handler.write_text(working.replace('event.data["content"]', 'event.data["contnet"]'))
    board = Board(checkout, tmp_path / "data")
    with board.running():
        board.must("seed", "--small")
        board.must("verify")
        board.must("drill", "one-post")
        wait_until(lambda: "KeyError('contnet')" in board.run("status").stdout, "the cause in the status")
        assert f"the group {NAME} does not read it" in board.run("purge").stderr
        assert "KeyError('contnet')" in board.run("republish").stderr
    handler.write_text(working)
    with board.running():
        board.must("republish")
        assert len(board.shown()) == 20


def test_the_service_is_changed_while_the_board_reloads(tmp_path: Path) -> None:
    guide = (ROOT / "docs/add-a-consumer.md").read_text("utf-8")
    section = guide.partition("## 5. Change it")[2].partition("### Remove it")[0]
    migration, rebuild, logs = (command.split() for command in re.findall(r"\| `\./board ([^`]+)`", section))
    checkout = OwnCheckout(tmp_path / "checkout")
    checkout.must("new-service", NAME)
    board = Board(checkout, tmp_path / "data")
    try:
        board.up("--reload")
        board.write("two words")
        wait_until(lambda: board.shown() == [2], "the post")
        for diff in re.findall(r"^```diff\n(.*?)^```", section, re.M | re.S):
            checkout.apply(diff)
        checkout.must(*migration)
        columns = "SELECT count(*) FROM pragma_table_info('word_count_article') WHERE name = 'letters'"
        wait_until(lambda: board.stored(columns) == [1], "the migration")
        board.must(*rebuild)
        board.wait_ready()
        wait_until(lambda: board.shown("letters") == [9], "the letters of the old post")
        assert "assigned article-topic" in board.must(*logs)
    finally:
        board.down()
