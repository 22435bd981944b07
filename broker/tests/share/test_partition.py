"""Tests of `SharePartition` (KIP-932), which tracks the delivery of each record to the members of a share group.

Examples come first. Then a Hypothesis state machine compares it with a model that tracks every offset separately.

A member acquires (locks) records, and acknowledges each as accepted, released for redelivery, or rejected. An acknowledgement
takes effect once it is written to the coordinator. A record is finished when it is acknowledged or archived (given up), and the
start offset moves past finished records. `spans` are the ranges of offsets in flight. A stored batch is (first offset, last
offset, state, delivery count), with the states 0 available, 2 acknowledged and 4 archived.
"""

from collections.abc import Iterable
from dataclasses import dataclass

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule
from tinykraft.share.partition import Demand, Found, Rules, SharePartition
from tinykraft.share.ports import ShareState, StoredBatch
from tinykraft.share.spans import ACKNOWLEDGED, ACQUIRED, ARCHIVED, AVAILABLE, FINISHED, RecordState
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgementBatch, AcknowledgeType

GAP, ACCEPT, RELEASE, REJECT, RENEW = AcknowledgeType
Log = list[tuple[int, int]]  # the first and last offset of each record batch


def fresh(start: int = 0, stored: Iterable[tuple[int, int, int, int]] = (), **rules: int) -> SharePartition:
    """Build a partition from a stored start offset and stored batches, with these group settings."""
    return SharePartition(ShareState(1, 0, start, 0, [StoredBatch(*batch) for batch in stored]), Rules()._replace(**rules))


def batches(count: int, size: int) -> Log:
    """Build a log of `count` batches with `size` records each."""
    return [(first, first + size - 1) for first in range(0, count * size, size)]


def fetch(
    partition: SharePartition, log: Log, max_records: int = 500, *, member: str = "a", batch_size: int = 500, exact: bool = False
) -> list[tuple[int, int, int]]:
    """Acquire records for a member, and return them as (first offset, last offset, delivery count)."""
    offset = partition.next_offset
    if offset is None or not (read := [batch for batch in log if batch[1] >= offset]):
        return []
    found = Found(offset, read[-1][1], [first for first, _ in read], [last for _, last in read])
    acquired = partition.acquire(Demand(member, max_records, batch_size, exact), found, 0)
    return [(span.first_offset, span.last_offset, span.delivery_count) for span in acquired]


def ack(first: int, last: int, *types: int) -> AcknowledgementBatch:
    return AcknowledgementBatch(first_offset=first, last_offset=last, acknowledge_types=list(types))


def settle(partition: SharePartition, *acks: AcknowledgementBatch, member: str = "a") -> ShareState:
    """Acknowledge records, complete the write to the coordinator, and return the change that was written."""
    partition.acknowledge(member, acks, 0)
    change = partition.begin_write()
    partition.end_write(is_stored=True)
    return change


def test_whole_batches_are_given_out_in_ranges_of_the_batch_size() -> None:
    assert fetch(fresh(), batches(10, 4), 18, batch_size=7) == [(0, 7, 1), (8, 15, 1), (16, 19, 1)]


def test_an_exact_limit_leaves_the_rest_of_the_batch_to_others() -> None:
    partition, log = fresh(), batches(2, 10)
    assert fetch(partition, log, 3, exact=True) == [(0, 2, 1)]
    assert fetch(partition, log, 9, exact=True, member="b") == [(3, 9, 1), (10, 11, 1)]


def test_released_records_come_before_new_ones() -> None:
    partition, log = fresh(), batches(2, 5)
    fetch(partition, log, 5)
    change = settle(partition, ack(0, 4, ACCEPT, RELEASE, REJECT, RELEASE, GAP))
    assert (change.start_offset, change.delivery_complete_count) == (1, 2)
    assert change.batches == [(0, 0, 2, 1), (1, 1, 0, 1), (2, 2, 4, 1), (3, 3, 0, 1), (4, 4, 4, 1)]
    assert fetch(partition, log) == [(1, 1, 2), (3, 3, 2), (5, 9, 1)]


