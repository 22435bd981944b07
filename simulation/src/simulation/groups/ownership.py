"""Who owns the partitions of a consumer group, by what its members were told. What must hold: no partition has two owners.

A member owns a partition from the response that assigns it until it lets go, which it does before it says so. A member that has
stalled or is cut off goes on believing that, and may go on reading, after the coordinator has removed it. So exactly this holds:

- no two members own a partition while both have a *lease*. A lease ends a session time-out after the member sent its last
  successful heartbeat, or a rebalance time-out after the last one that asked it to give up nothing, if that is earlier
- a member whose partition has gone to another is *superseded*: none of its heartbeats and commits succeeds until it has let go
"""

from dataclasses import dataclass, field

from simulation.disk_view import Key
from simulation.oracle import Oracle, broken


@dataclass(eq=False)
class Belief:
    """What one member takes for its own. `heard_ms`: when that was last confirmed."""

    name: str
    owned: set[Key] = field(default_factory=set)
    lease_ms: int = 0
    heard_ms: int = 0
    # What has happened to it behind its back.
    superseded: str | None = None

    def let_go(self) -> None:
        self.owned, self.superseded = set(), None


class Ownership:
    """Checks that no partition of a consumer group has two owners."""

    def __init__(self, ledger: Oracle) -> None:
        self._oracle = ledger
        self.beliefs: list[Belief] = []
        self._last_owners: dict[Key, Belief] = {}
        self.hand_overs = self.supersessions = 0

    def confirmed(self, belief: Belief, *, sent_ms: int, now_ms: int, lease_ms: int) -> None:
        """The coordinator has accepted a member's request of `sent_ms`, and the member has taken what was assigned to it."""
        belief.lease_ms, belief.heard_ms = lease_ms, now_ms
        for other in self.beliefs:
            if other is belief or not (both := belief.owned & other.owned):
                continue
            where = self._oracle.where(*min(both))
            if now_ms < min(lease_ms, other.lease_ms):
                raise broken(f"{where} has two owners: {other.name} and {belief.name}")
            if other.heard_ms < sent_ms and other.superseded is None:
                other.superseded = f"{where} has gone to {belief.name}"
                self.supersessions += 1
        for key in belief.owned:
            self.hand_overs += self._last_owners.get(key, belief) is not belief
            self._last_owners[key] = belief
