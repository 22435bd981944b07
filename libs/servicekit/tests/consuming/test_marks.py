"""Marks bracket a republish of a service's whole state, and so tell below which offset a log may be cut."""

from datetime import UTC, datetime
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError, KafkaException, Message
from event_histories import History
from servicekit.consuming import marks
from servicekit.envelope import Envelope, encode


def mark(mark_type: str, run: str) -> Envelope:
    return marks.make(mark_type, "shop", datetime(2026, 3, 1, tzinfo=UTC), run=run)


def test_of_overlapping_republishes_the_one_that_began_last_decides_the_cut() -> None:
    other_event = History("100").create()
    log = [
        mark(marks.BEGAN, "slow"),
        other_event,
        mark(marks.BEGAN, "fast"),
        mark(marks.ENDED, "fast"),
        mark(marks.ENDED, "slow"),
    ]
    coverage = marks.Coverage(("orders", 0), 0)
    cuts = []
    for offset, event in enumerate(log):
        coverage.take(Message(topic="orders", partition=0, offset=offset, value=encode(event)))
        cuts.append(coverage.safe_cut())
    assert cuts == [None, None, None, 2, 2]


def test_an_event_whose_data_is_no_object_is_no_mark() -> None:
    coverage = marks.Coverage(("orders", 0), 0)
    value = encode(mark(marks.INCOMPLETE, "1")).replace(b'{"run":"1"}', b"[]")
    coverage.take(Message(topic="orders", partition=0, offset=0, value=value))
    assert coverage.lack() is None


@pytest.mark.parametrize(("is_refused", "cause"), [(True, "NOT_ENOUGH_REPLICAS"), (False, "_TIMED_OUT")])
def test_mark_that_reaches_only_some_partitions_is_an_error(is_refused: bool, cause: str) -> None:
    def produce(topic, value, key, partition, headers, on_delivery) -> None:
        if partition == 0:
            on_delivery(None, Message(topic=topic, partition=0, offset=7))
        elif is_refused:
            on_delivery(KafkaError(KafkaError.NOT_ENOUGH_REPLICAS), None)

    with pytest.raises(KafkaException, match=cause):
        marks.write(Mock(produce=produce), [("orders", 0), ("orders", 1)], mark(marks.BEGAN, "1"))


def test_a_mark_without_an_offset_is_not_written() -> None:
    """Its offset decides where a purge cuts the log."""
    report = Mock(topic=lambda: "orders", partition=lambda: 0, offset=lambda: None)
    producer = Mock(produce=lambda *record, headers, on_delivery: on_delivery(None, report))
    with pytest.raises(KafkaException, match="without an offset"):
        marks.write(producer, [("orders", 0)], mark(marks.BEGAN, "run"))
