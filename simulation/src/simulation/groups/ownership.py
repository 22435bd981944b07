"""Checks that no partition of a simulated consumer group has two owners, judging by the responses that its members received.

A member owns a partition from the response that assigns it until it gives it up (`let_go`), before telling the coordinator. A
member that is stalled or cut off may keep reading after the coordinator has removed it. So the exact invariants are:
- no two members own a partition while both have a *lease*. A lease ends a session timeout after the member sent its last
  successful heartbeat, or a rebalance timeout after the last one that revoked nothing, if that is earlier
- a member whose partition has gone to another is *superseded*: none of its heartbeats and commits succeeds until it has let go
"""

from dataclasses import dataclass, field

from simulation.disk_view import PartitionKey
from simulation.oracle import InvariantBroken, Oracle


@dataclass(eq=False)
class Belief:
    """The partitions that one member believes it owns. `heard_ms` is when the coordinator last confirmed them."""

    name: str
    owned: set[PartitionKey] = field(default_factory=set)
    lease_ms: int = 0  # when the member's lease ends
    heard_ms: int = 0
    # Describes which partition has gone to another member without this one knowing, if any.
    superseded: str | None = None

    def let_go(self) -> None:
        self.owned, self.superseded = set(), None


class Ownership:
    """Checks that no partition of a consumer group has two owners."""

    def __init__(self, oracle: Oracle) -> None:
        self._oracle = oracle
        self.beliefs: list[Belief] = []
        self._last_owners: dict[PartitionKey, Belief] = {}
        self.hand_overs = self.supersessions = 0  # statistics: changes of a partition's owner, and superseded members

    def confirmed(self, belief: Belief, *, sent_ms: int, now_ms: int, lease_ms: int) -> None:
        """Record that the coordinator accepted a member's request of `sent_ms`, and check its partitions against all others."""
        belief.lease_ms, belief.heard_ms = lease_ms, now_ms
        for other in self.beliefs:
            if other is belief or not (both := belief.owned & other.owned):
                continue
            where = self._oracle.where(*min(both))
            if now_ms < min(lease_ms, other.lease_ms):
                raise InvariantBroken(f"{where} has two owners: {other.name} and {belief.name}")
            if other.heard_ms < sent_ms and other.superseded is None:  # this confirmation is certainly newer than the other's
                other.superseded = f"{where} has gone to {belief.name}"
                self.supersessions += 1
        for key in belief.owned:
            self.hand_overs += self._last_owners.get(key, belief) is not belief
            self._last_owners[key] = belief
