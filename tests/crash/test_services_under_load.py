"""Kills brokers, Valkey, web and consumers of a board under load. It must recover by itself, losing and duplicating nothing.

The board's supervisor restarts every process that dies. `./board load` simulates users, and records each acknowledged write in a
ledger. `./board verify` also checks the ledger. `wait_for_groups` returns the consumer groups that still lag.
"""

import os
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import log_guard
import psutil
import pytest
import requests
from board_cli.running.clients.groups import wait_for_groups
from board_cli.sample.ledger import read_ledgers
from board_cli.services import GROUPS, SERVICES
from expected_outages import expect_broker_outage, expect_outage, expect_service_outage, expect_valkey_outage
from redis import Redis
from running_board import AUTHOR, COMMAND_TIMEOUT_SECONDS, EmbeddedBoard, embedded_board
from waiting import TIMEOUT_SECONDS, wait_until

# An upper bound. The test stops the load long before.
LOAD_SECONDS, RATE = 600, 40
POSTERS = 4


@pytest.fixture(scope="module")
def board(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmbeddedBoard]:
    with embedded_board(tmp_path_factory.mktemp("board")) as board:
        yield board


def acknowledged_writes(board: EmbeddedBoard) -> int:
    return sum(1 for _ in read_ledgers(board.layout.paths.ledger_directory))


@contextmanager
def load(board: EmbeddedBoard, *, to_the_end: bool = True) -> Iterator[None]:
    """Run `./board load` during the block. With `to_the_end`, it must also write successfully after the block."""
    before = acknowledged_writes(board)
    command = board.command("load", "--seconds", str(LOAD_SECONDS), "--rate", str(RATE))
    process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        wait_until(lambda: acknowledged_writes(board) > before + 20, "the load to write")
        yield
        if to_the_end:
            in_the_middle = acknowledged_writes(board)
            wait_until(lambda: acknowledged_writes(board) > in_the_middle + 20, "the load to write again", 120)
            # The load's own verdict is ignored, because faults cause errors and delays. `verify` checks its acknowledged writes.
            process.terminate()
            process.wait(120)
    finally:
        process.kill()
        process.wait()