def test_one_unacknowledged_record_blocks_the_in_flight_window() -> None:
    partition, log = fresh(max_record_locks=100), batches(300, 1)
    assert fetch(partition, log) == [(0, 99, 1)]
    settle(partition, ack(1, 99, ACCEPT))
    assert partition.next_offset is None
    settle(partition, ack(0, 0, RELEASE))
    assert fetch(partition, log) == [(0, 0, 2)]
    settle(partition, ack(0, 0, ACCEPT))
    assert fetch(partition, log) == [(100, 199, 1)]


def test_records_that_fail_again_and_again_are_isolated_and_then_archived() -> None:
    partition, log, given = fresh(delivery_count_limit=6), batches(1, 8), []
    while acquired := fetch(partition, log):
        given += acquired
        partition.release("a")
    # From the fourth delivery on the ranges shrink, and the last attempt is made alone, so a bad record takes no others with it.
    assert given[:8] == [(0, 7, 1), (0, 7, 2), (0, 7, 3), (0, 3, 4), (0, 1, 5), (0, 0, 6), (1, 1, 6), (2, 3, 5)]
    assert [first for first, _, count in given if count == 6] == list(range(8))
    assert partition.spans.start == 8


def test_records_in_flight_at_the_previous_leader_are_delivered_again() -> None:
    partition = fresh(2, [(4, 5, ACKNOWLEDGED, 1), (7, 7, AVAILABLE, 2)])
    assert fetch(partition, batches(1, 10)) == [(2, 3, 1), (6, 6, 1), (7, 7, 3), (8, 9, 1)]


def test_gaps_of_compaction_are_archived_without_being_given_out() -> None:
    partition, far = fresh(), 10**12
    assert fetch(partition, [(5, 6), (9, 9), (far, far)]) == [(5, 6, 1), (9, 9, 1)]
    # The huge gap counts as finished, capped at int32.
    assert settle(partition, ack(5, 6, ACCEPT)).delivery_complete_count == 2**31 - 1
    settle(partition, ack(9, 9, ACCEPT))
    assert fetch(partition, [(far, far)]) == [(far, far, 1)]


@pytest.mark.parametrize(
    ("member", "acks", "code"),
    [
        ("b", [ack(0, 1, ACCEPT)], ErrorCode.INVALID_RECORD_STATE),
        ("a", [ack(0, 1, ACCEPT), ack(4, 5, ACCEPT)], ErrorCode.INVALID_REQUEST),
        ("a", [ack(0, 1, ACCEPT), ack(1, 2, ACCEPT)], ErrorCode.INVALID_RECORD_STATE),
        ("a", [ack(0, 1, ACCEPT, RENEW)], ErrorCode.INVALID_RECORD_STATE),
    ],
)
def test_a_refused_acknowledgement_changes_nothing(member: str, acks: list[AcknowledgementBatch], code: ErrorCode) -> None:
    partition = fresh(may_renew=False)
    fetch(partition, batches(1, 5))
    with pytest.raises(KafkaError) as refusal:
        partition.acknowledge(member, acks, 0)
    assert (refusal.value.code, partition.has_changes) == (code, False)
    assert settle(partition, ack(0, 4, ACCEPT)).start_offset == 5


@dataclass
class Offset:
    """The model of one record. `count` is its delivery count, and `outcome` the state that it gets once its write is stored."""

    state: RecordState = AVAILABLE
    count: int = 0
    member: str = ""
    expires_ms: int = 0
    outcome: RecordState | None = None


