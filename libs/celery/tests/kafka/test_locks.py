"""Tests `Locks`, in which a share group member tracks its record locks, their renewals and its unsent acknowledgements.

There is no broker: the tests pass the time in seconds, and report the broker's responses by calling `stored` or `refused`.

A lock lasts 30 s. `acquired` registers a fetched record, and returns whether it has to be run. `settle` queues its
acknowledgement. `take` and `take_for_fetch` return what to send for a list of partitions, and `is_urgent` says that something
needs a request of its own now. `refused` returns whether it is known which lock was lost, which needs a request with only one.
"""

from dataclasses import replace
from uuid import UUID

from tinykraft_celery.kafka.locks import Locks, Position
from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgeType

A, B, C = (Position(UUID(int=1), 0, offset) for offset in range(3))


def holding(*positions):
    locks = Locks()
    assert all(locks.acquired(position, 0) for position in positions)
    return locks


def test_lock_is_renewed_after_each_third_of_its_duration():
    locks = holding(A)
    assert (locks.is_urgent([0], 9), locks.is_urgent([0], 10), locks.is_urgent([1], 10)) == (False, True, False)
    (renewal,) = locks.take([0], 10)
    assert renewal.kind == AcknowledgeType.RENEW
    locks.stored([renewal], 10)
    assert locks.next_due([0]) == 20


def test_acknowledgements_are_retried_one_by_one_after_a_rejection():
    locks = holding(A, B, C)
    for position in (A, B, C):
        locks.settle(position, AcknowledgeType.ACCEPT, 1)
    assert not locks.refused(locks.take_for_fetch([0]))
    sent = []
    while locks.is_urgent([0], 1):
        acks = locks.take([0], 1)
        sent.append([ack.position for ack in acks])
        locks.refused(acks) if acks[0].position == B else locks.stored(acks, 1)
    assert (sent, locks.settled) == ([[A], [B], [C]], {})
    # The broker redelivers B. Its task has already run, so it is only acknowledged again.
    assert not locks.acquired(B, 2)
    assert [(ack.position, ack.kind) for ack in locks.take_for_fetch([0])] == [(B, AcknowledgeType.ACCEPT)]


def test_redelivered_record_is_run_again_only_if_it_was_released():
    locks = holding(A, B, C)
    locks.settle(B, AcknowledgeType.ACCEPT, 1)
    locks.settle(C, AcknowledgeType.RELEASE, 1)
    assert [locks.acquired(position, 2) for position in (A, B, C)] == [False, False, True]
    assert list(locks.settled) == [B]


def test_lost_lock_is_not_renewed_until_the_record_is_redelivered():
    locks = holding(A)
    assert locks.refused(locks.take([0], 10))
    assert not locks.is_urgent([0], 1000)
    assert not locks.acquired(A, 1000)
    assert locks.is_urgent([0], 1010)


def test_other_record_at_a_known_offset_is_run():
    """A is still running, B waits for its acknowledgement, and C has finished after its lock was lost."""
    locks = holding(A, B, C)
    locks.settle(C, AcknowledgeType.ACCEPT, 1)
    assert locks.refused(locks.take_for_fetch([0]))
    locks.settle(B, AcknowledgeType.ACCEPT, 1)
    assert all(locks.acquired(replace(position, fingerprint=7), 2) for position in (A, B, C))
    assert locks.take_for_fetch([0]) == []


def test_end_of_a_lost_task_does_not_acknowledge_the_one_at_its_offset():
    locks, other = holding(A), replace(A, fingerprint=7)
    assert locks.acquired(other, 1)
    locks.settle(A, AcknowledgeType.ACCEPT, 2)
    assert locks.take_for_fetch([0]) == []
    locks.settle(other, AcknowledgeType.RELEASE, 3)
    assert [ack.kind for ack in locks.take_for_fetch([0])] == [AcknowledgeType.RELEASE]
