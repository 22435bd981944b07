"""Tests that the outbox keeps a key in its partition when a topic gets more partitions (ADR 0094), on a fake cluster.

Keys are snowflake ids, which contain their creation time. A history topic lists "periods": the partition count that applies to
ids created from a given time on.

A record `{"raising_to": n}` in the history announces that partitions are about to be added. `History(has_beginning, periods,
announced)` is the parsed topic. The fixture `cluster` replaces the hash so that a key's "partition" is the partition count that
applies to it, and the assertions compare these counts. The topic `posts` starts with 3 partitions.
"""

import json
from collections.abc import Iterable
from contextlib import closing
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
from confluent_kafka import OFFSET_BEGINNING, KafkaError, KafkaException
from servicekit.ids import EPOCH, SEQUENCE_BITS, WORKER_BITS
from servicekit.outbox import partition_history, position_table
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.partition_history import HISTORY_TOPIC, History, Period, parse_period, partition_of
from servicekit.outbox.sending import partitioning
from servicekit.outbox.sending.partitioning import HistoryMissing, Partitioner, read_history
from servicekit.outbox.sending.relay import DeliveryFailed, Relay

START_MS = int(EPOCH.timestamp() * 1000)
SIX_FROM_1000 = {"from_ms": START_MS + 1000, "partitions": 6}  # Six partitions for the ids from 1000 ms on.


def key_at(milliseconds: int) -> bytes:
    """Return an id that was created this many milliseconds after the ids' epoch."""
    return b"%d" % (milliseconds << WORKER_BITS + SEQUENCE_BITS)


class Cluster:
    """A fake cluster, which also acts as the producer that the partitioner asks for metadata.

    `counts` has each topic's partition count, and `history` the records from `first_offset` on. `end` is the error code that ends
    a read of the history, or None for a timeout. `listings` counts the metadata requests.
    """

    def __init__(self) -> None:
        self.counts = {"posts": 3}
        self.history: list[Any] = []
        self.first_offset, self.end, self.listings, self.now = 0, KafkaError._PARTITION_EOF, 0, EPOCH.timestamp() + 10
        self.partitioner = Partitioner()

    def list_topics(self, timeout: float) -> SimpleNamespace:
        self.listings += 1
        counts = self.counts | ({HISTORY_TOPIC: 1} if self.history else {})
        return SimpleNamespace(topics={name: SimpleNamespace(partitions=range(count)) for name, count in counts.items()})

    def reader(self, bootstrap_servers: str, name: str, *, tells_end: bool, is_quiet: bool) -> Mock:
        def message(offset: int, value: Any, code: int | None) -> Mock:
            return Mock(offset=lambda: offset, value=lambda: json.dumps(value).encode(), error=lambda: code and KafkaError(code))

        assert tells_end
        messages = [message(offset, value, None) for offset, value in enumerate(self.history, self.first_offset)]
        self.consumer = Mock(poll=Mock(side_effect=[*messages, self.end and message(9, None, self.end)]))
        return self.consumer

    def spread(self, topics: Iterable[str] = ("posts",)) -> list[int | None]:
        """Refresh the partitioner, and return the partition counts that it uses for an old key and for a new one."""
        self.partitioner.refresh(self, set(topics))
        return [self.partitioner.choose("posts", key_at(made)) for made in (999, 1000)]


@pytest.fixture(autouse=True)
def cluster(monkeypatch: pytest.MonkeyPatch, settings: Any) -> Cluster:
    settings.OUTBOX_NEEDS_PARTITION_HISTORY = True
    made = Cluster()
    monkeypatch.setattr(partitioning, "KINDS", {"posted": SimpleNamespace(topic="posts", partitions=3)})
    monkeypatch.setattr(partitioning, "reader", made.reader)
    monkeypatch.setattr(partitioning, "closing_consumer", closing)
    monkeypatch.setattr(partition_history, "partition_for_key", lambda key, count: count)
    for module in (partitioning, partition_history):
        monkeypatch.setattr(module, "time", SimpleNamespace(time=lambda: made.now))
    return made


def test_key_that_is_not_a_snowflake_id_uses_the_oldest_partition_count() -> None:
    day_ahead = 10_000 + 24 * 3600 * 1000  # The fake clock is at 10 s. An id from a day later is implausible.
    history = [Period(0, 4), Period(1, 5), Period(START_MS + 1000, 6)]
    # An implausible id, a word and a number of 20 digits count as created at time 0, so 4 partitions apply to them.
    keys = [key_at(999), key_at(day_ahead - 1), key_at(day_ahead), b"name", key_at(1000).zfill(19), key_at(1000).zfill(20)]
    assert [partition_of(key, history, 3) for key in keys] == [5, 6, 4, 4, 6, 4]


@pytest.mark.parametrize(
    "value", [None, b"[]", b"{}", b'{"from_ms": 0, "partitions": 0}', b'{"from_ms": 1e999, "partitions": 1}']
)
def test_malformed_history_record_is_skipped(value: bytes | None) -> None:
    history = History()
    history.add(value)
    assert (parse_period(value), history) == (None, History(True, [], 3))


