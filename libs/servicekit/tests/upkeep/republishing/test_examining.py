"""Tests the detection of a lost log on a compacted topic, which has bare records and tombstones, with a real broker.

The relay stores the offset and a digest of the last record that it has sent to each partition. The `Examiner` looks for that
record in the log, and compares each new record with its outbox row. `fault()` is what it finds, or "" if all is well.
"""

import shutil
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError, KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic
from django.db import transaction
from servicekit.consuming.log_ends import log_ranges, reader
from servicekit.envelope import CONTENT_TYPE, SOURCES
from servicekit.outbox import position_table
from servicekit.outbox.models import LogStanding, OutboxEvent, RelayLease
from servicekit.outbox.publishing import NewEvent, now, outbox_row, publish
from servicekit.outbox.records import record_of
from servicekit.outbox.sending.partitioning import Partitioner
from servicekit.outbox.sending.relay import Relay
from servicekit.upkeep.republishing.examining import Examiner
from servicekit.upkeep.republishing.reading import records
from servicekit.upkeep.republishing.tables import Publisher
from tinykraft.testing import BrokerThread
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [pytest.mark.ci, pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
TOPIC = "orders"
COMPACTED = {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": "0"}
# The broker never compacts the newest segment, and these settings begin no other.
NOT_YET_COMPACTED = {"cleanup.policy": "compact"}
PLACED = NewEvent("order.placed", 7, {"item": "tea"}, TOPIC)
WITH_HEADERS = NewEvent("order.placed", 7, {"item": "tea"}, TOPIC, headers={"tenant": "acme"})
BARE = NewEvent("order.placed", 7, {"item": "tea"}, TOPIC, bare=True)
TOMBSTONE = NewEvent("order.deleted", 7, None, TOPIC, tombstone=True)
any_event = pytest.mark.parametrize("event", [PLACED, BARE, TOMBSTONE], ids=["structured", "bare", "tombstone"])


class Log:
    """A broker with one partition of TOPIC, whose files can be copied and restored."""

    def __init__(self, directory: Path, settings: Any) -> None:
        self._files, self._copy, self._settings = directory / "log", directory / "copy", settings
        self._files.mkdir()
        self._broker = ExitStack()

    def start(self) -> None:
        broker = self._broker.enter_context(BrokerThread({"log.cleaner.backoff.ms": "20"}, directory=self._files))
        self._settings.KAFKA_BOOTSTRAP_SERVERS = self._address = broker.bootstrap_servers

    def stop(self) -> None:
        self._broker.close()

    def create(self, config: dict[str, str]) -> None:
        admin = AdminClient({"bootstrap.servers": self._address})
        admin.create_topics([NewTopic(TOPIC, 1, config=config)])[TOPIC].result(TIMEOUT_SECONDS)
        assert fault() == ""

    def copy(self) -> None:
        self.stop()
        shutil.copytree(self._files, self._copy)
        self.start()

    def restore(self) -> None:
        self.stop()
        shutil.rmtree(self._files)
        self._copy.rename(self._files)
        self.start()

    def produce(self, key: bytes, value: bytes | None, headers: Any = None, *, in_transaction: bool = False) -> None:
        """Write a record without the relay."""
        producer = Producer({"bootstrap.servers": self._address} | ({"transactional.id": "other"} if in_transaction else {}))
        if in_transaction:
            producer.init_transactions(TIMEOUT_SECONDS)
            producer.begin_transaction()
        producer.produce(TOPIC, value, key, headers=headers)
        assert producer.flush(TIMEOUT_SECONDS) == 0
        if in_transaction:
            producer.commit_transaction(TIMEOUT_SECONDS)

    def offsets(self) -> list[int]:
        with closing(reader(self._address, "test", tells_end=True)) as consumer:
            return [message.offset() for _, message in records(consumer, log_ranges(consumer, [TOPIC], TIMEOUT_SECONDS))]

    def wait_until_removed(self, offset: int) -> None:
        def is_removed() -> bool:
            self.produce(b"another key", b"This record closes the segment before it.")
            return offset not in self.offsets()

        wait_until(is_removed, "the compaction")


@pytest.fixture
def log(database: Any, tmp_path: Path, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Log]:
    settings.REPUBLISH = "has a position table"
    monkeypatch.setitem(SOURCES, TOPIC, ("sample_service",))
    monkeypatch.setattr(Partitioner, "choose", Mock(return_value=0))  # As for a topic whose event types are declared.
    log = Log(tmp_path, settings)
    log.start()
    yield log
    log.stop()


def send(*events: NewEvent) -> None:
    with transaction.atomic():
        for event in events:
            publish(event)
    RelayLease.objects.all().delete()
    relay = Relay()
    try:
        assert relay.drain_once() == len(events)
    finally:
        relay._drop_producer()


def fault() -> str:
    with closing(Examiner(Publisher("sample_service", []))) as examiner:
        examiner.examine_with_retries()
    return position_table.standing().fault


@pytest.mark.full
def test_no_kind_of_record_is_taken_for_a_fault(log: Log) -> None:
    log.create(NOT_YET_COMPACTED)
    for event in (WITH_HEADERS, BARE, NewEvent("order.placed", "x" * 65, b"", TOPIC, bare=True), TOMBSTONE):
        send(event)
        assert fault() == ""
    assert position_table.positions()[TOPIC, 0].examined == 4


def test_a_record_that_compaction_has_replaced_is_no_fault(log: Log) -> None:
    log.create(COMPACTED)
    send(PLACED)
    log.produce(b"7", b"Another producer's newer value.")
    log.wait_until_removed(0)
    assert fault() == ""


@pytest.mark.full
def test_a_tombstone_that_has_expired_is_no_fault(log: Log) -> None:
    log.create(COMPACTED)
    send(BARE, TOMBSTONE)
    log.wait_until_removed(1)
    assert fault() == ""


def test_a_gap_is_a_fault_if_the_topics_settings_may_not_be_read(log: Log, monkeypatch: pytest.MonkeyPatch) -> None:
    log.create(COMPACTED)
    send(TOMBSTONE)
    log.wait_until_removed(0)
    forbidden = KafkaException(KafkaError(KafkaError.TOPIC_AUTHORIZATION_FAILED))
    monkeypatch.setattr(AdminClient, "describe_configs", Mock(side_effect=forbidden))
    assert fault() == "older log"


@pytest.mark.full
def test_a_gap_in_a_topic_without_compaction_is_a_fault(log: Log) -> None:
    log.create({})
    log.copy()
    send(PLACED, PLACED)
    log.restore()
    log.produce(b"7", b"The marker of this transaction takes the offset of the last event.", in_transaction=True)
    log.produce(b"7", b"A later record.")
    wait_until(lambda: log.offsets() == [0, 2], "the transaction's marker")
    assert fault() == "older log"


def test_a_compacted_log_that_ends_too_early_is_a_fault(log: Log) -> None:
    log.create(COMPACTED)
    send(BARE)
    log.copy()
    send(TOMBSTONE)
    log.restore()
    assert fault() == "older log"


@pytest.mark.full
@any_event
def test_an_equal_event_at_the_offset_of_a_lost_one_is_a_fault(log: Log, event: NewEvent) -> None:
    log.create(NOT_YET_COMPACTED)
    log.copy()
    send(event)
    log.restore()
    other = record_of(outbox_row(event, now()))
    log.produce(other.key, other.value, other.headers)
    assert fault() == "older log"


@pytest.mark.full
@pytest.mark.parametrize("others", [2, 3], ids=["at its end", "beyond its end"])
def test_a_loss_is_found_after_the_relay_has_gone_on_behind_the_records_of_others(log: Log, others: int) -> None:
    log.create({})
    log.copy()
    send(PLACED, PLACED)
    log.restore()
    for _ in range(others):
        log.produce(b"7", b"Another service's event.")
    send(PLACED)
    send(PLACED)
    assert (position_table.standing().fault, fault()) == ("", "older log")


@pytest.mark.full
def test_batches_between_the_records_of_others_are_no_fault_nor_is_their_compaction(log: Log) -> None:
    log.create(COMPACTED)
    for _ in range(2):
        send(PLACED, PLACED)
        log.produce(b"8", b"Another service's event.")
    log.wait_until_removed(1)
    assert fault() == ""


@pytest.mark.full
@any_event
def test_an_equal_event_in_the_row_of_a_lost_one_is_a_fault(log: Log, event: NewEvent) -> None:
    """A database that was restored from a backup assigns the same row ids again."""
    log.create(NOT_YET_COMPACTED)
    send(event)
    OutboxEvent.objects.update(value=outbox_row(event, now()).value)
    assert fault() == "older database"


def test_a_bare_record_of_this_service_reveals_a_lost_database(log: Log, settings: Any) -> None:
    log.create(NOT_YET_COMPACTED)
    settings.REPUBLISH = None  # The record gets no header that names its database.
    send(BARE)
    LogStanding.objects.all().delete()
    assert fault() == "lost database"


def test_a_row_that_an_earlier_relay_has_sent_as_it_is_stored_is_no_fault(log: Log) -> None:
    log.create(NOT_YET_COMPACTED)
    with transaction.atomic():
        publish(TOMBSTONE)
    row = OutboxEvent.objects.get()
    log.produce(b"7", bytes(row.value), [("content-type", CONTENT_TYPE), *position_table.Sending().headers(row)])
    assert fault() == ""