class Model(RuleBasedStateMachine):
    """Members, a log that grows and is compacted, a coordinator whose writes fail, and changes of the leader."""

    def __init__(self) -> None:
        super().__init__()
        self.partition = fresh(lock_ms=10, delivery_count_limit=4, max_record_locks=12)
        self.log: Log = batches(3, 3)
        self.end, self.now_ms = 9, 0
        self.offsets = {offset: Offset() for offset in range(self.end)}
        self.log_start = self.stored_start = 0
        # At the coordinator, by offset: delivery count and state.
        self.stored: dict[int, tuple[int, int]] = {}
        self.writing: tuple[ShareState, list[int]] | None = None  # the write in flight, and the offsets that it acknowledges
        self.confirmed: set[int] = set()  # finished and stored, so never to be delivered again

    def has_record(self, offset: int) -> bool:
        return offset >= self.log_start and any(first <= offset <= last for first, last in self.log)

    def returned(self, record: Offset) -> RecordState:
        """Return the state of a record whose lock ends without success: available, or archived at the delivery limit."""
        return AVAILABLE if record.count < self.partition.rules.delivery_count_limit else ARCHIVED

    def held(self, member: str) -> list[int]:
        """Return the offsets that a member has acquired and not yet acknowledged."""
        return [
            at for at, record in self.offsets.items() if (record.state, record.member, record.outcome) == (ACQUIRED, member, None)
        ]

    @rule(size=st.integers(1, 6))
    def produce(self, size: int) -> None:
        self.log.append((self.end, self.end + size - 1))
        self.offsets |= {offset: Offset() for offset in range(self.end, self.end + size)}
        self.end += size

    @precondition(lambda self: len(self.log) > 3)
    @rule(data=st.data())
    def compact(self, data: st.DataObject) -> None:
        del self.log[data.draw(st.integers(0, len(self.log) - 2))]

    @rule(count=st.integers(1, 3))
    def delete_records(self, count: int) -> None:
        self.log_start = min(self.log_start + count, self.end)
        self.partition.skip_to(self.log_start)
        self.offsets = {offset: record for offset, record in self.offsets.items() if offset >= self.log_start}

    @rule(limit=st.integers(2, 6), locks=st.integers(4, 20))
    def configure(self, limit: int, locks: int) -> None:
        self.partition.rules = Rules(10, limit, locks)

    @rule(member=st.sampled_from("ab"), max_records=st.integers(1, 9), batch_size=st.integers(1, 9), exact=st.booleans())
    def acquire(self, member: str, max_records: int, batch_size: int, exact: bool) -> None:
        offset, spans, rules = self.partition.next_offset, self.partition.spans, self.partition.rules
        reach, _ = self.partition.reach(max_records)  # how far the log needs to be read
        if offset is None or not (rest := [batch for batch in self.log if batch[1] >= offset]):
            return
        read = [batch for batch in rest if batch[0] <= reach] or rest[:1]
        found, end = Found(offset, read[-1][1], *zip(*read, strict=True)), spans.end
        acquired = self.partition.acquire(Demand(member, max_records, batch_size, exact), found, self.now_ms)
        given = [(at, span.delivery_count) for span in acquired for at in range(span.first_offset, span.last_offset + 1)]
        offsets = [at for at, _ in given]
        available = [at for at, record in self.offsets.items() if record.state is AVAILABLE and self.has_record(at)]
        assert offsets == available[: len(offsets)], "a fetch must get the oldest available records, in order"
        assert offsets or self.partition.next_offset != offset, "a fetch gets something, or skips a gap"
        assert len(offsets) <= max_records or not exact
        assert not self.confirmed.intersection(offsets)
        # New records are acquired only from a batch that begins within the limit of record locks.
        if offsets and offsets[-1] >= end:
            assert next(first for first, last in read if last >= offsets[-1]) < max(end + 1, spans.start + rules.max_record_locks)
        for at, count in given:
            assert count == self.offsets[at].count + 1
            assert len(given) == 1 or not 2 < rules.delivery_count_limit <= count, "the last attempt is made alone"
            self.offsets[at] = Offset(ACQUIRED, count, member, self.now_ms + rules.lock_ms)

    @rule(member=st.sampled_from("ab"), types=st.lists(st.sampled_from(AcknowledgeType), min_size=1, max_size=4), data=st.data())
    def acknowledge(self, member: str, types: list[int], data: st.DataObject) -> None:
        held = self.held(member)
        first = data.draw(st.sampled_from(held or [0]))
        named = {at: kind for at, kind in enumerate(types, first) if at >= self.partition.spans.start}
        try:
            self.partition.acknowledge(member, [ack(first, first + len(types) - 1, *types)], self.now_ms)
        except KafkaError:
            assert not set(named) <= set(held)
            return
        assert set(named) <= set(held)
        for at, kind in named.items():
            record = self.offsets[at]
            if kind == RENEW:
                record.expires_ms = self.now_ms + self.partition.rules.lock_ms
            else:
                record.outcome = {ACCEPT: ACKNOWLEDGED, RELEASE: self.returned(record)}.get(kind, ARCHIVED)

    @rule(passed_ms=st.integers(0, 8))
    def pass_time(self, passed_ms: int) -> None:
        self.now_ms += passed_ms
        self.partition.expire(self.now_ms)
        for record in self.offsets.values():
            if record.state is ACQUIRED and record.outcome is None and record.expires_ms <= self.now_ms:
                record.state = self.returned(record)

    @rule(member=st.sampled_from("ab"))
    def disconnect(self, member: str) -> None:
        self.partition.release(member)
        for record in self.offsets.values():
            if record.member == member:
                record.expires_ms = -1
        self.pass_time(0)

    @precondition(lambda self: self.writing is None and self.partition.has_changes)
    @rule()
    def begin_write(self) -> None:
        self.writing = self.partition.begin_write(), [at for at, record in self.offsets.items() if record.outcome is not None]

    @precondition(lambda self: self.writing is not None)
    @rule(is_stored=st.booleans())
    def end_write(self, is_stored: bool) -> None:
        assert self.writing is not None
        (change, acknowledged), self.writing = self.writing, None
        self.partition.end_write(is_stored=is_stored)
        if is_stored:
            assert change.start_offset >= self.stored_start
            self.stored_start = change.start_offset
            for first, last, state, count in change.batches:
                assert state != ACQUIRED
                self.stored |= {at: max(self.stored.get(at, (0, 0)), (count, state)) for at in range(first, last + 1)}
            finished = [at for at, (_, state) in self.stored.items() if at >= change.start_offset and state in FINISHED]
            assert change.delivery_complete_count == len(finished)
        for at in set(acknowledged) & set(self.offsets):
            record = self.offsets[at]
            if is_stored and record.outcome is not None:
                record.state = record.outcome
                self.confirmed |= {at} if record.state in FINISHED else set()
            record.outcome = None
        self.pass_time(0)

    @rule()
    def change_leader(self) -> None:
        kept = {at: delivery for at, delivery in sorted(self.stored.items()) if at >= self.stored_start}
        stored = [StoredBatch(at, at, state, count) for at, (count, state) in kept.items()]
        self.partition = SharePartition(ShareState(1, 0, self.stored_start, 0, stored), self.partition.rules)
        self.partition.skip_to(self.log_start)
        self.writing = None
        for at, record in self.offsets.items():
            if at < self.stored_start:
                assert (record.outcome or record.state) in FINISHED or not self.has_record(at), "the start passed an open record"
            count, state = (0, ARCHIVED) if at < self.stored_start else kept.get(at, (0, AVAILABLE))
            self.offsets[at] = Offset(RecordState(state), count)

    @invariant()
    def agrees(self) -> None:
        spans = self.partition.spans
        by_offset = {at: span for span in spans for at in range(span.first, span.last + 1)}
        assert [at for span in spans for at in range(span.first, span.last + 1)] == list(range(spans.start, spans.end))
        assert spans.start == spans.end or by_offset[spans.start].state not in FINISHED
        for at, record in self.offsets.items():
            if not self.has_record(at) and record.state is AVAILABLE:
                continue
            if span := by_offset.get(at):
                assert (span.state, span.delivery_count, span.outcome) == (record.state, record.count, record.outcome)
            else:
                assert record.state in FINISHED if at < spans.start else record == Offset()
        deadlines = [self.offsets[at].expires_ms for member in "ab" for at in self.held(member)]
        assert self.partition.next_expiry_ms == min(deadlines, default=None)

    def teardown(self) -> None:
        """Whatever has happened, a member that accepts everything finishes every record."""
        if self.writing is not None:
            self.end_write(is_stored=True)
        self.disconnect("a")
        self.disconnect("b")
        for _ in range(2 * self.end + 1):
            self.begin_write()
            self.end_write(is_stored=True)
            if self.stored_start == self.end:
                break
            self.acquire("a", 9, 9, exact=False)
            for at in self.held("a"):
                self.partition.acknowledge("a", [ack(at, at, ACCEPT)], self.now_ms)
                self.offsets[at].outcome = ACKNOWLEDGED
        assert self.stored_start == self.end


TestModel = Model.TestCase
TestModel.settings = settings(max_examples=60, stateful_step_count=50, deadline=None)


@pytest.mark.soak
class TestModelAtLength(Model.TestCase):
    settings = settings(max_examples=200, stateful_step_count=100, deadline=None)
