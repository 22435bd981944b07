"""Loses each store of a board in turn, or restores it from an older copy. The board must report it, and be repairable.

A board's stores are the directories of the brokers, of Valkey, of the signing keys, and of each service's database.
The workers repair a short Kafka log by publishing the databases' state again. After the loss of a database, `./board republish`
does that. `noticed` returns the services that warn that their database and the log disagree, and `repairs` how often each one's
worker has repaired it.
"""

import shutil
import sqlite3
import subprocess
from collections.abc import Iterator
from contextlib import closing
from datetime import date, timedelta
from pathlib import Path
from typing import Any

import pytest
import requests
from board_cli.running.clients.groups import wait_for_groups
from board_cli.services import GROUPS, SERVICES
from confluent_kafka import OFFSET_END, TopicPartition
from confluent_kafka.admin import AdminClient
from expected_outages import expect_damaged_log, expect_lost_data
from log_faults import noticed, repairs, wait_for_repairs
from running_board import COMMAND_TIMEOUT_SECONDS, EmbeddedBoard, embedded_board, given_board
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [
    pytest.mark.soak,
    pytest.mark.timeout(1200),
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
]
DATABASES = ("article", "comment", "web")
ALL = set(DATABASES)
# Each case: what happens, to which stores, which services notice it, and the message with which they ask for a person.
CASES = [
    ("lost", "broker", ALL, ""),
    ("lost", "broker valkey", ALL, ""),
    ("older", "broker", ALL, ""),
    *(("older", name, {name}, "the database is older than the log") for name in DATABASES),
    *((how, name, set(), "") for name in ("valkey", "keys") for how in ("lost", "older")),
    # Lost databases come last, because the cases share a board and these leave little data to compare.
    *(("lost", name, {name}, "the database was lost") for name in reversed(DATABASES)),
]
# The number of brokers matters only where their own stores are lost.
RUNS = [
    pytest.param(brokers, *case, id=f"{brokers}-{case[0]} {case[1]}")
    for brokers in (1, 3)
    for case in CASES
    if brokers == 1 or "broker" in case[1]
]


@pytest.fixture(scope="module")
def board(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmbeddedBoard]:
    with embedded_board(tmp_path_factory.mktemp("losing"), brokers=request.param) as board:
        board.must("seed", "--small")
        yield board


def directories(board: EmbeddedBoard, stores: str) -> list[Path]:
    names = [name for store in stores.split() for name in (board.broker_names() if store == "broker" else [store])]
    return [board.layout.data / name for name in names]


