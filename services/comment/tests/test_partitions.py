"""Raising the number of partitions under a running relay."""

import time
from collections.abc import Iterator
from typing import Any

import pytest
from board_cli.errors import CliError
from board_cli.startup import partitions, prepare
from board_events.topics import COMMENT_TOPIC, TOPICS
from confluent_kafka import Producer
from servicekit.consuming.log_ends import log_ranges, reader
from servicekit.consuming.topics import Topics
from servicekit.ids.generator import EPOCH_MS
from servicekit.outbox import partitioning
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.relay import Relay
from servicekit.upkeep.republishing.reading import records
from tinykraft.testing import BrokerThread
from waiting import wait_until

pytestmark = [pytest.mark.full, pytest.mark.parametrize("database", ["sqlite"], indirect=True)]


class Board:
    def __init__(self, servers: str, monkeypatch: pytest.MonkeyPatch) -> None:
        self.servers, self._monkeypatch, self._relay = servers, monkeypatch, Relay()

    def start(self, setting: str) -> list[str]:
        self._monkeypatch.setenv("BOARD_PARTITIONS", setting)
        prepare.create_topics(self.servers, lambda: None, (said := []).append, [])
        return said

    def send(self, keys: list[str]) -> set[int]:
        """Send an event for each key, check that no key of the log is in two partitions, and return the partitions of these."""
        OutboxEvent.objects.bulk_create(OutboxEvent(topic=COMMENT_TOPIC, key=key, value=b"{}") for key in keys)
        unsent = OutboxEvent.objects.filter(sent_at=None)
        wait_until(lambda: self._relay.drain_once() and not unsent.exists(), "all events to be sent")
        consumer, places = reader(self.servers, "test", tells_end=True), {}
        for (_, number), message in records(consumer, log_ranges(consumer, [COMMENT_TOPIC], 30)):
            assert places.setdefault(message.key().decode(), number) == number
        consumer.close()
        return {places[key] for key in keys}


@pytest.fixture
def board(database: Any, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Board]:
    monkeypatch.setattr(partitioning, "CACHE_SECONDS", 0)
    monkeypatch.setattr(partitioning, "TIMEOUT_SECONDS", 30)
    monkeypatch.setattr(prepare, "dead_letter_topics", list)
    with BrokerThread() as broker:
        settings.KAFKA_BOOTSTRAP_SERVERS = broker.bootstrap_servers
        yield Board(broker.bootstrap_servers, monkeypatch)


def ids(seconds_ahead: float = 0) -> list[str]:
    made_ms = int((time.time() + seconds_ahead) * 1000) - EPOCH_MS
    return [str((made_ms << 22) + sequence) for sequence in range(200)]


def test_old_keys_stay_and_new_ones_spread_whatever_the_setting_says_later(board: Board) -> None:
    board.start("")
    first = [*ids(30), "7", "no id", str(2**63 - 1)]
    assert board.send(first) == set(range(3))
    assert "each event topic has 5 partitions" in board.start("5")
    second = ids(partitions.NOTICE_SECONDS)
    assert board.send(second) == set(range(5))
    board.start("8")
    third = ids(partitions.NOTICE_SECONDS)
    assert board.send(third) == set(range(8))
    for setting in ("", "4"):
        assert "keep their 8 partitions" in board.start(setting)[0]
    assert [one.partitions for one in partitioning.read_history()] == [5, 8]
    producer = Producer({"bootstrap.servers": board.servers})
    producer.produce(partitions.HISTORY_TOPIC, b"not a period")
    assert producer.flush(30) == 0
    board.send(first + second + third)
    assert {one.partitions for one in Topics(board.servers, "test").describe(TOPICS).values()} == {8}


def test_a_relay_keeps_a_history_that_it_no_longer_sees_until_the_log_is_new(
    board: Board, monkeypatch: pytest.MonkeyPatch
) -> None:
    def chosen(servers: str) -> list[int | None]:
        partitioner.refresh(Producer({"bootstrap.servers": servers}), [COMMENT_TOPIC])
        return [partitioner.choose(COMMENT_TOPIC, key.encode()) for key in keys]

    board.start("6")
    partitioner, keys = partitioning.Partitioner(), ids()
    before = chosen(board.servers)
    monkeypatch.setattr(partitioning, "HISTORY_TOPIC", "not-listed")
    assert chosen(board.servers) == before
    with BrokerThread() as new:
        Board(new.bootstrap_servers, monkeypatch).start("3")
        assert set(chosen(new.bootstrap_servers)) == set(range(3))


def test_an_interrupted_raise_moves_nothing_and_the_next_start_finishes_it(board: Board) -> None:
    board.start("3")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(partitions, "record", lambda *_: None)
        board.start("6")
    assert board.send(old := ids()) == set(range(3))
    board.start("")
    assert board.send(old + ids(partitions.NOTICE_SECONDS)) == set(range(6))


def test_a_new_log_spreads_old_ids_too_and_a_bad_setting_is_refused(board: Board) -> None:
    for setting in ("2", "65", "many"):
        with pytest.raises(CliError, match="BOARD_PARTITIONS must be a whole number from 3 to 64"):
            board.start(setting)
    board.start("6")
    assert board.send(ids(-86_400)) == set(range(6))
