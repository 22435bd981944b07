"""Books the time for which records wait at one committed offset: to the present owner, earlier ones, nobody, or rebalances."""

from typing import NamedTuple

from tinykraft_cluster.events import MEMORY_MS, Churn
from tinykraft_cluster.readings import GAP_MS, NO_OWNER, Reading


class Wait(NamedTuple):
    """The wait at one offset. A commit ends it, and restarts and rebalances do not.

    - `since_ms`: since when a commit is expected of the present owner, or None if none is.
    - `inherited_ms`: how long earlier owners were waited for, or None if the owner has not changed.
    - `unowned_ms`, `rebalance_ms`: how long the offset has waited between owners, and for rebalances.
    - `churn`: how members have come and gone meanwhile.
    """

    since_ms: int | None = None
    inherited_ms: int | None = None
    unowned_ms: int = 0
    rebalance_ms: int = 0
    churn: Churn | None = None

    def own_ms(self, at_ms: int) -> int:
        """Return how long the present owner has been waited for."""
        return 0 if self.since_ms is None else at_ms - self.since_ms

    def total_ms(self, at_ms: int) -> int:
        return self.own_ms(at_ms) + (self.inherited_ms or 0) + self.unowned_ms + self.rebalance_ms

    def postponed(self, elapsed_ms: int) -> "Wait":
        """Let time pass that does not count against the owner."""
        return self if self.since_ms is None else self._replace(since_ms=self.since_ms + elapsed_ms)

    def during_rebalance(self, elapsed_ms: int) -> "Wait":
        if self.since_ms is None:
            return self
        elapsed_ms = min(elapsed_ms, GAP_MS)
        return self.postponed(elapsed_ms)._replace(rebalance_ms=self.rebalance_ms + elapsed_ms)

    def handed_over(self, before: Reading, before_ms: int, at_ms: int) -> "Wait":
        """Give the next owner a wait of its own. The earlier waits add up, so that restarts hide no block."""
        was_unowned = before.owner == NO_OWNER
        # A first owner may start at the end of the log, and a consumer that was away so long may have been repaired.
        if self.awaits_first_owner(before) or (was_unowned and self.own_ms(before_ms) > MEMORY_MS):
            return Wait(inherited_ms=0)
        owned_ms = 0 if was_unowned else self.own_ms(before_ms)
        return self._replace(
            since_ms=None if self.since_ms is None else at_ms,
            inherited_ms=(self.inherited_ms or 0) + owned_ms,
            unowned_ms=self.unowned_ms + self.own_ms(at_ms) - owned_ms,
        )

    def expects_commit(self, before: Reading, reading: Reading) -> bool:
        if reading.committed is not None:
            return reading.unread > 0 or reading.is_past_end
        # A consumer may have started at the end of the log. Then only a new record makes it commit.
        is_due = self.since_ms is not None or reading.end > before.end or self.awaits_first_owner(reading)
        return reading.unread > 0 and is_due

    def awaits_first_owner(self, reading: Reading) -> bool:
        return reading.committed is None and reading.owner == NO_OWNER and self.inherited_ms is None


NO_WAIT = Wait()