def write(board: EmbeddedBoard) -> None:
    """Write something to every database, as a new account."""
    board.people.clear()  # Forget the test accounts, which a lost database may no longer have.
    article_id = board.post()["id"]
    board.made("article", "PATCH", f"articles/{article_id}", {"title": "edited"})
    board.like(article_id, 1)
    board.comment(article_id)
    board.made("article", "DELETE", f"articles/{board.post()['id']}")
    # A browser's visit counts as a view.
    requests.get(f"{board.urls['web']}/a/{article_id}", headers={"User-Agent": "Mozilla/5.0"}, timeout=30).raise_for_status()
    wait_until(lambda: board.made("read-view", "GET", f"articles/{article_id}")["writer_name"], "the name")
    wait_until(lambda: all(board.made(name, "GET", "outbox")["unsent"] == 0 for name in ("article", "comment")), "the events")
    assert wait_for_groups(board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []


def shown(board: EmbeddedBoard) -> dict[str, Any]:
    """The newest posts with their names and counts, and the popular lists of the past days."""
    today = date.fromisoformat(board.made("popular", "GET", "popular")["date"])
    days = [(today - timedelta(days=ago)).isoformat() for ago in range(1, 7)]
    lists = {day: board.made("popular", "GET", "popular", date=day)["items"] for day in days}
    posts = board.made("read-view", "GET", "articles", page_size=100)["items"]
    # A republish gives each post a new last event.
    return {"posts": [post | {"event": None} for post in posts], **lists}


def rebuild(board: EmbeddedBoard, name: str) -> "subprocess.CompletedProcess[str]":
    """Rebuild the service's projection (read model) from the Kafka log."""
    service = SERVICES[name]
    return subprocess.run(
        board.layout.manage("rebuild"),
        cwd=service.directory,
        env=board.layout.service_env(service),
        capture_output=True,
        text=True,
        timeout=COMMAND_TIMEOUT_SECONDS,
        check=False,
    )


@pytest.mark.parametrize(("board", "how", "stores", "who", "message"), RUNS, indirect=["board"], scope="module")
def test_lost_or_outdated_store_is_reported_and_repaired(
    board: EmbeddedBoard, tmp_path: Path, how: str, stores: str, who: set[str], message: str
) -> None:
    expect_lost_data()
    if how == "older":
        board.down()
        for directory in directories(board, stores):
            shutil.copytree(directory, tmp_path / directory.name)
        board.up()
    write(board)
    before, earlier_repairs = shown(board), repairs(board)
    board.down()
    for directory in directories(board, stores):
        shutil.rmtree(directory)
        if how == "older":
            shutil.copytree(tmp_path / directory.name, directory)
    board.up()
    if "broker" in stores:
        wait_for_repairs(board, who, earlier_repairs)
    elif who:
        repair(board, who, message, before)
        assert repairs(board) == earlier_repairs
    assert board.must("verify").endswith("no difference\n")
    assert board.must("status").endswith("\nhealthy\n")
    after = shown(board)
    if stores not in DATABASES:
        assert after == before
    for name in ("read-view", "popular"):
        # It is refused until the publishers have found the log complete, and while the worker's own rebuild runs.
        wait_until(lambda name=name: rebuild(board, name).returncode == 0, f"a rebuild of {name}")
    assert shown(board) == after


def repair(board: EmbeddedBoard, who: set[str], message: str, good: dict[str, Any] | None) -> None:
    """Wait until the services in `who` report the message, and repair the board. Until then the projections must show `good`."""
    wait_until(lambda: noticed(board) == who, f"{who} to notice it")
    status = board.run("status")
    assert (status.returncode, status.stdout.count(f"needs repair: {message}")) == (1, len(who)), status.stdout
    is_lost = message == "the database was lost"
    if is_lost:
        board.run("jobs")
        # Republishing a lost database would delete its data from the projections too, so the command asks for consent.
        assert "--accept-loss" in board.run("republish").stderr
    else:
        assert "board republish" in rebuild(board, "read-view").stderr
    if good is not None:
        assert shown(board) == good
    board.must("republish", *(["--accept-loss"] if is_lost else []))
    report = board.run("status").stdout
    assert "web worker" in report
    assert "needs repair" not in report
    wait_until(lambda: not noticed(board), "the warnings to end")


def test_up_reports_a_damaged_log_and_verify_waits_for_its_repair(tmp_path: Path) -> None:
    expect_lost_data()
    expect_damaged_log()
    with embedded_board(tmp_path, brokers=1) as board:
        board.must("seed", "--small")
        board.down()
        (segment,) = board.layout.broker_directory(1).glob("article-topic-0/*.log")
        with segment.open("r+b") as file:
            file.seek(segment.stat().st_size // 2)
            file.write(bytes(4096))
        started = board.must("up", "--detach", "--low-memory", "--port-base", str(board.layout.port_base), "--brokers", "1")
        assert "article: the log lacks its newest events" in started
        assert "worker is repairing it" in started
        assert board.must("verify").endswith("no difference\n")


def test_truncated_log_and_outdated_database_are_repaired_on_apache_kafka(apache_kafka_board: EmbeddedBoard) -> None:
    expect_lost_data()
    board = apache_kafka_board
    write(board)
    before, earlier_repairs = shown(board), repairs(board)
    admin = AdminClient({"bootstrap.servers": board.bootstrap_servers})
    for done in admin.delete_records([TopicPartition("article-topic", number, OFFSET_END) for number in range(3)]).values():
        done.result(TIMEOUT_SECONDS)
    wait_for_repairs(board, {"article", "web"}, earlier_repairs)
    assert board.must("verify").endswith("no difference\n")
    assert shown(board) == before
    # Restore an older copy of the comment database while the board runs.
    path = board.layout.paths.database_file(SERVICES["comment"])
    with closing(sqlite3.connect(path, timeout=30)) as database, closing(sqlite3.connect(":memory:")) as copy:
        database.backup(copy)
        write(board)
        copy.backup(database)
    repair(board, {"comment"}, "the database is older than the log", None)
    assert board.must("verify").endswith("no difference\n")