def assert_recovered(board: EmbeddedBoard) -> None:
    board.wait_ready()
    assert wait_for_groups(board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []
    assert "no difference" in board.must("verify")


def valkey(board: EmbeddedBoard) -> Redis:
    return Redis(host="127.0.0.1", port=board.layout.port_numbers.valkey_port, socket_timeout=10)


@pytest.mark.soak
def test_board_recovers_when_brokers_are_killed_in_turn(board: EmbeddedBoard) -> None:
    with load(board):
        for name in board.broker_names():
            kill_and_wait(board, name)
    assert_recovered(board)


@pytest.mark.soak  # The full tier kills them together with all other processes.
def test_board_recovers_when_all_brokers_are_killed_at_once(board: EmbeddedBoard) -> None:
    with load(board):
        kill_and_wait(board, *board.broker_names())
    assert_recovered(board)


def kill_and_wait(board: EmbeddedBoard, *names: str) -> None:
    """Kill these processes with SIGKILL, and wait until all of them are ready again."""
    before = {name: board.processes()[name]["restarts"] for name in names}
    for name in names:
        board.kill(name)
    wait_until(lambda: all(board.processes()[name]["restarts"] > before[name] for name in names), "the supervisor to notice")
    wait_until(lambda: all(board.processes()[name]["status"] == "ready" for name in names), "the brokers back")


def test_board_recovers_when_valkey_is_killed(board: EmbeddedBoard) -> None:
    with load(board):
        board.kill("valkey")
    assert_recovered(board)
    assert board.processes()["valkey"]["restarts"] > 0


@pytest.mark.parametrize("victim", ["the first process", "a child"])
def test_board_recovers_when_one_process_of_web_is_killed(board: EmbeddedBoard, victim: str) -> None:
    first = psutil.Process(board.pid("web"))
    processes = [first, *first.children()]
    if len(processes) == 1:
        pytest.skip("web has several processes only with several cores, on Linux")
    restarts = board.processes()["web"]["restarts"]
    expect_outage("web")
    log_guard.expect("supervisor", r"^board: web died \(exit status 1\)")
    log_guard.expect("web", r"the server's process \d+ has ended with the status -9")
    with posting_through_web(board) as acknowledged_ids:
        processes[0 if victim == "the first process" else -1].kill()
        wait_until(lambda: all(map(has_ended, processes)), "all of web's processes to end")
        wait_until(lambda: board.processes()["web"]["restarts"] > restarts, "the supervisor to notice")
        board.wait_ready()
    assert board.processes()["web"]["restarts"] == restarts + 1  # The first new start has found the port free.
    assert len(psutil.Process(board.pid("web")).children()) == len(processes) - 1
    assert [id_ for id_ in acknowledged_ids if not board.call("article", "GET", f"articles/{id_}").ok] == []
    assert_recovered(board)


@contextmanager
def posting_through_web(board: EmbeddedBoard) -> Iterator[list[str]]:
    """Post before, during and after the block, and yield the ids of the acknowledged posts. `load` would bypass web."""
    ids: list[str] = []
    stop = threading.Event()

    def keep_posting() -> None:
        while not stop.wait(POSTERS / RATE):
            with suppress(requests.RequestException):
                answer = board.call("web", "POST", "articles", {"board_id": "1", "title": "Through web", "content": "A text"})
                if answer.ok:
                    ids.append(answer.json()["id"])

    def wait_for_more_posts() -> None:
        before = len(ids)
        wait_until(lambda: len(ids) > before + 20, "posts through web")

    board.person(AUTHOR)
    with ThreadPoolExecutor(POSTERS) as threads:
        posters = [threads.submit(keep_posting) for _ in range(POSTERS)]
        try:
            wait_for_more_posts()
            yield ids
            wait_for_more_posts()
        finally:
            stop.set()
    for poster in posters:
        poster.result()


def has_ended(process: psutil.Process) -> bool:
    try:
        return process.status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def test_projections_are_rebuilt_when_valkey_is_flushed(board: EmbeddedBoard) -> None:
    """Valkey is flushed once under load, and again on an idle board, where no event would reveal the loss."""
    with load(board), valkey(board) as client:
        client.flushall()
    assert_recovered(board)
    with valkey(board) as client:
        # The console's history of offsets and the notes of likes and versions are no projections, and cannot be made again.
        others = (b"board_web:offsets:", b"article:like-version:", b"servicekit:version-notes")
        keys = {key for key in client.scan_iter(b"*", count=1000) if not key.startswith(others)}
        client.flushall()
        # The same documents, indexes and positions are there again.
        wait_until(lambda: keys <= set(client.scan_iter(b"*", count=1000)), "the projections built anew")
    assert_recovered(board)


@pytest.mark.soak  # The full tier kills them at each crash point, and together with all other processes.
def test_board_recovers_when_the_consumers_are_killed(board: EmbeddedBoard) -> None:
    with load(board):
        for service in GROUPS:
            board.kill(f"{service} worker")
    assert_recovered(board)


def test_projections_can_be_rebuilt_under_load(board: EmbeddedBoard) -> None:
    with load(board):
        for service in [service for service in SERVICES.values() if service.group]:
            done = subprocess.run(
                board.layout.manage("rebuild"),
                cwd=service.directory,
                env=board.layout.service_env(service),
                capture_output=True,
                text=True,
                timeout=COMMAND_TIMEOUT_SECONDS,
                check=False,
            )
            assert done.returncode == 0, done.stderr
            assert done.stdout.startswith("rebuilt ")
    assert_recovered(board)


def test_posts_are_accepted_while_the_brokers_are_paused_and_appear_later(board: EmbeddedBoard) -> None:
    with board.stopped(*board.broker_names()):
        article_id = board.post("while the broker is silent")["id"]
        board.like(article_id, 1)
        board.comment(article_id)
        # Longer than the outbox relays, which send the events to Kafka, wait for a broker's response.
        time.sleep(12)
        board.like(article_id, 2)

    def shown() -> bool:
        answer = board.call("read-view", "GET", f"articles/{article_id}")
        found = answer.json()
        return answer.headers.get("X-Source") == "projection" and (found["like_count"], found["comment_count"]) == (2, 1)

    wait_until(shown, "what was posted meanwhile")
    assert_recovered(board)


def test_board_recovers_when_all_processes_are_killed_at_once(board: EmbeddedBoard) -> None:
    """Killing the supervisor also kills all of its children."""
    expect_broker_outage()
    expect_valkey_outage()
    expect_service_outage()
    with load(board, to_the_end=False):
        os.kill(board.supervisor_pid(), signal.SIGKILL)
    board.up()
    assert_recovered(board)


@pytest.mark.soak
def test_board_recovers_from_a_clean_restart_under_load(board: EmbeddedBoard) -> None:
    with load(board, to_the_end=False):
        board.down()
    board.up()
    assert_recovered(board)
