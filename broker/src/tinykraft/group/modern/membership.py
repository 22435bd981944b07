"""Implements the heartbeat steps that consumer groups and share groups have in common. Source: ``GroupMetadataManager``.

Each step writes one batch through the `journal` of the `Shard` (the groups of one partition of `__consumer_offsets`), which
applies it to memory at once. Any later heartbeat can continue from there. A rejected step raises KafkaError. Subclasses add how a
member reaches its target assignment. `node.image()` is the newest cluster metadata.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, Generic, TypeVar

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.coordinator.ports import Done, KeyValue
from tinykraft.group.assignors import Assignor
from tinykraft.group.group import Surroundings, not_found
from tinykraft.group.modern.group import FIRST_EPOCH, ModernGroup, ModernMember
from tinykraft.group.modern.metadata_hash import MetadataHashes
from tinykraft.group.modern.target import assign
from tinykraft.group.modern.timers import MemberTimers
from tinykraft.group.shard import Shard, log
from tinykraft.metadata.group_configs import GroupConfigs

# An assignor is a generator. A heartbeat runs this many of its steps; the rest run in the background (`node.slices`).
STEPS_AT_ONCE = 8
REMOVAL_RETRY_MS = 500  # The delay before a member's removal is retried, if it could not be written.
M = TypeVar("M", bound=ModernMember)
G = TypeVar("G", bound=ModernGroup[Any])


class ModernMembership(Generic[G, M]):
    def __init__(self, shard: Shard, node: Surroundings, group_class: type[G]) -> None:
        self.shard = shard
        self.node = node
        self._class = group_class
        self._configs = GroupConfigs(node.config)
        self._hashes = MetadataHashes()
        self._timers: list[MemberTimers] = []
        self.sessions = self.deadlines("its session expired")

    def setting(self, group: G, name: str) -> Any:
        """One of the group's settings, named without its type: `session.timeout.ms`."""
        return self._configs.of(self.node.image(), group.group_id).value(f"{group.type}.{name}")

    def write(self, records: Sequence[KeyValue]) -> None:
        _check_written(self.shard.journal.write(records))

    def find(self, group_id: str) -> G:
        group: object = self.shard.groups.get(group_id)
        if not isinstance(group, self._class):
            raise not_found(group_id, None if group is None else self._class.type)
        return group

    def create(self, group_id: str, before: Sequence[KeyValue] = ()) -> G:
        """Create an empty group. `before` has the tombstones of a group that had the same id."""
        self.write([*before, self._class(group_id).epoch_record(self._first_epoch(group_id), 0)])
        return self.find(group_id)

    def _first_epoch(self, group_id: str) -> int:
        return FIRST_EPOCH

    def delete(self, group: G, tombstones: Sequence[KeyValue], done: Done) -> None:
        """Delete an empty group. The `tombstones` are its own and those of its offsets."""
        self.shard.journal.write(tombstones, done)

    def on_loaded(self, group: G) -> None:
        for member in group.members.values():
            self.heard(group, member)

    def metadata_hash(self, topics: frozenset[str]) -> int:
        return self._hashes.of(topics, self.node.image())

    def update_member(self, group: G, member: M, *, new_epoch: bool) -> None:
        """Write the metadata of a new or known member. `new_epoch` also raises the group epoch, which causes a new assignment."""
        known = group.members.get(member.member_id)
        self._change(group, [group.member_record(member)], [] if known is None else [known], [member], new_epoch=new_epoch)
        self.heard(group, member)

    def remove_members(self, group: G, members: Sequence[M], why: str) -> None:
        """Remove members, which frees their partitions at once."""
        records = [record for member in members for record in group.member_tombstones(member.member_id)]
        self._change(group, records, members, [], new_epoch=True)
        for member in members:
            self.cancel_timers(group.group_id, member.member_id)
            log.info("removed member %r of group %r: %s", member.member_id, group.group_id, why)

    def refresh(self, group: G, *, new_epoch: bool = False) -> None:
        """Raise the group epoch if a subscribed topic was created, deleted or extended, or if `new_epoch` is set."""
        if new_epoch or group.refreshed_at != self._hashes.changed_at(self.node.image()):
            self._change(group, [], [], [], new_epoch=new_epoch)

    def _change(self, group: G, records: list[KeyValue], leaving: Sequence[M], joining: Sequence[M], *, new_epoch: bool) -> None:
        """Write a change and the new group epoch in one batch, so that a failover cannot separate them."""
        subscriptions = group.subscriptions_after(leaving, joining)
        records += group.needless_records(subscriptions)
        metadata_hash = self.metadata_hash(group.existing_topics(subscriptions, self.node.image()))
        new_epoch |= metadata_hash != group.metadata_hash
        if new_epoch:
            records.append(group.epoch_record(group.epoch + 1, metadata_hash))
        self.write(records)
        group.refreshed_at = self._hashes.changed_at(self.node.image())
        self.node.rebalances[group.type] += new_epoch

    def update_target(self, group: G, assignor: Callable[[], Assignor]) -> None:
        """Recompute the target assignment if the group epoch is ahead, at most once per `assignment.interval.ms` (KIP-1263)."""
        if group.assignment_epoch >= group.epoch or group.is_assigning:
            return
        # A time in the future comes from another coordinator's clock, and is ignored.
        if 0 <= self.node.clock.wall_ms() - group.assigned_at_ms < self.setting(group, "assignment.interval.ms"):
            return
        outcome: list[ErrorCode] = []  # Gets the result of the write when `work` ends.

        def work() -> Iterator[None]:
            group.is_assigning = True
            try:
                outcome.append((yield from assign(self.shard, group, assignor(), self.node.image(), self.node.clock)))
            finally:
                group.is_assigning = False
            if outcome[0] is ErrorCode.UNKNOWN_SERVER_ERROR:  # The journal reports an oversized batch with this code.
                log.warning("the assignment of group %r exceeds max.message.bytes of %s", group.group_id, self.shard.journal)

        steps = work()
        for _ in range(STEPS_AT_ONCE):
            if next(steps, steps) is not None:  # A step yields None, so anything else means that the generator has ended.
                _check_written(outcome[0])
                return
        self.node.slices.add(steps)

    def heard(self, group: G, member: M) -> None:
        """Restart a member's session timer. Heartbeats do this before they write, so a failed write expires nobody."""
        self.sessions.set(group.group_id, member.member_id, self.setting(group, "session.timeout.ms"))

    def deadlines(self, why: str) -> MemberTimers:
        """Create a set of per-member timers. A member whose timer fires is removed, and `why` is logged."""

        def missed(group_id: str, member_id: str) -> None:
            group: object = self.shard.groups.get(group_id)
            if isinstance(group, self._class) and member_id in group.members:
                try:
                    self.remove_members(group, [group.members[member_id]], why)
                except KafkaError:
                    timers.set(group_id, member_id, REMOVAL_RETRY_MS)

        timers = MemberTimers(self.shard.journal, self.node.clock, missed)
        self._timers.append(timers)
        return timers

    def cancel_timers(self, group_id: str, member_id: str) -> None:
        for timers in self._timers:
            timers.cancel(group_id, member_id)


def _check_written(code: ErrorCode) -> None:
    if code is ErrorCode.UNKNOWN_SERVER_ERROR:
        raise KafkaError(code, "The records of the group exceed max.message.bytes of __consumer_offsets.")
    if code is not ErrorCode.NONE:
        raise KafkaError(code)