def test_announcement_never_lowers_the_count_and_a_period_from_0_completes_the_history() -> None:
    history = History(has_beginning=False)
    for value in (b'{"from_ms": 1, "partitions": 6}', b'{"raising_to": 5}'):
        history.add(value)
    assert history == History(False, [Period(1, 6)], 6)
    for value in (b'{"from_ms": 0, "partitions": 1}', b'{"from_ms": 1, "partitions": 2}', b'{"raising_to": 9}'):
        history.add(value)
    assert (history.has_beginning, history.announced) == (True, 9)


def test_the_history_is_cached_for_twenty_seconds_unless_the_clock_is_set_back(cluster: Cluster) -> None:
    assert cluster.spread() == [3, 3]
    cluster.counts["posts"], cluster.history = 6, [SIX_FROM_1000]
    assert cluster.spread() == [3, 3]
    cluster.now += 19.5
    assert cluster.spread() == [3, 3]
    cluster.now += 0.5
    assert (cluster.spread(["other"]), cluster.spread()) == ([3, 3], [3, 6])
    cluster.now -= 1
    assert (cluster.spread(), cluster.listings) == ([3, 6], 3)
    assert cluster.partitioner.choose("other", b"7") is None


# The history is missing, has lost its first record, or announces fewer than the topic's 6 partitions.
@pytest.mark.parametrize(("history", "first_offset"), [([], 0), ([SIX_FROM_1000], 1), ([{"raising_to": 5}], 0)])
def test_partitions_that_the_history_does_not_explain_hold_events_back(cluster: Cluster, history: Any, first_offset: int) -> None:
    cluster.counts["posts"], cluster.history, cluster.first_offset = 6, history, first_offset
    with pytest.raises(HistoryMissing, match="partition-history is missing"):
        cluster.spread()
    with pytest.raises(HistoryMissing):
        cluster.partitioner.choose("posts", b"7")
    cluster.history, cluster.first_offset = [{"raising_to": 6}], 0
    assert cluster.spread() == [3, 3]


def test_cached_history_stays_in_use_after_its_topic_is_lost_until_the_topics_are_recreated(cluster: Cluster) -> None:
    for counts, history, expected in (
        ({"posts": 6}, [SIX_FROM_1000], 6),
        ({"posts": 6}, [], 6),  # The history topic is lost.
        ({}, [], 6),  # All topics are lost.
        ({"posts": 3}, [], 3),  # The topics were recreated.
    ):
        cluster.counts, cluster.history, cluster.now = counts, history, cluster.now + 20
        assert cluster.spread() == [3, expected]


# A count of 0 is a missing topic. 2**31 - 2 is a partition that no topic has, so that the send fails. None leaves the choice to
# Kafka's client.
@pytest.mark.parametrize(("count", "creates", "expected"), [(0, False, 2**31 - 2), (0, True, None), (2, False, None)])
def test_a_missing_or_small_topic_is_looked_up_for_every_batch(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch, count: int, creates: bool, expected: int | None
) -> None:
    monkeypatch.setattr(partitioning, "outbox_creates_topics", lambda: creates)
    cluster.counts["posts"] = count
    assert cluster.spread() == [expected] * 2
    cluster.counts["posts"] = 3
    assert cluster.spread() == [3, 3]


def test_other_projects_need_no_history(cluster: Cluster, settings: Any) -> None:
    """Without the setting OUTBOX_NEEDS_PARTITION_HISTORY, partitions that the history does not explain are no error."""
    del settings.OUTBOX_NEEDS_PARTITION_HISTORY
    cluster.partitioner, cluster.counts["posts"] = Partitioner(), 6
    assert cluster.spread() == [3, 3]


@pytest.mark.parametrize(
    ("end", "text"),
    [(None, "no broker serves"), (KafkaError.TOPIC_AUTHORIZATION_FAILED, "grant this client READ"), (KafkaError._FAIL, "_FAIL")],
)
def test_a_history_that_was_not_read_to_its_end_is_not_used(cluster: Cluster, end: int | None, text: str) -> None:
    cluster.history = [SIX_FROM_1000]
    assert read_history() == [Period(**SIX_FROM_1000)]
    ((assigned,),) = cluster.consumer.assign.call_args.args
    assert (assigned.topic, assigned.partition, assigned.offset) == ("partition-history", 0, OFFSET_BEGINNING)
    cluster.end = end
    with pytest.raises(KafkaException, match=text):
        read_history()


@pytest.mark.usefixtures("database")
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_the_relay_reads_the_history_before_it_chooses_a_partition(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster.counts, cluster.history = {"posts": 6}, [{"from_ms": 0, "partitions": 3}, {"raising_to": 6}, SIX_FROM_1000]
    monkeypatch.setattr(position_table, "is_enabled", lambda: True)
    # The producer refuses the record, because only the call matters here.
    produce = Mock(side_effect=KafkaException(KafkaError(KafkaError._MSG_TIMED_OUT)))
    producer = Mock(list_topics=cluster.list_topics, produce=produce, poll=lambda timeout: 0)
    OutboxEvent.objects.create(topic="posts", key=key_at(1000).decode(), value=b"{}")
    with pytest.raises(DeliveryFailed):
        Relay(lambda: producer).drain_once()
    assert produce.call_args.kwargs["partition"] == 6
