"""An old copy of the broker's directory is put back. The board has to repair itself, without a command."""

import os
import shutil
import signal
from collections import Counter
from collections.abc import Callable
from pathlib import Path

import pytest
from board_cli.running.clients.groups import wait_for_groups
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
READ_MODELS = ("search", "read-view")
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


def shown(board: EmbeddedBoard) -> list[set[str]]:
    """Return the ids of the posts in search and in the list."""
    found = board.made("search", "GET", "search", q="walrus")["items"]
    listed = board.made("read-view", "GET", "articles")["items"]
    return [{item["article_id"] for item in found}, {item["id"] for item in listed}]


def is_trusted(board: EmbeddedBoard) -> list[bool]:
    """Return whether search and read-view take themselves for current."""
    state = board.made("search", "GET", "search", q="walrus")["index"]["state"]
    return [state == "current", "X-Projection-Lag-Ms" in board.ask("read-view", "GET", "articles").headers]


def logged(board: EmbeddedBoard, service: str, text: str) -> bool:
    return any(text in path.read_text(errors="replace") for path in board.layout.paths.log_directory.glob(f"{service}*.log"))


def assert_repaired(board: EmbeddedBoard, new: str) -> None:
    wait_until(lambda: shown(board) == [{new}, {new}], "only the new post in search and in the list", REPAIR_SECONDS)
    wait_for_repairs(board, PUBLISHERS, Counter())
    assert board.must("verify").endswith("no difference\n")
    for person, kind in ((AUTHOR, "decision"), (READER, "comment")):
        assert [item["kind"] for item in board.made("notification", "GET", "notifications/all", by=person)["items"]] == [kind]
    assert repairs(board) == Counter(PUBLISHERS)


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


@pytest.mark.parametrize("is_worker_down", [False, True])
def test_log_that_goes_back_under_running_services_never_shows_a_removed_post(tmp_path: Path, is_worker_down: bool) -> None:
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

        def watch_until(condition: Callable[[], bool], what: str) -> None:
            def is_reached() -> bool:
                assert not {deleted, hidden} & set.union(*shown(board))
                assert [board.ask("read-view", "GET", f"articles/{gone}").status_code for gone in (deleted, hidden)] == [410, 410]
                return condition()

            wait_until(is_reached, what, REPAIR_SECONDS)

        if is_worker_down:  # Then nothing marks the log as incomplete, and nothing repairs it.
            board.must("stop", "article-worker")
        os.kill(board.pid("broker"), signal.SIGSTOP)
        put_back(tmp_path / "copy", directory)
        board.kill("broker")
        watch_until(lambda: all(logged(board, name, "has changed below the position") for name in READ_MODELS), "the consumers")
        if is_worker_down:
            watch_until(lambda: len(board.made("search", "GET", "entries")["items"]) == 2, "the old posts in the index")
            for name in READ_MODELS:
                assert "not yet found it complete" in board.run("manage", name, "rebuild").stderr
            assert is_trusted(board) == [False, False]
            board.must("restart", "article-worker")
        watch_until(lambda: all(is_trusted(board)), "read models that are trusted again")
        board.wait_ready()
        assert_repaired(board, new)
        if is_worker_down:  # The purge is left to this case, which keeps the other one short.
            board.must("purge")
            assert board.must("status").endswith("\nhealthy\n")


def test_read_models_follow_databases_and_a_log_from_one_older_copy(tmp_path: Path) -> None:
    """The databases agree with that log, so no repair comes."""
    expect_lost_data()
    with embedded_board(tmp_path / "data", brokers=1) as board:
        deleted, hidden = (board.post("walrus")["id"] for _ in range(2))
        wait_until(lambda: shown(board) == [{deleted, hidden}] * 2, "the posts")
        board.down()
        stores = ("broker", *PUBLISHERS, "notification")
        for name in stores:
            shutil.copytree(board.layout.data / name, tmp_path / name)
        board.up()
        new = change(board, deleted, hidden)
        assert wait_for_groups(board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []
        assert shown(board) == [{new}, {new}]
        board.down()
        for name in stores:
            put_back(tmp_path / name, board.layout.data / name)
        board.up()
        wait_until(lambda: shown(board) == [{deleted, hidden}] * 2 and all(is_trusted(board)), "the old posts", REPAIR_SECONDS)
        wait_until(lambda: logged(board, "popular", "rebuilt the projection"), "popular's rebuild", REPAIR_SECONDS)
        assert board.must("verify").endswith("no difference\n")
        assert not repairs(board)
