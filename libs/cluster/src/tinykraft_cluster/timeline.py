"""Estimates when a record was written, by linear interpolation between the moments at which its log had a known end."""

from bisect import bisect_right, insort
from operator import attrgetter
from typing import NamedTuple

POINTS_MAX = 64
_OFFSET = attrgetter("offset")


class Point(NamedTuple):
    """The log ended at `offset` at the Unix time `at_ms`."""

    offset: int
    at_ms: int


class Estimate(NamedTuple):
    """The likely time of a record, and the length of the interval in which it was certainly written."""

    at_ms: int
    span_ms: int


class Timeline:
    """The growth of one partition's log, as at most POINTS_MAX points. The older they are, the further apart."""

    def __init__(self) -> None:
        self.points: list[Point] = []  # Sorted by offset.

    def add_end(self, end: Point) -> None:
        """Add the log's present end. If it has shrunk, the log was truncated or created again, and the timeline starts anew."""
        if self.points and end.offset < self.points[-1].offset:
            self.points.clear()
        if [point.offset for point in self.points[-2:]] == [end.offset, end.offset]:
            self.points.pop()  # An idle period needs only its first and its last moment.
        self.points.append(end)
        self._thin_out()

    def add_record(self, record: Point) -> None:
        """Add the timestamp of a fetched record."""
        if self.points and record.offset < self.points[-1].offset:
            insort(self.points, record, key=_OFFSET)
            self._thin_out()

    def forget_before(self, offset: int) -> None:
        """Drop the points that no estimate from `offset` on needs."""
        del self.points[: max(0, bisect_right(self.points, offset, key=_OFFSET) - 2)]

    def estimate(self, offset: int) -> Estimate | None:
        """Return the time of the record at `offset`, or None if the timeline does not reach that far."""
        index = bisect_right(self.points, offset, key=_OFFSET)
        if not 0 < index < len(self.points):
            return None
        before, after = self.points[index - 1], self.points[index]
        share = (offset + 0.5 - before.offset) / (after.offset - before.offset)
        span_ms = after.at_ms - before.at_ms
        return Estimate(before.at_ms + int(share * span_ms), abs(span_ms))

    def _thin_out(self) -> None:
        """Beyond POINTS_MAX, drop the point that leaves the smallest gap in relation to its age."""

        def relative_gap(index: int) -> float:
            before, after = self.points[index - 1], self.points[index + 1]
            return abs(after.at_ms - before.at_ms) / max(1, self.points[-1].at_ms - after.at_ms)

        if len(self.points) > POINTS_MAX:
            del self.points[min(range(1, len(self.points) - 1), key=relative_gap)]
