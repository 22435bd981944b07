"""Tests of verification guards (KIP-890): what invalidates one, and which sequence numbers it allows.

A leader creates a guard before it asks the coordinator whether a partition is part of a producer's transaction. The append then
succeeds only if that guard is still valid.

`ONGOING` is the special guard of a transaction that is already open in the partition, and needs no verification. `version=2` is
transaction version 2, in which every marker raises the producer epoch. `outcome` returns a call's error code.
"""

from collections.abc import Callable

import pytest
from tinykraft.log.verification import GUARDS_MAX, ONGOING, VerificationGuard, Verifications
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.builder import build_batch

from .test_transactions import outcome
from .transactional import Node


def start(node: Node, epoch: int = 0, sequence: int = 0, *, version: int = 0) -> VerificationGuard:
    """Begin the verification of a write of producer 7, and return its guard."""
    return node.log.producers.start_verification(7, epoch, sequence, supports_epoch_bump=version == 2, now_ms=0)


def write(node: Node, guard: VerificationGuard, epoch: int = 0, sequence: int = 0) -> ErrorCode:
    """Append a transactional batch of producer 7 under this guard, and return the error code."""
    batch = build_batch([(b"k", b"v")], 5, producer_id=7, producer_epoch=epoch, base_sequence=sequence, transactional=True)
    return outcome(lambda: node.log.append_as_leader(batch, 0, 5, guard))


def test_only_the_first_write_of_a_transaction_needs_verification() -> None:
    node = Node()
    first, second = start(node), start(node, sequence=1)
    assert first is second is not ONGOING
    assert [write(node, first), write(node, second, sequence=1)] == [ErrorCode.NONE] * 2
    assert start(node, sequence=2) is ONGOING
    assert start(node, epoch=1) is not ONGOING


def test_marker_invalidates_the_guard() -> None:
    node = Node()
    guard = start(node)
    node.end(7, committed=False)
    fresh = start(node)
    assert [write(node, guard), write(node, fresh)] == [ErrorCode.INVALID_TXN_STATE, ErrorCode.NONE]


def test_append_fails_if_the_open_transaction_has_ended_meanwhile() -> None:
    node = Node()
    write(node, start(node))
    guard = start(node, sequence=1)
    node.end(7, committed=True)
    assert write(node, guard, sequence=1) is ErrorCode.INVALID_TXN_STATE
    assert write(node, guard) is ErrorCode.NONE, "a duplicate is answered, and not written"
    assert node.log.log_end_offset == 2


@pytest.mark.parametrize(("marker_epoch", "expected"), [(1, ErrorCode.NONE), (2, ErrorCode.INVALID_PRODUCER_EPOCH)])
def test_in_version_2_the_previous_transactions_marker_keeps_the_guard_valid(marker_epoch: int, expected: ErrorCode) -> None:
    node = Node()
    node.write(7)
    guard = start(node, epoch=1, version=2)
    node.end(7, committed=True, epoch=marker_epoch, version=2)
    assert write(node, guard, epoch=1) is expected


def test_stale_epoch_is_rejected_before_verification() -> None:
    node = Node()
    node.write(7, epoch=3)
    with pytest.raises(KafkaError, match="stale epoch 2, the current one is 3"):
        start(node, epoch=2)


def test_a_later_batch_does_not_overtake_one_that_is_retried() -> None:
    """The guard remembers the lowest sequence number that it was started with, which must be written first."""
    node = Node()
    start(node, sequence=6)
    start(node, sequence=5)
    guard = start(node, sequence=6)
    found = [write(node, guard, sequence=sequence) for sequence in (6, 5, 6)]
    assert found == [ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, ErrorCode.NONE, ErrorCode.NONE]


def test_a_late_duplicate_does_not_hold_up_the_next_transaction() -> None:
    node = Node()
    write(node, start(node))
    node.end(7, committed=True)
    start(node, sequence=0)
    guard = start(node, sequence=1)
    assert [write(node, guard, sequence=sequence) for sequence in (2, 1)] == [
        ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
        ErrorCode.NONE,
    ]


def test_on_a_strict_broker_a_late_duplicate_holds_up_the_next_transaction_as_on_kafka() -> None:
    node = Node()
    write(node, start(node))
    node.end(7, committed=True)
    node.log.producers.start_verification(7, 0, 0, supports_epoch_bump=False, now_ms=0, is_strict=True)
    assert write(node, start(node, sequence=1), sequence=1) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


def test_a_new_epoch_has_its_own_lowest_sequence_number() -> None:
    node = Node()
    start(node, sequence=0)
    assert write(node, start(node, epoch=1, sequence=4), epoch=1, sequence=4) is ErrorCode.NONE


def test_in_version_2_an_unknown_producer_begins_at_0() -> None:
    node = Node()
    assert write(node, start(node, sequence=4, version=2), sequence=4) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert write(node, start(node, version=2)) is ErrorCode.NONE


def test_unused_guards_expire_and_their_number_is_limited() -> None:
    verifications = Verifications()
    for number in range(GUARDS_MAX + 2):
        verifications.start(number, 0, 0, supports_epoch_bump=False, now_ms=number)
    assert list(verifications.guards) == list(range(2, GUARDS_MAX + 2))
    verifications.expire(GUARDS_MAX)  # Expire the guards created up to this time.
    assert list(verifications.guards) == [GUARDS_MAX + 1]


def message_of(action: Callable[..., object], *arguments: object, **options: object) -> str:
    with pytest.raises(KafkaError) as caught:
        action(*arguments, **options)
    return caught.value.message


def test_a_refused_write_or_marker_names_the_producer_and_what_was_expected() -> None:
    node = Node()

    def refused(epoch: int, sequence: int, guard: VerificationGuard | None = None, *, transactional: bool = True) -> str:
        fields = {"producer_id": 7, "producer_epoch": epoch, "base_sequence": sequence, "transactional": transactional}
        return message_of(node.log.append_as_leader, build_batch([(b"k", b"v")], 5, **fields), 0, 5, guard)

    assert refused(1, 0, ONGOING) == "the batch of producer 7 is not part of an open transaction"
    assert refused(1, 5, start(node, 1, 4)) == "producer 7 sent sequence number 5, but 4 has not been written yet"
    node.end(7, committed=False, epoch=1, coordinator_epoch=3)
    guard = start(node, 1, version=2)
    assert refused(1, 4, guard) == "producer 7 sent sequence number 4, but the first one must be 0"
    assert write(node, guard, epoch=1) is ErrorCode.NONE
    assert refused(2, 1) == "producer 7 sent sequence number 1, but the first of the new epoch 2 must be 0"
    assert refused(1, 1, transactional=False) == "producer 7 has an open transaction, and this batch is not part of it"
    assert message_of(node.end, 7, committed=True) == "producer 7 has the stale epoch 0, the current one is 1"
    assert message_of(node.end, 7, committed=True, epoch=1, version=2) == (
        "the marker of producer 7 needs a higher epoch than 1, that of its transaction"
    )
    assert message_of(node.end, 7, committed=True, epoch=1, coordinator_epoch=2) == (
        "the marker of producer 7 has the stale coordinator epoch 2, the current one is 3"
    )
