"""Tests of `ProducerState`, which checks idempotent producers: duplicates, gaps, epochs, expiry and open transactions.

`state.check(header)` returns None for a new batch, returns the original `ProducedBatch` for a duplicate, and raises KafkaError
for an invalid one. `state.update(header)` records an appended batch. `expire(now_ms, expiration_ms)` returns how many producers
it removed.
"""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tinykraft.log.producer_state import BATCHES_RETAINED, ProducedBatch, ProducerEntry, ProducerState
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import SEQUENCE_MAX, BatchHeader, patch, read_header
from tinykraft_wire.record.builder import ControlType, build_control_batch

from .disk import batch


def header(sequence: int, count: int = 1, *, offset: int = 0, epoch: int = 0, producer: int = 7, **settings: Any) -> BatchHeader:
    """Return the header of a batch with `count` records from this sequence number on, stored at `offset`."""
    made = batch(count, producer_id=producer, producer_epoch=epoch, base_sequence=sequence, **settings)
    return read_header(made)._replace(base_offset=offset)


def code(state: ProducerState, head: BatchHeader) -> ErrorCode:
    """Return the error code with which the state rejects this batch."""
    with pytest.raises(KafkaError) as caught:
        state.check(head)
    return caught.value.code


def with_batches(count: int, size: int = 2) -> ProducerState:
    """Return the state after `count` batches of `size` records from producer 7, stored from offset 100 on."""
    state = ProducerState()
    for number in range(count):
        head = header(number * size, size, offset=100 + number * size)
        assert state.check(head) is None
        state.update(head)
    return state


def test_duplicate_is_recognised_with_its_original_offsets() -> None:
    state = with_batches(3)
    for number in range(3):
        found = state.check(header(number * 2, 2))
        assert found is not None
        assert (found.first_offset, found.last_offset) == (100 + number * 2, 101 + number * 2)


def test_only_the_last_five_batches_are_remembered() -> None:
    state = with_batches(BATCHES_RETAINED + 1)
    assert code(state, header(0, 2)) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert state.check(header(2, 2)) is not None


def test_same_sequence_numbers_in_a_differently_sized_batch_are_out_of_order() -> None:
    assert code(with_batches(2), header(0, 4)) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


def test_gap_in_sequence_numbers_is_rejected() -> None:
    state = with_batches(1)
    assert code(state, header(3)) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert state.check(header(2)) is None


def test_an_unknown_producer_may_begin_anywhere() -> None:
    assert ProducerState().check(header(4711)) is None


def test_sequence_numbers_wrap() -> None:
    state = ProducerState()
    state.update(header(SEQUENCE_MAX - 1, 2, offset=0))
    assert state.check(header(0, 3)) is None
    assert code(state, header(1)) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


def test_duplicate_is_recognised_across_the_sequence_wraparound() -> None:
    state = ProducerState()
    state.update(header(SEQUENCE_MAX - 1, 5, offset=40))
    found = state.check(header(SEQUENCE_MAX - 1, 5))
    assert found is not None and (found.first_offset, found.first_sequence, found.last_sequence) == (40, SEQUENCE_MAX - 1, 2)
    assert state.check(header(3)) is None


def test_an_older_epoch_is_fenced() -> None:
    state = ProducerState()
    state.update(header(0, epoch=2))
    assert code(state, header(1, epoch=1)) is ErrorCode.INVALID_PRODUCER_EPOCH


def test_a_new_epoch_begins_with_zero() -> None:
    state = with_batches(2)
    assert code(state, header(4, epoch=1)) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    fresh = header(0, epoch=1, offset=200)
    assert state.check(fresh) is None
    state.update(fresh)
    assert [retained.last_offset for retained in state.producers[7].batches] == [200], "the old epoch's batches are forgotten"
    assert code(state, header(2, 2)) is ErrorCode.INVALID_PRODUCER_EPOCH


