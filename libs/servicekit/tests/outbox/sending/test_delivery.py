"""Tests `Delivery`, which produces one batch of outbox rows. The tests call the delivery callbacks of a mock producer.

`Delivery(producer, rows, headers, partition)` takes optional functions that give a row's extra headers and its partition.
`advance()` produces the rows that may go now, and returns whether a delivery report has arrived. Afterwards `acknowledged` has
the ids of the stored rows, `placed` their partitions and offsets, and `refused` the rows that an immediate retry would not help,
with their errors.
"""

from typing import Any
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError, KafkaException
from servicekit.outbox import keys, refusals
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending.delivery import Delivery
from servicekit.outbox.sending.partitioning import HistoryMissing
from servicekit.outbox.sending.pipelining import PipelinedDelivery

TOO_LARGE = KafkaError(KafkaError.MSG_SIZE_TOO_LARGE)


def rows_of(*row_keys: str) -> list[OutboxEvent]:
    return [OutboxEvent(id=number, topic="t", key=key, value=b"{}") for number, key in enumerate(row_keys)]


def take(producer: Mock) -> list[dict[str, Any]]:
    """Return the arguments of the records that were produced since the last call."""
    produced = [call.kwargs for call in producer.produce.call_args_list]
    producer.reset_mock()
    return produced


@pytest.mark.parametrize(("partition", "offset"), [(0, 0), (2, 5)])
def test_record_gets_its_headers_and_partition_and_its_offset_is_recorded(partition: int, offset: int) -> None:
    producer, (row,) = Mock(), rows_of("a")
    delivery = Delivery(producer, [row], lambda row, at: [(row.key, str(at))], lambda *place: {("t", b"a"): partition}[place])
    assert not delivery.advance()
    (sent,) = take(producer)
    content_type = ("content-type", b"application/cloudevents+json; charset=UTF-8")
    assert (sent["partition"], sent["headers"]) == (partition, [content_type, ("a", str(partition))])
    report = Mock(partition=lambda: partition, offset=lambda: offset)
    producer.poll.side_effect = lambda seconds: sent["on_delivery"](None, report)
    assert (delivery.advance(), delivery.is_done(), delivery.acknowledged) == (True, True, [row])
    assert delivery.placed == [(row, partition, offset)]


def report_at(offset: int | None, partition: int = 0) -> Mock:
    return Mock(partition=lambda: partition, offset=lambda: offset)


@pytest.mark.parametrize("offset", [-1, None])
def test_a_row_without_an_offset_is_sent_once_more_and_then_fails(offset: int | None) -> None:
    producer, rows = Mock(), rows_of("a", "a")
    rows[1].value = b"later"
    delivery = Delivery(producer, rows)
    for _ in range(2):
        delivery.advance()
        (sent,) = take(producer)
        assert sent["value"] == b"{}"
        sent["on_delivery"](None, report_at(offset))
    assert (delivery.is_done(), delivery.acknowledged, delivery.placed, delivery.failed) == (True, [], [], rows[:1])
    assert "without an offset" in delivery.errors[0]


def test_a_pipelined_row_counts_only_after_all_older_ones_of_its_key() -> None:
    """If only the row without an offset were sent again, it would be the key's last record, which compaction keeps."""
    producer = Mock()
    delivery = PipelinedDelivery(producer, rows_of("a", "a", "a", "a", "b", "b"))
    for offsets in ([0, 1], [2, None, 4, 5]):
        delivery.advance()
        for sent, offset in zip(take(producer), offsets, strict=True):
            sent["on_delivery"](None, report_at(offset))
    assert (delivery.is_done(), [row.id for row in delivery.acknowledged]) == (True, [0, 4, 1, 5])


def test_pipelined_rows_follow_the_first_one_into_its_partition() -> None:
    producer = Mock()
    delivery = PipelinedDelivery(producer, rows_of("a", "a", "a"))
    delivery.advance()
    (first,) = take(producer)
    assert "partition" not in first
    first["on_delivery"](None, report_at(0, partition=2))
    delivery.advance()
    assert [sent["partition"] for sent in take(producer)] == [2, 2]


def test_the_rows_of_a_refused_batch_are_sent_again_one_at_a_time() -> None:
    """Kafka rejects a whole batch for one bad record, so only sending each row alone shows which row is at fault."""
    producer, rows = Mock(), rows_of("a", "b")
    delivery = Delivery(producer, rows)
    delivery.advance()
    for sent in take(producer):
        sent["on_delivery"](TOO_LARGE, None)
    for error in (None, TOO_LARGE):
        assert (delivery.is_done(), delivery.advance(), delivery.advance()) == (False, False, False)
        (sent,) = take(producer)
        sent["on_delivery"](error, None)
    assert (delivery.acknowledged, delivery.refused, delivery.errors) == (rows[:1], {rows[1]: "MSG_SIZE_TOO_LARGE"}, [])


@pytest.mark.parametrize(
    ("error", "reason"),
    [
        (HistoryMissing(), "BOARD_RECOVER_PARTITIONS=1"),  # The topic's earlier partition counts are unknown.
        (KafkaException(TOO_LARGE), "raise the topic's max.message.bytes"),
        *(
            (KafkaException(KafkaError(getattr(KafkaError, name))), reason)
            for name, reason in {
                "UNKNOWN_TOPIC_OR_PART": "does not exist",
                "UNKNOWN_TOPIC_ID": "does not exist",
                "_UNKNOWN_TOPIC": "does not exist",
                "_UNKNOWN_PARTITION": "does not exist",
                "TOPIC_AUTHORIZATION_FAILED": "grant it WRITE",
                "RECORD_LIST_TOO_LARGE": "message.max.bytes in KAFKA_OPTIONS",
                "INVALID_RECORD": "finds the record invalid",
                "INVALID_TIMESTAMP": "check the clocks",
                "POLICY_VIOLATION": "policy of the cluster",
                "TOPIC_EXCEPTION": "topic is internal",
                "_INVALID_ARG": "name is not valid",
            }.items()
        ),
        # The message of any other exception is put on one line, and cut to 50 characters.
        (ValueError("a\n" + "x" * 48), f"sending it raises ValueError: a {'x' * 48}; see"),
        (ValueError("x" * 51), f"sending it raises ValueError: {'x' * 49}…; see"),
    ],
)
def test_row_that_the_producer_rejects_is_marked_refused_with_a_remedy(error: Exception, reason: str) -> None:
    producer, rows = Mock(**{"produce.side_effect": error}), rows_of("a", "a")
    delivery = Delivery(producer, rows)
    delivery.advance()
    assert (delivery.is_done(), list(delivery.refused), producer.produce.call_count) == (True, rows[:1], 1)
    assert reason in refusals.reason_of(delivery.refused[rows[0]])


def test_long_subjects_are_hashed_and_share_their_order_with_unhashed_rows() -> None:
    """An event's subject is stored in the column `key`, hashed if it does not fit. Earlier releases left long ones unhashed."""
    fitting, long = "x" * 64, "x" * 65
    assert [keys.for_column(subject) == subject for subject in (fitting, long, "a\0", "(hash)")] == [True, False, False, False]
    rows = rows_of(fitting, long, keys.for_column(long))
    assert [keys.for_order(row) for row in rows] == [fitting, *[keys.for_column(long)] * 2]
    assert len(keys.for_column(long)) == len("(hash)") + 40
