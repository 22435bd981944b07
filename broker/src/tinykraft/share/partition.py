"""One partition as one share group sees it: which records are given out, to whom, how often, and which are finished.

A state machine without clock, log or network; `leader` does its I/O. Invariants: a record has at most one holder; a finished
record is never given out again; an acknowledgement takes effect only when it is stored, and all of it or none. Locks are never
stored, so what the last leader had given out is available again. One write is under way at a time, and carries everything
that has changed since the one before. Source: ``SharePartition``.
"""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import NamedTuple

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgementBatch, AcknowledgeType
from tinykraft_wire.protocol.messages.share_fetch import AcquiredRecords

from tinykraft.share.ports import COMPLETE_COUNT_MAX, IN_FLIGHT_MAX, ShareState, StoredBatch
from tinykraft.share.spans import ACKNOWLEDGED, ACQUIRED, ARCHIVED, AVAILABLE, FINISHED, RecordState, Span, Spans


class Rules(NamedTuple):
    """The settings of the group. They may change between any two calls."""

    lock_ms: int = 30_000
    delivery_count_limit: int = 5
    # No new records are given out while so many offsets are in flight, the finished ones among them included.
    max_record_locks: int = 2_000
    may_renew: bool = True


class Demand(NamedTuple):
    """What a member asks for. Unless `is_exact`, it gets more than `max_records` to reach the end of a batch of the log."""

    member_id: str
    max_records: int
    # New records are locked in ranges of about this size.
    batch_size: int
    is_exact: bool = False


class Found(NamedTuple):
    """What the log has from `offset` to `last`: the first and the last offsets of its batches, in order.

    The offsets between them have nothing to deliver: compaction has removed their records, or their transaction was aborted.
    """

    offset: int
    last: int
    firsts: Sequence[int]
    lasts: Sequence[int]

    def gaps(self) -> Iterator[tuple[int, int]]:
        """The first and the last offset of each."""
        for before, after in zip([self.offset - 1, *self.lasts], [*self.firsts, self.last + 1], strict=True):
            if before + 1 < after:
                yield before + 1, after - 1

    def batch_end(self, offset: int) -> int:
        """The last offset of the batch that holds `offset`."""
        return self.lasts[bisect_left(self.lasts, offset)]


