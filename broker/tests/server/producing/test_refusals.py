"""Tests the errors for a batch that follows a rejected one of its producer.

A gap that the broker caused by rejecting a batch with a transient error gets that same error. Any other gap is out of order.

With pipelined batches, OUT_OF_ORDER_SEQUENCE_NUMBER would make librdkafka raise its epoch and resend batches that are already
stored, which duplicates them. `Refusals` remembers the rejected batches, and its `error_to_report` chooses the error.

If the partition does not know the producer, no gap shows. The later batch must then be rejected instead of stored.
"""

from uuid import UUID

import pytest
from tinykraft.replication.partition import Partition
from tinykraft.server.producing.refusals import ENTRIES_MAX, TRANSIENT_ERRORS, Refusals
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest
from tinykraft_wire.protocol.messages.produce import ProduceRequest
from tinykraft_wire.record.batch import SEQUENCE_MAX

from ..guarded import GUARDED, User, acl, grant
from ..world import Node, batch, codes, produce_request, running

OUT_OF_ORDER = ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
NONE, NOT_LEADER, TRY_AGAIN = ErrorCode.NONE, ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.NOT_ENOUGH_REPLICAS
BY_ID = 13  # The version of Produce.


def send(node: Node, sequence: int, producer_id: int = 7, epoch: int = 0) -> ErrorCode:
    """Produce one idempotent record with this sequence number, and return the error code."""
    records = batch(b"v", producer_id=producer_id, producer_epoch=epoch, base_sequence=sequence)
    return ErrorCode(node.produce_batch("t", records).error_code)


def send_refused(node: Node, code: ErrorCode, *sequences: int, epoch: int = 0) -> None:
    """Send these sequence numbers while every append fails with `code`."""

    def refuse(*arguments: object, **options: object) -> None:
        raise KafkaError(code, "for now")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Partition, "append", refuse)
        assert [send(node, sequence, epoch=epoch) for sequence in sequences] == [code] * len(sequences)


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


@pytest.mark.parametrize(
    ("code", "reported"),
    [
        *((code, code) for code in sorted(TRANSIENT_ERRORS)),
        (ErrorCode.FENCED_LEADER_EPOCH, TRY_AGAIN),
        (ErrorCode.UNKNOWN_LEADER_EPOCH, TRY_AGAIN),
        (ErrorCode.CORRUPT_MESSAGE, TRY_AGAIN),
        (ErrorCode.MESSAGE_TOO_LARGE, TRY_AGAIN),
    ],
)
def test_no_batch_overtakes_the_rejected_first_one(node: Node, code: ErrorCode, reported: ErrorCode) -> None:
    node.topic("t")
    send_refused(node, code, 0)
    assert [send(node, sequence) for sequence in range(1, 5)] == [reported] * 4
    assert send(node, 1, producer_id=8) is NONE
    assert [send(node, sequence) for sequence in range(5)] == [NONE] * 5
    assert node.partition("t").log.log_end_offset == 6


@pytest.mark.parametrize("later", [(2,), (1, 2), (2, 1), (2, 3, 4)])
@pytest.mark.parametrize("is_known", [False, True], ids=["unknown producer", "known producer"])
def test_a_second_rejection_of_the_first_batch_still_holds_back_the_others(node: Node, later: tuple, is_known: bool) -> None:
    node.topic("t")
    if is_known:
        assert send(node, SEQUENCE_MAX) is NONE
    send_refused(node, NOT_LEADER, 0, 1, 0)
    assert [send(node, sequence) for sequence in later] == [NOT_LEADER] * len(later)
    assert [send(node, sequence) for sequence in range(5)] == [NONE] * 5


@pytest.mark.parametrize("first", [100, SEQUENCE_MAX])
def test_a_forgotten_producer_continues_its_sequence_in_order(node: Node, first: int) -> None:
    node.topic("t")
    second = (first + 1) & SEQUENCE_MAX
    send_refused(node, NOT_LEADER, first)
    assert [send(node, second), send(node, first), send(node, second)] == [NOT_LEADER, NONE, NONE]


def test_a_batch_that_was_given_up_costs_the_next_ones_one_retry(node: Node) -> None:
    node.topic("t")
    send_refused(node, NOT_LEADER, 0)
    assert [send(node, sequence) for sequence in (1, 2, 1, 2)] == [NOT_LEADER, NOT_LEADER, NONE, NONE]


