"""Remembers when and how a group has committed in one partition. `rhythm` concludes from that when the next commit is due."""

from typing import NamedTuple

from tinykraft_cluster.readings import NO_OWNER, Reading

WAITS_KEPT = 8


class Commits(NamedTuple):
    """A partition's commits so far.

    - `waits_ms`: how long records had waited before each of the latest.
    - `last_at_ms`: the time of the last one, or None if that was out of turn or its time is unknown.
    - `shortest_gap_ms`: the shortest time between two.
    - `unowned`: their number since the partition last had an owner.
    - `interrupted`: the number of those in a row before each of which the members have changed.
    - `moved_at_ms`: when the offset was last seen to advance, in turn or not.
    """

    waits_ms: tuple[int, ...] = ()
    last_at_ms: int | None = None
    shortest_gap_ms: int | None = None
    unowned: int = 0
    interrupted: int = 0
    moved_at_ms: int | None = None

    def with_commit(self, at_ms: int, before: Reading, reading: Reading, *, waited_ms: int, had_churn: bool) -> "Commits":
        """Add the commit between two readings, for which records have waited `waited_ms`."""
        # A consumer commits out of turn when it gives up a partition, and the next one begins a schedule of its own.
        if before.owner != reading.owner or reading.is_rebalancing:
            return self._replace(last_at_ms=None, unowned=0, interrupted=self.interrupted + 1, moved_at_ms=at_ms)
        shortest_gap_ms = self.shortest_gap_ms
        if self.last_at_ms is not None:
            gap_ms = at_ms - self.last_at_ms
            shortest_gap_ms = min(gap_ms, shortest_gap_ms or gap_ms)
        return Commits(
            # A wait for a transaction says nothing about the consumer's rhythm.
            waits_ms=self.waits_ms if before.is_held else (*self.waits_ms, waited_ms)[-WAITS_KEPT:],
            last_at_ms=at_ms,
            shortest_gap_ms=shortest_gap_ms,
            unowned=self.unowned + 1 if reading.owner == NO_OWNER else 0,
            interrupted=self.interrupted + 1 if had_churn else 0,
            moved_at_ms=at_ms,
        )

    def with_rhythm_of(self, earlier: "Commits") -> "Commits":
        """Leave the commits since `earlier` out of the rhythm."""
        return self._replace(waits_ms=earlier.waits_ms, shortest_gap_ms=earlier.shortest_gap_ms, last_at_ms=None)
