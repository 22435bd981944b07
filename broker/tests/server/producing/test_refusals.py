"""Tests the errors for gaps in a producer's sequence numbers.

A gap that the broker caused by rejecting a batch with a transient error gets that same error. Any other gap is out of order.

With pipelined batches, OUT_OF_ORDER_SEQUENCE_NUMBER would make librdkafka raise its epoch and resend batches that are already
stored, which duplicates them. `Refusals` remembers the rejected batches, and its `error_to_report` chooses the error.
"""

import pytest
from tinykraft.replication.partition import Partition
from tinykraft.server.producing.refusals import ENTRIES_MAX, TRANSIENT_ERRORS, Refusals
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from ..world import Node, batch

OUT_OF_ORDER = ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


def send(node: Node, sequence: int, producer_id: int = 7) -> ErrorCode:
    """Produce one idempotent record with this sequence number, and return the error code."""
    records = batch(b"v", producer_id=producer_id, producer_epoch=0, base_sequence=sequence)
    return ErrorCode(node.produce_batch("t", records).error_code)


def send_refused(node: Node, code: ErrorCode, *sequences: int) -> None:
    """Send these sequence numbers while every append fails with `code`."""

    def refuse(*arguments: object, **options: object) -> None:
        raise KafkaError(code, "for now")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Partition, "append", refuse)
        assert [send(node, sequence) for sequence in sequences] == [code] * len(sequences)


@pytest.mark.parametrize("code", sorted(TRANSIENT_ERRORS))
def test_batches_after_a_transient_error_get_that_error_and_can_be_retried(node: Node, code: ErrorCode) -> None:
    node.topic("t")
    assert send(node, 0) is ErrorCode.NONE
    send_refused(node, code, 0, 1)
    assert [send(node, 2), send(node, 3)] == [code, code]
    assert [send(node, sequence) for sequence in range(4)] == [ErrorCode.NONE] * 4
    assert node.partition("t").log.log_end_offset == 4


def test_a_real_gap_shows_when_the_batches_are_sent_again(node: Node) -> None:
    node.topic("t")
    assert send(node, 0) is ErrorCode.NONE
    send_refused(node, ErrorCode.NOT_LEADER_OR_FOLLOWER, 5)
    assert send(node, 6) is ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert [send(node, 5), send(node, 6)] == [OUT_OF_ORDER] * 2


def test_another_producer_and_another_gap_are_out_of_order(node: Node) -> None:
    node.topic("t")
    assert [send(node, 0), send(node, 0, producer_id=8)] == [ErrorCode.NONE] * 2
    send_refused(node, ErrorCode.NOT_ENOUGH_REPLICAS, 1)
    assert [send(node, 2, producer_id=8), send(node, 3)] == [OUT_OF_ORDER] * 2


def test_only_idempotent_batches_are_recorded_up_to_a_limit() -> None:
    refusals, error = Refusals(), KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "not yet")
    assert [refusals.error_to_report("t", 0, records, error) for records in (b"short", batch(b"v"))] == [error, error]
    assert len(refusals) == 0
    records = batch(b"v", producer_id=1, producer_epoch=0, base_sequence=0)
    for index in range(ENTRIES_MAX + 1):
        refusals.error_to_report("t", index, records, error)
    assert len(refusals) == ENTRIES_MAX
