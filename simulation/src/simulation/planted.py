"""Deliberate bugs that are monkeypatched into the broker, to show that the simulation detects them.

No broker setting enables them. The simulation's demo page for the browser offers these three; the tests define further ones.
"""

from collections.abc import Callable
from typing import Any, Protocol

from tinykraft.controller.elections import PartitionChange
from tinykraft.replication.manager import ReplicaManager
from tinykraft.replication.partition import Partition
from tinykraft_wire.protocol.errors import ErrorCode


class Patch(Protocol):
    """An object that can replace an attribute, such as pytest's `monkeypatch`."""

    def setattr(self, target: Any, name: str, value: object, /) -> None: ...


class Planted:
    """A `Patch` that is never undone, for a process that ends with the run."""

    def setattr(self, target: Any, name: str, value: object, /) -> None:
        setattr(target, name, value)


def acknowledged_at_the_log_end_offset(patch: Patch) -> None:
    """With acks=all, the leader responds as soon as it has a record itself."""

    def hasty(self: ReplicaManager, partition: Partition, info: Any, timeout_ms: int, respond: Any) -> None:
        respond(ErrorCode.NONE)

    patch.setattr(ReplicaManager, "when_committed", hasty)


def followers_cut_to_their_high_watermark(patch: Patch) -> None:
    """On a leader change, followers truncate to their high watermark, as Kafka did before KIP-101."""
    follow = Partition.follow

    def old(self: Partition, image: Any) -> None:
        changed = self.leader_epoch != image.leader_epoch
        follow(self, image)
        if changed:
            self.truncate_to(self.high_watermark)

    patch.setattr(Partition, "follow", old)


def elections_take_whoever_is_alive(patch: Patch) -> None:
    """The controller elects the first live replica, whether it is in the ISR or not."""

    def first_alive(self: PartitionChange) -> tuple[int, bool]:  # returns the new leader, and whether the election is unclean
        for replica in (self._before.leader, *self._before.replicas):
            if self._acceptable(replica):
                return replica, replica not in self._isr
        return -1, False  # no leader

    patch.setattr(PartitionChange, "_elect", first_alive)


BUGS: dict[str, Callable[[Patch], None]] = {  # by function name, with hyphens
    bug.__name__.replace("_", "-"): bug
    for bug in (acknowledged_at_the_log_end_offset, followers_cut_to_their_high_watermark, elections_take_whoever_is_alive)
}
