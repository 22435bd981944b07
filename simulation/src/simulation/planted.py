"""Bugs to plant in the broker: the tests see whether they are found, and readers what they do.

The product has no switch for them. Most bugs are planted by the tests alone; here are those that are told of as stories.
"""

from collections.abc import Callable
from typing import Any, Protocol

from tinykraft.controller.elections import PartitionChange
from tinykraft.replication.manager import ReplicaManager
from tinykraft.replication.partition import Partition
from tinykraft_wire.protocol.errors import ErrorCode


class Patch(Protocol):
    """Whatever can replace an attribute; pytest's `monkeypatch` also puts it back."""

    def setattr(self, target: Any, name: str, value: object, /) -> None: ...


class Planted:
    """A patch that stays: for a process that ends with the run."""

    def setattr(self, target: Any, name: str, value: object, /) -> None:
        setattr(target, name, value)


def acknowledged_at_the_log_end_offset(patch: Patch) -> None:
    """With acks=all, the leader responds as soon as it has a record itself."""

    def hasty(self: ReplicaManager, partition: Partition, info: Any, timeout_ms: int, respond: Any) -> None:
        respond(ErrorCode.NONE)

    patch.setattr(ReplicaManager, "when_committed", hasty)


def followers_cut_to_their_high_watermark(patch: Patch) -> None:
    """As Kafka did before KIP-101."""
    follow = Partition.follow

    def old(self: Partition, image: Any) -> None:
        changed = self.leader_epoch != image.leader_epoch
        follow(self, image)
        if changed:
            self.truncate_to(self.high_watermark)

    patch.setattr(Partition, "follow", old)


def elections_take_whoever_is_alive(patch: Patch) -> None:
    """In the order of the replicas, in the ISR or not."""

    def first_alive(self: PartitionChange) -> tuple[int, bool]:
        for replica in (self._before.leader, *self._before.replicas):
            if self._acceptable(replica):
                return replica, replica not in self._isr
        return -1, False

    patch.setattr(PartitionChange, "_elect", first_alive)


BUGS: dict[str, Callable[[Patch], None]] = {
    bug.__name__.replace("_", "-"): bug
    for bug in (acknowledged_at_the_log_end_offset, followers_cut_to_their_high_watermark, elections_take_whoever_is_alive)
}
