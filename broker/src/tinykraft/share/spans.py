"""Holds the offsets that a share partition has in flight, as ranges that are split when their records' states diverge.

A share partition is one topic partition as one share group consumes it. Its offsets "in flight" run from the first unfinished
record to the last one handed out. The spans are sorted, and cover every offset from `start` up to `end` exactly once. The rules
for changing a span are in `partition`. Source: ``InFlightBatch``, ``InFlightState``.
"""

from bisect import bisect_right
from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import IntEnum
from operator import attrgetter


class RecordState(IntEnum):
    """The delivery state of a record, numbered as it is stored. ACQUIRED is never stored."""

    AVAILABLE = 0
    ACQUIRED = 1  # locked by one member of the group
    ACKNOWLEDGED = 2
    ARCHIVED = 4  # given up: rejected, delivered too often, or without a record


AVAILABLE, ACQUIRED, ACKNOWLEDGED, ARCHIVED = RecordState
FINISHED = (ACKNOWLEDGED, ARCHIVED)
_FIRST = attrgetter("first")


@dataclass(slots=True)
class Span:
    """An inclusive range of offsets whose records have the same state."""

    first: int
    last: int
    state: RecordState
    delivery_count: int = 0
    # The offsets that came into flight together with these.
    batch: range = range(0)
    # While ACQUIRED: who holds it, and when the lock ends.
    member_id: str = ""
    expires_ms: int = 0
    # The pending state from the member's acknowledgement. It replaces `state` once the share coordinator has stored it.
    outcome: RecordState | None = None
    write: int = 0  # the sequence number of the write to the share coordinator that stores this span's last change

    @property
    def size(self) -> int:
        return self.last - self.first + 1


class Spans:
    def __init__(self, start: int) -> None:
        # The first offset that is not finished, and the first that has never been in flight.
        self.start = self.end = start
        self._spans: list[Span] = []

    def __iter__(self) -> Iterator[Span]:
        return iter(self._spans)

    def append(self, last: int, state: RecordState, delivery_count: int = 0) -> Span:
        """Take the offsets from `end` to `last` into flight."""
        span = Span(self.end, last, state, delivery_count, range(self.end, last + 1))
        self._spans.append(span)
        self.end = last + 1
        return span

    def overlapping(self, first: int, last: int) -> list[Span]:
        if first > last or first >= self.end:
            return []
        return self._spans[max(self._index(first), 0) : self._index(last) + 1]

    def cut(self, first: int, last: int) -> list[Span]:
        """Split the spans at both ends of this inclusive range, and return the spans inside it."""
        self._split(first)
        self._split(last + 1)
        return self.overlapping(first, last)

    def drop_before(self, offset: int) -> None:
        """Move the start to `offset`, whatever the state of the offsets before it."""
        self._split(offset)
        del self._spans[: self._index(offset - 1) + 1]
        self.start, self.end = offset, max(offset, self.end)

    def tidy(self) -> None:
        """Move the start past finished spans, and merge equal finished neighbours."""
        kept: list[Span] = []
        for span in self._spans:
            if span.state not in FINISHED:
                kept.append(span)
            elif not kept:
                self.start = span.last + 1
            elif (before := kept[-1]).state is span.state and before.delivery_count == span.delivery_count:
                before.last, before.write = span.last, max(before.write, span.write)
            else:
                kept.append(span)
        self._spans = kept

    def _index(self, offset: int) -> int:
        """Return the index of the last span that begins at or before `offset`, or -1."""
        return bisect_right(self._spans, offset, key=_FIRST) - 1

    def _split(self, offset: int) -> None:
        """Split a span so that one begins at `offset`, if that is in flight."""
        if self.start < offset < self.end:
            index = self._index(offset)
            span = self._spans[index]
            if span.first != offset:
                self._spans.insert(index + 1, replace(span, first=offset))
                span.last = offset - 1