def test_a_new_epoch_has_its_own_first_batch(node: Node) -> None:
    node.topic("t")
    send_refused(node, NOT_LEADER, 0)
    send_refused(node, TRY_AGAIN, 0, epoch=1)
    assert [send(node, sequence, epoch=1) for sequence in (1, 0, 1)] == [TRY_AGAIN, NONE, NONE]
    send_refused(node, TRY_AGAIN, 0, epoch=2)
    assert [send(node, sequence, epoch=2) for sequence in (1, 0, 1)] == [TRY_AGAIN, NONE, NONE]


@pytest.mark.parametrize("code", [ErrorCode.INVALID_RECORD, ErrorCode.INVALID_TIMESTAMP, ErrorCode.RECORD_LIST_TOO_LARGE])
def test_a_batch_that_no_client_resends_holds_back_nothing(node: Node, code: ErrorCode) -> None:
    node.topic("t")
    send_refused(node, code, 0)
    assert send(node, 1) is NONE


def test_a_batch_with_a_wrong_checksum_is_not_overtaken(node: Node) -> None:
    node.topic("t")
    damaged = batch(b"v", producer_id=7, producer_epoch=0, base_sequence=0)[:-2] + b"w\0"
    assert node.produce_batch("t", damaged).error_code == ErrorCode.CORRUPT_MESSAGE
    assert [send(node, sequence) for sequence in (1, 0, 1)] == [TRY_AGAIN, NONE, NONE]


def test_a_topic_is_created_and_created_again_between_two_batches(node: Node) -> None:
    for first in (0, 2):
        assert send(node, first) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        node.topic("t")
        assert [send(node, sequence) for sequence in (first + 1, first, first + 1)] == [TRY_AGAIN, NONE, NONE]
        assert codes(node.ask(DeleteTopicsRequest(topic_names=["t"], timeout_ms=1000), 5).responses) == ["NONE"]


def by_id(topic_id: UUID, sequence: int) -> ProduceRequest:
    request = produce_request("", batch(b"v", producer_id=7, producer_epoch=0, base_sequence=sequence))
    request.topic_data[0].topic_id = topic_id
    return request


@pytest.mark.parametrize("settings", [{}, GUARDED], ids=["open", "with an authorizer"])
def test_a_topic_id_becomes_known_between_two_batches(settings: dict[str, str]) -> None:
    with running(**settings) as node:
        topic_id = node.topic_id(node.topic("t"))
        if settings:
            grant(node, acl("WRITE", "TOPIC", "t"))
        alice = User(node)

        def write(sequence: int) -> str:
            return codes(alice.ask(by_id(topic_id, sequence), BY_ID).responses[0].partition_responses)[0]

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(node.services.replicas, "name_of", lambda topic_id: None)
            assert write(0) == "UNKNOWN_TOPIC_ID"
        assert [write(sequence) for sequence in (1, 2, 0, 1, 2)] == [TRY_AGAIN.name] * 2 + ["NONE"] * 3


def test_a_client_that_may_not_write_leaves_no_entry() -> None:
    with running(**GUARDED) as node:
        topic_id, alice = node.topic_id(node.topic("t")), User(node)
        records = batch(b"v", producer_id=7, producer_epoch=0, base_sequence=0)
        responses = [alice.ask(by_id(named, 0), BY_ID) for named in (topic_id, UUID(int=99))]
        responses.append(alice.ask(produce_request("absent", records), BY_ID - 1))
        errors = codes([response.responses[0].partition_responses[0] for response in responses])
        assert errors == ["TOPIC_AUTHORIZATION_FAILED", "UNKNOWN_TOPIC_ID", "TOPIC_AUTHORIZATION_FAILED"]
        assert len(node.services.refused_batches) == 0


def test_made_up_topics_do_not_evict_the_entry_of_a_partition(node: Node) -> None:
    node.topic("t")
    send_refused(node, NOT_LEADER, 0)
    refusals, records = node.services.refused_batches, batch(b"v", producer_id=8, producer_epoch=0, base_sequence=0)
    refusals.record("x" * 250, 0, records, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    assert len(refusals) == 1
    for number in range(ENTRIES_MAX + 1):
        refusals.record(f"absent-{number}", 0, records, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    assert len(refusals) == ENTRIES_MAX + 1
    assert send(node, 1) is NOT_LEADER
