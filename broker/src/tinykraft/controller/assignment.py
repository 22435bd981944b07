"""Defines `Assignment`: the replicas of one partition, and the rules by which a reassignment starts and ends (KIP-455).

During a reassignment a partition has its old and its new replicas. The new ones fetch from the leader like any follower, and the
old ones are dropped once the new ones are in the ISR. This corresponds to Kafka's ``PartitionReassignmentReplicas``.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from tinykraft.metadata.image import PartitionImage


@dataclass(frozen=True, slots=True)
class Assignment:
    """All replicas of a partition, and those among them that a reassignment is adding and removing."""

    replicas: tuple[int, ...]
    adding: tuple[int, ...] = ()
    removing: tuple[int, ...] = ()

    @classmethod
    def of(cls, partition: PartitionImage) -> "Assignment":
        return cls(partition.replicas, partition.adding, partition.removing)

    @property
    def is_reassigning(self) -> bool:
        return bool(self.adding or self.removing)

    @property
    def target(self) -> tuple[int, ...]:
        """The replicas that remain when the reassignment completes."""
        return tuple(replica for replica in self.replicas if replica not in self.removing)

    @property
    def original(self) -> tuple[int, ...]:
        """The replicas that remain when the reassignment is cancelled."""
        return tuple(replica for replica in self.replicas if replica not in self.adding)

    def towards(self, target: Sequence[int]) -> "Assignment":
        """Return the assignment during a move to `target`. As in Kafka, the target is compared with all current replicas."""
        removing = sorted(set(self.replicas) - set(target))
        # If the target adds no new broker, as in a retried request, keep waiting for the replicas that are already being added.
        adding = sorted(set(target) - set(self.replicas) or set(target) & set(self.adding))
        return Assignment((*target, *removing), tuple(adding), tuple(removing))

    def can_complete(self, isr: Sequence[int]) -> bool:
        """Return whether a reassignment is in progress, and its old replicas can be dropped from a partition with this ISR."""
        if not self.is_reassigning:
            return False
        remaining = set(isr) - set(self.removing)
        # If fewer replicas come than go, completing before the whole target is in sync could shrink the ISR needlessly
        # (KAFKA-15665). Otherwise only the new ones count, so that a dead broker that stays does not block a move (KAFKA-19975).
        awaited = self.target if len(self.adding) < len(self.removing) else self.adding
        return bool(remaining) and remaining.issuperset(awaited)
