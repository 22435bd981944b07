"""The state of one partition in one share group (KIP-932): which records are acquired, by whom, how often, and which are done.

The window ("in flight") runs from the first unfinished offset to the last one handed out, and consists of `Span`s: ranges of
offsets with one state. A record is AVAILABLE, then ACQUIRED by one member under a time-limited lock, and then AVAILABLE again or
finished: ACKNOWLEDGED, or ARCHIVED (given up). This is a state machine without clock, log or network; `share.leader` does its
I/O, including the writes that store the state with the share coordinator. It corresponds to Kafka's ``SharePartition``.

Invariants: a record has at most one holder, and a finished record is never delivered again. An acknowledgement takes effect only
once it is stored, and completely or not at all. Locks are never stored, so records that the previous leader had handed out become
available again. One write is in flight at a time, and carries all changes since the previous one.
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
    # No new records are acquired while this many offsets are in flight, including finished ones inside the window.
    max_record_locks: int = 2_000
    may_renew: bool = True


class Demand(NamedTuple):
    """What a member asks to acquire. Unless `is_exact`, it may get more than `max_records`, to complete a batch."""

    member_id: str
    max_records: int
    # New records are locked in ranges of about this size.
    batch_size: int
    is_exact: bool = False


class Found(NamedTuple):
    """The batches that the log has from `offset` to `last`. `firsts` and `lasts` are their first and last offsets, in order.

    Offsets outside these batches have nothing to deliver: compaction has removed their records, or their transaction was aborted.
    """

    offset: int
    last: int
    firsts: Sequence[int]
    lasts: Sequence[int]

    def gaps(self) -> Iterator[tuple[int, int]]:
        """Yield the first and last offset of each range from `offset` to `last` that no batch covers."""
        for before, after in zip([self.offset - 1, *self.lasts], [*self.firsts, self.last + 1], strict=True):
            if before + 1 < after:
                yield before + 1, after - 1

    def batch_end(self, offset: int) -> int:
        """Return the last offset of the batch that holds `offset`."""
        return self.lasts[bisect_left(self.lasts, offset)]


class SharePartition:
    """One share partition, restored from `stored`, which must have a start offset and this leader's `leader_epoch`."""

    def __init__(self, stored: ShareState, rules: Rules) -> None:
        self.rules = rules
        self.state_epoch, self._leader_epoch = stored.state_epoch, stored.leader_epoch
        self.spans = Spans(stored.start_offset)
        for batch in stored.batches:
            if batch.first_offset > self.spans.end:
                # No state was stored for these offsets: they were on their first delivery when the previous leader ended.
                self.spans.append(batch.first_offset - 1, AVAILABLE)
            self.spans.append(batch.last_offset, RecordState(batch.delivery_state), batch.delivery_count)
        self.spans.tidy()  # moves the window's start past finished spans, and merges equal finished neighbours
        # The number of the next write, and whether there are changes for it.
        self.next_write = 1
        self.has_changes = False

    @property
    def next_offset(self) -> int | None:
        """The offset at which the next fetch reads the log, or None while the window is full and nothing in it is available."""
        for span in self.spans:
            if span.state is AVAILABLE:
                return span.first
        return self.spans.end if self._room > 0 else None

    @property
    def _room(self) -> int:
        return self.rules.max_record_locks - (self.spans.end - self.spans.start)

    def reach(self, max_records: int) -> tuple[int, int]:
        """Return the last offset to read in order to acquire `max_records`, and how many of those are already in the window."""
        count = last = 0
        for span in self.spans:
            if span.state is AVAILABLE:
                if count + span.size >= max_records:
                    return span.batch[-1], max_records
                count, last = count + span.size, span.last
        return (self.spans.end + min(max_records - count, self._room) - 1 if self._room > 0 else last), count

    def acquire(self, demand: Demand, found: Found, now_ms: int) -> list[AcquiredRecords]:
        """Lock records of `found` for the member until `now_ms` plus the lock duration, and return their ranges.

        `found` must have been read from `next_offset`. Available records inside the window go first, then new ones from its end.
        Offsets without records are archived. Each returned range has one delivery count; the list is empty if nothing is free.
        """
        gaps = list(found.gaps())
        # Archive the gaps inside the window first, so that they are not delivered.
        for first, last in gaps:
            self._archive(first, last)
        taken, left = self._take_for_redelivery(demand, found)
        # Extend the window: take the records before each gap, then step over the gap. The last, empty gap marks the end.
        for first, last in [*gaps, (found.last + 1, found.last)]:
            if last >= self.spans.end - 1:
                left = self._take_new(demand, found, first - 1, left, taken)
                self._archive(first, last)
        acquired: list[AcquiredRecords] = []
        batch = None  # the previous span's `batch`: the offsets that entered the window together with it
        # Lock the spans. Neighbours from the same batch with the same delivery count become one range of the response.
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
        """Finish the offsets from `first` to `last`, which have no records.

        Acquired ones stay with their member. The window grows over the range only if it already reaches it, so nothing is
        skipped.
        """
        for span in self.spans.cut(first, last):  # `cut` splits the spans at both ends, and returns those in the range
            if span.state is AVAILABLE:
                self._change(span, ARCHIVED)
        if first <= self.spans.end <= last:
            self._change(self.spans.append(last, ARCHIVED), ARCHIVED)

    def _take_for_redelivery(self, demand: Demand, found: Found) -> tuple[list[Span], int]:
        """Choose available spans inside the window. Return them, and how many new records may follow them (none if 0 or less).

        Normally spans are taken until `max_records` is reached, rounded up to their whole `batch` unless the demand is exact. A
        span that has failed often may hold a poison record, so it is *isolated*: it is delivered only with a limited part of its
        own batch (`_isolation_size`), and no new records follow it.
        """
        taken: list[Span] = []
        # `left` records are still wanted, up to the offset `until`. `isolated` is the batch to which this delivery is confined.
        left, until, isolated = demand.max_records, found.last, None
        for span in self.spans.overlapping(found.offset, found.last):
            if span.state is not AVAILABLE:
                continue
            if span.first > until:
                break
            part = self._isolation_size(span)
            # Leave this span for the next fetch if it must go alone, would start an isolation, or is outside the isolated batch.
            if taken and (part == 1 or (part and isolated is None) or isolated not in (None, span.batch)):
                return taken, 0
            is_exact = demand.is_exact or isolated is not None
            # The first span needs isolation: its part of the batch replaces the member's limit, or lowers an exact one.
            if part and isolated is None:
                isolated, is_exact, left = span.batch, True, min(left, part) if demand.is_exact else part
            # The limit falls within this span: stop there, or take all that was first delivered with it, as Kafka does.
            if 0 < left <= min(span.last, until) - span.first + 1:
                limit = span.first + left - 1
                until = limit if is_exact else min(max(found.batch_end(limit), span.batch[-1]), found.last)
            taken += self.spans.cut(span.first, min(span.last, until))
            left -= taken[-1].size
            if left <= 0 and is_exact:
                break
        return taken, left if isolated is None else 0

    def _isolation_size(self, span: Span) -> int:
        """Return how many records may be delivered together with this span's, or 0 for any number.

        Smaller deliveries keep a poison record from using up the attempts of its neighbours. From half of the delivery limit on
        (at least 2), the part is half of the batch, then a quarter, and so on. The last attempt is made alone.
        """
        limit = self.rules.delivery_count_limit
        halvings = span.delivery_count - max(2, (limit + 1) // 2) + 1
        if halvings <= 0:
            return 0
        return 1 if span.delivery_count >= limit - 1 else max(1, len(span.batch) >> halvings)

    def _take_new(self, demand: Demand, found: Found, last: int, left: int, taken: list[Span]) -> int:
        """Extend the window up to `last`, add about `left` new records to `taken`, and return how many may still follow."""
        while (first := self.spans.end) <= last and (count := min(left, self._room)) > 0:
            if not demand.is_exact:
                count = min(count, max(demand.batch_size, 1))
            wanted = min(first + count - 1, last)
            # The window grows by whole record batches, within its hard limit. An exact demand takes only a part of that.
            span = self.spans.append(min(found.batch_end(wanted), self.spans.start + IN_FLIGHT_MAX - 1), AVAILABLE)
            taken += self.spans.cut(first, wanted) if demand.is_exact else [span]
            left -= taken[-1].size
            # Part of the new span stays available, and later records must not overtake it.
            if taken[-1].last < self.spans.end - 1:
                return 0
        return left

    def acknowledge(self, member_id: str, batches: Sequence[AcknowledgementBatch], now_ms: int) -> bool:
        """Apply a member's acknowledgements. Return True if the response must wait until the write `next_write` is stored.

        It returns False if there are only renewals inside the window, which are not stored. The batches must be in order,
        each with one type or one per offset. Raises KafkaError, with nothing changed, if any part is refused.
        """
        ranges = [offsets for batch in batches for offsets in self._ranges(batch)]
        # Validate everything first: the member must hold each record, and must not have acknowledged it already.
        before = -1
        for first, last, kind in ranges:
            if kind == AcknowledgeType.RENEW and not self.rules.may_renew:
                raise KafkaError(ErrorCode.INVALID_RECORD_STATE, "Renewing acquisition locks is not enabled for the group.")
            for span in self.spans.overlapping(first, last):
                if span.state is not ACQUIRED or span.member_id != member_id or span.outcome is not None or first <= before:
                    raise _not_held(max(first, span.first))
            if kind != AcknowledgeType.RENEW:
                before = last
        # The outcome stays pending, and the record acquired, until `end_write` confirms that it is stored.
        for first, last, kind in ranges:
            for span in self.spans.cut(first, last):
                if kind == AcknowledgeType.RENEW:
                    span.expires_ms = now_ms + self.rules.lock_ms
                else:
                    span.outcome = self._outcome(span, kind)
                    span.write, self.has_changes = self.next_write, True
        # Offsets before the window may be finished only in memory, as after a lock has expired on the last delivery. The next
        # leader would deliver them again, so the response waits for a write, which always carries the start offset.
        is_late = any(batch.first_offset < self.spans.start for batch in batches)
        self.has_changes |= is_late
        return is_late or any(kind != AcknowledgeType.RENEW for _, _, kind in ranges)

    def _ranges(self, batch: AcknowledgementBatch) -> Iterator[tuple[int, int, int]]:
        """Yield (first offset, last offset, type) for each run of one type. Offsets before the window are done, and skipped."""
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
        for kind, run_of_kind in groupby(types[first - batch.first_offset :]):
            count = len(list(run_of_kind))
            yield first, first + count - 1, kind
            first += count

    def _outcome(self, span: Span, kind: int) -> RecordState:
        """Return the state after an acknowledgement. A rejected record is archived, as is one released at the delivery limit."""
        if kind == AcknowledgeType.ACCEPT:
            return ACKNOWLEDGED
        may_return = kind == AcknowledgeType.RELEASE and span.delivery_count < self.rules.delivery_count_limit
        return AVAILABLE if may_return else ARCHIVED

    def release(self, member_id: str) -> None:
        """End all locks of a member that has left, as if they had expired."""
        for span in self.spans:
            if span.state is ACQUIRED and span.member_id == member_id:
                span.expires_ms = -1  # before every real deadline, so that `expire(-1)` ends only these locks
        self.expire(-1)

    def expire(self, now_ms: int) -> int:
        """Release the records whose locks have expired, and return how many. Those with a pending outcome wait for its write."""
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
        """Drop the offsets before the log's start from the window, since their records were deleted."""
        if log_start_offset > self.spans.start:
            self.spans.drop_before(log_start_offset)
            self.spans.tidy()
            self.has_changes = True

    def _change(self, span: Span, state: RecordState) -> None:
        """Change a span's state at once and include it in the next write. No client waits for this change to be stored."""
        span.state, span.write, self.has_changes = state, self.next_write, True

    def begin_write(self) -> ShareState:
        """Start a write and return its content: the spans changed since the last one, with their pending outcomes applied.

        The start offset and the count of finished records are those that will hold after the write. `end_write` must follow.
        """
        start, complete, batches = self.spans.start, 0, list[StoredBatch]()
        for span in self.spans:
            state, count = span.state if span.outcome is None else span.outcome, span.delivery_count
            # Finished spans at the front move the start offset; finished spans further on are counted.
            if state in FINISHED and span.first == start:
                start = span.last + 1
            elif state in FINISHED:
                complete += span.size
            if span.write != self.next_write:
                continue
            if state is ACQUIRED:
                # It was acquired again before its release was stored. Locks are not stored, so store the release.
                state, count = AVAILABLE, count - 1
            if batches and batches[-1][1:] == (span.first - 1, state, count):  # adjacent, with the same state and delivery count
                batches[-1] = batches[-1]._replace(last_offset=span.last)
            else:
                batches.append(StoredBatch(span.first, span.last, state, count))
        self.next_write, self.has_changes = self.next_write + 1, False
        return ShareState(self.state_epoch, self._leader_epoch, start, min(complete, COMPLETE_COUNT_MAX), batches)

    def end_write(self, *, is_stored: bool) -> None:
        """Finish the write. If it `is_stored`, the pending outcomes take effect.

        Otherwise they are dropped, so those records are their members' again, and the next write carries the other changes.
        """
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
