"""Fixtures of the end-to-end tests: a board on tinykraft, a board on Apache Kafka, or a running one named by the environment."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from board_cli.running.clients.groups import wait_for_groups
from board_cli.services import GROUPS
from expected_outages import expect_new_apache_kafka
from ordering import run_last
from peers.apache_kafka import ApacheKafka
from peers.fixtures import jars  # noqa: F401 - the fixture kafka_jars
from peers.java import PeerMissing
from repeats import soak_after
from running_board import EmbeddedBoard, RunningBoard, embedded_board, given_board
from waiting import TIMEOUT_SECONDS


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    run_last(items, "verified_board", "own_board", "apache_kafka_board")


@pytest.fixture(scope="session")
def own_board(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmbeddedBoard]:
    """A running board on tinykraft, which the tests of a session share."""
    with embedded_board(tmp_path_factory.mktemp("board"), fresh=True) as board:
        yield board


@pytest.fixture(scope="session")
def kafka_home(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Where an installation of Apache Kafka will be, when a drill on `verified_board` needs it."""
    return tmp_path_factory.mktemp("apache-kafka")


@pytest.fixture(scope="session")
def verified_board(tmp_path_factory: pytest.TempPathFactory, kafka_home: Path) -> Iterator[EmbeddedBoard]:
    """Yield a seeded board after a short load, on which `verify` finds no difference before and after the tests.

    The tests that break a board and then mend it share this one.
    """
    with embedded_board(tmp_path_factory.mktemp("verified"), environment={"KAFKA_HOME": str(kafka_home)}) as board:
        board.must("seed", "--small")
        board.must("load", "--seconds", "5", "--rate", "40", "--seed", "7")
        assert wait_for_groups(board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []
        assert board.must("verify").endswith("no difference\n")
        yield board
        # Whatever was planted is gone again.
        assert board.must("verify").endswith("no difference\n")


@pytest.fixture(scope="session")
def apache_kafka_board(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmbeddedBoard]:
    """The same board; only the address of the broker differs."""
    with ExitStack() as stack:
        try:
            kafka = stack.enter_context(ApacheKafka(heap="512m"))
        except PeerMissing as missing:
            pytest.skip(str(missing))
        directory = tmp_path_factory.mktemp("board")
        expect_new_apache_kafka()
        yield stack.enter_context(embedded_board(directory, external_broker=kafka.bootstrap_servers))


@pytest.fixture(scope="session", params=["given"] if given_board() else soak_after(1, ["own_board", "apache_kafka_board"]))
def board(request: pytest.FixtureRequest) -> RunningBoard:
    """The board that the environment names, or else `own_board` and, in the soak tier, `apache_kafka_board`."""
    given = given_board()
    if given is not None:
        return given
    found: RunningBoard = request.getfixturevalue(request.param)
    return found
