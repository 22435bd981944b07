"""An old copy of the broker's directory is put back. The board has to repair itself, without a command."""

import os
import shutil
import signal
from collections import Counter
from pathlib import Path

import pytest
from board_cli.clients.groups import wait_for_groups
from board_cli.services import GROUPS
from expected_outages import expect_lost_data, expect_outage
from log_faults import REPAIR_SECONDS, repairs, wait_for_repairs
from running_board import AUTHOR, EmbeddedBoard, embedded_board, given_board
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [
    pytest.mark.timeout(600),
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
]
PUBLISHERS = {"article", "comment", "web"}
READER = AUTHOR + 1


def change(board: EmbeddedBoard, deleted: str, hidden: str) -> str:
    """Make a change in each database, and wait until the broker has them all. Return the id of the new post."""
    board.made("article", "DELETE", f"articles/{deleted}")
    staff = {"Authorization": f"Bearer {board.staff_token()}"}
    assert board.ask("article", "PUT", f"articles/{hidden}/hidden", {"reason": "spam"}, headers=staff).ok
    new = board.made("article", "POST", "articles", {"board_id": "1", "title": "walrus", "content": "text"}, by=READER)["id"]
    board.comment(new)
    wait_until(lambda: not any(board.made(name, "GET", "outbox")["unsent"] for name in ("article", "comment")), "the relays")
    return str(new)


def put_back(copy: Path, directory: Path) -> None:
    shutil.rmtree(directory)
    shutil.copytree(copy, directory)


def assert_repaired(board: EmbeddedBoard, new: str) -> None:
    def shown() -> list[list[str]]:
        found = board.made("search", "GET", "search", q="walrus")["items"]
        listed = board.made("read-view", "GET", "articles")["items"]
        return [[item["article_id"] for item in found], [item["id"] for item in listed]]

    wait_until(lambda: shown() == [[new], [new]], "only the new post in search and in the list", REPAIR_SECONDS)
    wait_for_repairs(board, PUBLISHERS, Counter())
    assert board.must("verify").endswith("no difference\n")
    for person, kind in ((AUTHOR, "decision"), (READER, "comment")):
        assert [item["kind"] for item in board.made("notification", "GET", "notifications/all", by=person)["items"]] == [kind]
    assert repairs(board) == Counter(PUBLISHERS)


@pytest.mark.ci
def test_changes_that_no_consumer_had_read_arrive_after_a_start(tmp_path: Path) -> None:
    expect_lost_data()
    with embedded_board(tmp_path / "data", brokers=1) as board:
        deleted, hidden = (board.post("walrus")["id"] for _ in range(2))
        wait_until(lambda: len(board.made("search", "GET", "search", q="walrus")["items"]) == 2, "the posts in search")
        board.down()
        # The consumers' stores go back too, as if the consumers had been behind.
        stores = ("broker", "valkey", "search", "notification")
        for name in stores:
            shutil.copytree(board.layout.data / name, tmp_path / name)
        board.up()
        new = change(board, deleted, hidden)
        board.down()
        for name in stores:
            put_back(tmp_path / name, board.layout.data / name)
        board.up()
        assert_repaired(board, new)


def test_log_that_goes_back_under_running_services_is_repaired_and_can_be_purged(tmp_path: Path) -> None:
    expect_lost_data()
    expect_outage("broker")
    with embedded_board(tmp_path / "data", brokers=1) as board:
        deleted, hidden = (board.post("walrus")["id"] for _ in range(2))
        wait_until(lambda: len(board.made("search", "GET", "search", q="walrus")["items"]) == 2, "the posts in search")
        directory = board.layout.broker_directory(1)
        with board.stopped("broker"):
            shutil.copytree(directory, tmp_path / "copy")
        new = change(board, deleted, hidden)
        assert wait_for_groups(board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []
        pid = board.pid("broker")
        os.kill(pid, signal.SIGSTOP)
        put_back(tmp_path / "copy", directory)
        board.kill("broker")
        wait_until(lambda: board.pid("broker") != pid, "a new broker")
        board.wait_ready()
        assert_repaired(board, new)
        board.must("purge")
        assert board.must("status").endswith("\nhealthy\n")