def test_rejected_batch_leaves_the_state_unchanged() -> None:
    state = with_batches(2)
    before = list(state.producers[7].batches)
    for head in (header(9), header(5, epoch=1)):
        with pytest.raises(KafkaError):
            state.check(head)
    assert list(state.producers[7].batches) == before
    assert state.producers[7].epoch == 0


def test_producers_have_independent_sequence_numbers() -> None:
    state = with_batches(2)
    assert state.check(header(0, producer=8)) is None
    state.update(header(0, producer=8))
    assert [producer_id for producer_id, _ in state.items()] == [7, 8]
    assert len(state) == 2


def test_silent_producers_expire() -> None:
    state = ProducerState()
    state.update(header(0, producer=1, timestamp=1000))
    state.update(header(0, producer=2, timestamp=2000))
    assert state.expire(2999, 2000) == 0
    assert state.expire(3000, 2000) == 1
    assert list(state.producers) == [2]


def marker(kind: ControlType, offset: int, producer: int = 7) -> tuple[BatchHeader, bytes]:
    value = b"\0\0" + (5).to_bytes(4, "big")  # A marker's value: version 0 and coordinator epoch 5.
    made = build_control_batch(kind, value, 9000, producer_id=producer, producer_epoch=0, transactional=True)
    content = b"".join(patch(made, offset, 0))
    return read_header(content), content


@pytest.mark.parametrize("kind", [ControlType.COMMIT, ControlType.ABORT])
def test_a_transaction_is_open_until_its_marker(kind: ControlType) -> None:
    state = ProducerState()
    state.update(header(0, 2, offset=10, transactional=1))
    state.update(header(2, offset=12, transactional=1))
    state.update(header(0, offset=13, producer=8, transactional=1))
    assert state.first_unstable_offset == 10
    assert code(state, header(3)) is ErrorCode.INVALID_TXN_STATE
    assert state.expire(10**15, 1) == 0, "an open transaction does not expire"
    head, content = marker(kind, 14)
    state.update(head, content)
    state.transactions.replicated(14)  # The argument is the high watermark.
    assert state.first_unstable_offset == 10, "the marker is not replicated yet"
    state.transactions.replicated(15)
    assert state.first_unstable_offset == 13
    entry = state.producers[7]
    assert (entry.coordinator_epoch, entry.last_timestamp, entry.txn_first_offset) == (5, 9000, -1)
    assert entry.last_sequence == 2, "a marker has no sequence number"


def test_produced_batch_derives_its_first_sequence_and_offset() -> None:
    produced = ProducedBatch(last_sequence=1, last_offset=30, offset_delta=4, timestamp=5)
    assert (produced.first_sequence, produced.first_offset) == (SEQUENCE_MAX - 2, 26)


@pytest.mark.ci
@given(st.lists(st.integers(1, 3), min_size=1, max_size=12), st.data())
def test_resending_anything_never_appends_twice(sizes: list[int], data: st.DataObject) -> None:
    """A producer that sends again what it is not sure of: the log holds every sequence number once."""
    state = ProducerState()
    sent: list[tuple[int, int]] = []
    appended: list[int] = []
    sequence = 0
    for size in sizes:
        sent.append((sequence, size))
        sequence += size
        first = data.draw(st.integers(max(0, len(sent) - BATCHES_RETAINED), len(sent) - 1))
        for start, count in sent[first:]:
            head = header(start, count, offset=len(appended))
            known = state.check(head)
            if known is None:
                state.update(head)
                appended += range(start, start + count)
            else:
                assert (known.first_offset, known.last_offset) == (start, start + count - 1)
    assert appended == list(range(sequence))


def test_an_expired_producer_does_not_come_back_from_a_checkpoint() -> None:
    state = ProducerState()
    state.add(7, ProducerEntry(0, last_timestamp=0))
    state.add(8, ProducerEntry(0, last_timestamp=1))
    state.take_checkpoint(5)  # A copy of the state at offset 5, from which it is rebuilt after a truncation.
    assert state.expire(1000, expiration_ms=1000) == 1
    assert list(state.at_last_checkpoint().producers) == [8]
