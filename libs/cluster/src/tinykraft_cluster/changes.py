"""Compares two snapshots of a Kafka cluster, and describes each difference as a value that a page or a terminal can show.

Offsets and lag change all the time, so they are not reported. An older epoch in the later snapshot comes from a broker that was
cut off, and is ignored. A group that is missing from one snapshot counts as created or deleted only if both snapshots have all
groups (`Cluster.groups_complete`).
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

from tinykraft_cluster.values import Cluster, Group, Member, Partition


@dataclass(frozen=True)
class BrokerStopped:
    """A broker no longer responds, or the controller has fenced it. `hangs` is True if its request timed out."""

    node_id: int
    hangs: bool = field(default=False, compare=False)


@dataclass(frozen=True)
class BrokerStarted:
    """A broker is alive for the first time, or again."""

    node_id: int


@dataclass(frozen=True)
class ControllerChanged:
    """Another node has become the active controller. `before` and `after` are node ids."""

    before: int
    after: int
    epoch_before: int
    epoch_after: int


@dataclass(frozen=True)
class PartitionCreated:
    topic: str
    partition: int


@dataclass(frozen=True)
class PartitionDeleted:
    """A partition is gone, because its topic was deleted."""

    topic: str
    partition: int


@dataclass(frozen=True)
class LeaderChanged:
    """A partition has another leader. `before` and `after` are broker ids, or None for no leader."""

    topic: str
    partition: int
    before: int | None
    after: int | None
    epoch_before: int
    epoch_after: int


@dataclass(frozen=True)
class IsrChanged:
    """The in-sync replicas of a partition have changed. `left` and `joined` are broker ids."""

    topic: str
    partition: int
    left: tuple[int, ...]
    joined: tuple[int, ...]


@dataclass(frozen=True)
class GroupStateChanged:
    """A group's state has changed, e.g. from Stable to PreparingRebalance. None means that the group does not exist."""

    group: str
    before: str | None
    after: str | None


@dataclass(frozen=True)
class MemberJoined:
    group: str
    member: Member


@dataclass(frozen=True)
class MemberLeft:
    group: str
    member: Member


PartitionChange = PartitionCreated | PartitionDeleted | LeaderChanged | IsrChanged
GroupChange = GroupStateChanged | MemberJoined | MemberLeft
Change = BrokerStopped | BrokerStarted | ControllerChanged | PartitionChange | GroupChange


def changes(before: Cluster, after: Cluster) -> list[Change]:
    """Return the changes from `before` to `after`: those of brokers first, then of the controller, partitions and groups."""
    return [*_brokers(before, after), *_controller(before, after), *_partitions(before, after), *_groups(before, after)]


def _brokers(before: Cluster, after: Cluster) -> Iterator[Change]:
    for node_id in sorted({*before.alive} ^ {*after.alive}):
        if node_id in after.alive:
            yield BrokerStarted(node_id)
        else:
            yield BrokerStopped(node_id, node_id in after.brokers and after.brokers[node_id].hangs)


def _controller(before: Cluster, after: Cluster) -> Iterator[Change]:
    old, new = before.quorum, after.quorum
    if old is not None and new is not None and old.leader != new.leader and new.epoch > old.epoch:
        yield ControllerChanged(old.leader, new.leader, old.epoch, new.epoch)


def _partitions(before: Cluster, after: Cluster) -> Iterator[PartitionChange]:
    if before.partitions is after.partitions:
        return
    for key in sorted(before.partitions.keys() | after.partitions.keys()):
        old, new = before.partitions.get(key), after.partitions.get(key)
        if old is None:
            yield PartitionCreated(*key)
        elif new is None:
            yield PartitionDeleted(*key)
        elif old is not new:
            yield from _partition(old, new)


def _partition(old: Partition, new: Partition) -> Iterator[PartitionChange]:
    if new.leader_epoch < old.leader_epoch:
        return
    if old.leader != new.leader:
        yield LeaderChanged(new.topic, new.index, old.leader, new.leader, old.leader_epoch, new.leader_epoch)
    left, joined = sorted({*old.isr} - {*new.isr}), sorted({*new.isr} - {*old.isr})
    if left or joined:
        yield IsrChanged(new.topic, new.index, tuple(left), tuple(joined))


def _groups(before: Cluster, after: Cluster) -> Iterator[GroupChange]:
    for old, new in ((before.groups, after.groups), (before.share_groups, after.share_groups)):
        if old is not new:
            names = old.keys() | new.keys() if before.groups_complete and after.groups_complete else old.keys() & new.keys()
            for name in sorted(names):
                yield from _group(name, old.get(name), new.get(name))


def _group(name: str, old: Group | None, new: Group | None) -> Iterator[GroupChange]:
    state_before, state_after = old.state if old else None, new.state if new else None
    if state_before != state_after:
        yield GroupStateChanged(name, state_before, state_after)
    earlier = {member.member_id: member for member in (old.members if old else ())}
    later = {member.member_id: member for member in (new.members if new else ())}
    yield from (MemberLeft(name, earlier[member_id]) for member_id in sorted(earlier.keys() - later.keys()))
    yield from (MemberJoined(name, later[member_id]) for member_id in sorted(later.keys() - earlier.keys()))