class SharePartition:
    """See the module. `stored` must have a start offset; its `leader_epoch` is this leader's."""

    def __init__(self, stored: ShareState, rules: Rules) -> None:
        self.rules = rules
        self.state_epoch, self._leader_epoch = stored.state_epoch, stored.leader_epoch
        self.spans = Spans(stored.start_offset)
        for batch in stored.batches:
            if batch.first_offset > self.spans.end:
                # They were out for the first time when the last leader ended.
                self.spans.append(batch.first_offset - 1, AVAILABLE)
            self.spans.append(batch.last_offset, RecordState(batch.delivery_state), batch.delivery_count)
        self.spans.tidy()
        # The number of the next write, and whether it has anything to carry.
        self.next_write = 1
        self.has_changes = False

    # Giving records out.

    @property
    def next_offset(self) -> int | None:
        """Where the next fetch reads; None while the window is full and nothing in it is available."""
        for span in self.spans:
            if span.state is AVAILABLE:
                return span.first
        return self.spans.end if self._room > 0 else None

    @property
    def _room(self) -> int:
        return self.rules.max_record_locks - (self.spans.end - self.spans.start)

    def reach(self, max_records: int) -> tuple[int, int]:
        """Up to which offset the log must be read to give out `max_records`, and how many of them are in flight already."""
        count = last = 0
        for span in self.spans:
            if span.state is AVAILABLE:
                if count + span.size >= max_records:
                    return span.first + max_records - count - 1, max_records
                count, last = count + span.size, span.last
        return (self.spans.end + min(max_records - count, self._room) - 1 if self._room > 0 else last), count

    def acquire(self, demand: Demand, found: Found, now_ms: int) -> list[AcquiredRecords]:
        """Lock records of `found`, which was read from `next_offset`: first those that were out before, then new ones."""
        gaps = list(found.gaps())
        for first, last in gaps:
            self._archive(first, last)
        taken, left = self._take_again(demand, found)
        for first, last in [*gaps, (found.last + 1, found.last)]:
            if last >= self.spans.end - 1:
                left = self._take_new(demand, found, first - 1, left, taken)
                self._archive(first, last)
        acquired: list[AcquiredRecords] = []
        batch = None
        for span in taken:
            span.state, span.member_id, span.expires_ms = ACQUIRED, demand.member_id, now_ms + self.rules.lock_ms
            span.delivery_count += 1
            goes_on = span.batch == batch and acquired[-1].last_offset + 1 == span.first
            if goes_on and acquired[-1].delivery_count == span.delivery_count:
                acquired[-1].last_offset = span.last
            else:
                acquired.append(
                    AcquiredRecords(first_offset=span.first, last_offset=span.last, delivery_count=span.delivery_count)
                )
            batch = span.batch
        if gaps:
            self.spans.tidy()
        return acquired

    def _archive(self, first: int, last: int) -> None:
        """These offsets have no records. Those that are held stay with their member, and none is skipped to reach them."""
        for span in self.spans.cut(first, last):
            if span.state is AVAILABLE:
                self._change(span, ARCHIVED)
        if first <= self.spans.end <= last:
            self._change(self.spans.append(last, ARCHIVED), ARCHIVED)

    def _take_again(self, demand: Demand, found: Found) -> tuple[list[Span], int]:
        """The available spans to give out, and how many records may follow them."""
        taken: list[Span] = []
        left, until, isolated = demand.max_records, found.last, None
        for span in self.spans.overlapping(found.offset, found.last):
            if span.state is not AVAILABLE:
                continue
            if span.first > until:
                break
            part = self._isolated_part(span)
            if taken and (part == 1 or (part and isolated is None) or isolated not in (None, span.batch)):
                return taken, 0
            is_exact = demand.is_exact or isolated is not None
            if part and isolated is None:
                isolated, is_exact, left = span.batch, True, min(left, part) if demand.is_exact else part
            if 0 < left <= min(span.last, until) - span.first + 1:
                until = span.first + left - 1 if is_exact else found.batch_end(span.first + left - 1)
            taken += self.spans.cut(span.first, min(span.last, until))
            left -= taken[-1].size
            if left <= 0 and is_exact:
                break
        return taken, left if isolated is None else 0

    def _isolated_part(self, span: Span) -> int:
        """How many records go out with one that has failed often, so that it takes few others with it; 0: any number.

        From half of the limit on it is half of their batch, then a quarter, and so on. The last attempt is made alone.
        """
        limit = self.rules.delivery_count_limit
        halvings = span.delivery_count - max(2, (limit + 1) // 2) + 1
        if halvings <= 0:
            return 0
        return 1 if span.delivery_count >= limit - 1 else max(1, len(span.batch) >> halvings)

    def _take_new(self, demand: Demand, found: Found, last: int, left: int, taken: list[Span]) -> int:
        """Add to `taken` from the offsets up to `last` that were never out; how many records may follow them."""
        while (first := self.spans.end) <= last and (count := min(left, self._room)) > 0:
            if not demand.is_exact:
                count = min(count, max(demand.batch_size, 1))
            wanted = min(first + count - 1, last)
            span = self.spans.append(min(found.batch_end(wanted), self.spans.start + IN_FLIGHT_MAX - 1), AVAILABLE)
            taken += self.spans.cut(first, wanted) if demand.is_exact else [span]
            left -= taken[-1].size
            if taken[-1].last < self.spans.end - 1:
                return 0
        return left

    # Taking them back.

    def acknowledge(self, member_id: str, batches: Sequence[AcknowledgementBatch], now_ms: int) -> bool:
        """Whether that has to be stored, by the write `next_write`. KafkaError, with nothing changed, when any part is refused.

        The batches are in order, and have one type or one for each offset.
        """
        ranges = [one for batch in batches for one in self._ranges(batch)]
        before = -1
        for first, last, kind in ranges:
            if kind == AcknowledgeType.RENEW and not self.rules.may_renew:
                raise KafkaError(ErrorCode.INVALID_RECORD_STATE, "Renewing acquisition locks is not enabled for the group.")
            for span in self.spans.overlapping(first, last):
                if span.state is not ACQUIRED or span.member_id != member_id or span.outcome is not None or first <= before:
                    raise _not_held(max(first, span.first))
            before = last
        for first, last, kind in ranges:
            for span in self.spans.cut(first, last):
                if kind == AcknowledgeType.RENEW:
                    span.expires_ms = now_ms + self.rules.lock_ms
                else:
                    span.outcome = self._outcome(span, kind)
                    span.write, self.has_changes = self.next_write, True
        return any(kind != AcknowledgeType.RENEW for _, _, kind in ranges)

    def _ranges(self, batch: AcknowledgementBatch) -> Iterator[tuple[int, int, int]]:
        """First offset, last offset and type. What lies before the start is finished, whatever is said of it."""
        start, end, types = self.spans.start, self.spans.end, batch.acknowledge_types
        first = max(batch.first_offset, start)
        if batch.last_offset < start:
            return
        if start == end:
            raise _not_held(first)
        if batch.last_offset >= end:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"offset {batch.last_offset} is past the acquired records")
        if len(types) == 1:
            yield first, batch.last_offset, types[0]
            return
        for kind, alike in groupby(types[first - batch.first_offset :]):
            count = len(list(alike))
            yield first, first + count - 1, kind
            first += count

    def _outcome(self, span: Span, kind: int) -> RecordState:
        if kind == AcknowledgeType.ACCEPT:
            return ACKNOWLEDGED
        may_return = kind == AcknowledgeType.RELEASE and span.delivery_count < self.rules.delivery_count_limit
        return AVAILABLE if may_return else ARCHIVED

    def release(self, member_id: str) -> None:
        """The member is gone: its locks end now."""
        for span in self.spans:
            if span.state is ACQUIRED and span.member_id == member_id:
                span.expires_ms = -1
        self.expire(-1)

    def expire(self, now_ms: int) -> int:
        """End the locks whose time is over; of how many records. One whose outcome is being stored waits for that."""
        count = 0
        for span in self.spans:
            if span.state is ACQUIRED and span.expires_ms <= now_ms and span.outcome is None:
                self._change(span, self._outcome(span, AcknowledgeType.RELEASE))
                count += span.size
        if count:
            self.spans.tidy()
        return count

    @property
    def next_expiry_ms(self) -> int | None:
        return min((span.expires_ms for span in self.spans if span.state is ACQUIRED and span.outcome is None), default=None)

    def skip_to(self, log_start_offset: int) -> None:
        """The log has nothing before this offset any more."""
        if log_start_offset > self.spans.start:
            self.spans.drop_before(log_start_offset)
            self.spans.tidy()
            self.has_changes = True

    def _change(self, span: Span, state: RecordState) -> None:
        """At once, since nobody is promised that it is stored."""
        span.state, span.write, self.has_changes = state, self.next_write, True

    # Storing.

    def begin_write(self) -> ShareState:
        """The changes since the last write, with the start offset and the count of finished records as they will be after it."""
        start, complete, batches = self.spans.start, 0, list[StoredBatch]()
        for span in self.spans:
            state, count = span.state if span.outcome is None else span.outcome, span.delivery_count
            if state in FINISHED and span.first == start:
                start = span.last + 1
            elif state in FINISHED:
                complete += span.size
            if span.write != self.next_write:
                continue
            if state is ACQUIRED:
                # It is out again before its return was stored.
                state, count = AVAILABLE, count - 1
            if batches and batches[-1][1:] == (span.first - 1, state, count):
                batches[-1] = batches[-1]._replace(last_offset=span.last)
            else:
                batches.append(StoredBatch(span.first, span.last, state, count))
        self.next_write, self.has_changes = self.next_write + 1, False
        return ShareState(self.state_epoch, self._leader_epoch, start, min(complete, COMPLETE_COUNT_MAX), batches)

    def end_write(self, *, is_stored: bool) -> None:
        """If it failed, the acknowledged records are their members' again, and the next write carries the other changes."""
        for span in self.spans:
            if span.write != self.next_write - 1:
                continue
            if not is_stored:
                span.write = self.next_write
            elif span.outcome is not None:
                span.state = span.outcome
            span.outcome = None
        self.has_changes |= not is_stored
        self.spans.tidy()


def _not_held(offset: int) -> KafkaError:
    why = "its lock has ended, it is acknowledged already, or the member never had it"
    return KafkaError(ErrorCode.INVALID_RECORD_STATE, f"offset {offset} cannot be acknowledged: {why}")
