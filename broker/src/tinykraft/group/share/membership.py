"""Manages the share groups (KIP-932) of one shard, a partition of `__consumer_offsets`: assignment and admin requests.

A partition is initialized once the share coordinator stores the group's share state for it: its start offset and acknowledged
records. `States` asks for that. Only initialized partitions are assigned, and no member can join while an admin request changes
the group's share states. Members' requests are in `heartbeat`. Source: ``GroupMetadataManager``.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from uuid import UUID

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.clock.slices import Steps
from tinykraft.coordinator.ports import Done, KeyValue
from tinykraft.group.assignors import Assignment, Subscriber
from tinykraft.group.group import Surroundings
from tinykraft.group.modern.group import FIRST_EPOCH, NO_ASSIGNMENT
from tinykraft.group.modern.membership import ModernMembership
from tinykraft.group.shard import Shard, log
from tinykraft.group.share.assignor import assign_simply
from tinykraft.group.share.group import ShareGroup, ShareMember
from tinykraft.group.share.states import NO_START, Codes, OnOutcome, Partition, SharePersister, States
from tinykraft.metadata.image import TopicImage

# After these codes the next heartbeat retries the initialization. Others back off for group.share.initialize.retry.interval.ms.
PASSING = (ErrorCode.NONE, ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


class ShareMembership(ModernMembership[ShareGroup, ShareMember]):
    def __init__(self, shard: Shard, node: Surroundings, persister: Callable[[], SharePersister]) -> None:
        super().__init__(shard, node, ShareGroup)
        self._states = States(shard.journal, node.image, persister)
        # The callbacks that wait for an initialization in progress, by group id.
        self.initializing: dict[str, dict[Callable[[], None], None]] = {}
        self._backing_off: set[str] = set()
        self._locked_by_admin: set[str] = set()

    def on_loaded(self, group: ShareGroup) -> None:
        super().on_loaded(group)
        self._states.restore(group)

    def _first_epoch(self, group_id: str) -> int:
        return FIRST_EPOCH + self.shard.deleted_epochs.get(group_id, 0)

    def check_room(self, group: ShareGroup, member_id: str) -> None:
        """Raises KafkaError if a new member cannot join now."""
        most = self.node.config.value("group.share.max.size")
        if len(group.members) >= most and member_id not in group.members:
            why = f"The share group has reached its maximum capacity of {most} members."
            raise KafkaError(ErrorCode.GROUP_MAX_SIZE_REACHED, why)
        if group.group_id in self._locked_by_admin:
            raise _busy()

    def follow_topics(self, group: ShareGroup) -> None:
        """Initialize the subscribed partitions, and raise the group epoch if initialized ones are unassigned."""
        self.refresh(group)
        now = (self.node.image().offset, group.epoch)
        if group.complete_at == now:  # Nothing has changed since all partitions were last found assigned.
            return
        topics, initialized = self._topics(group.subscribed_topics), group.partitions.initialized
        lacking = [
            (topic.topic_id, index)
            for topic in topics
            for index in sorted(topic.partitions.keys() - initialized.get(topic.topic_id, frozenset()))
        ]
        if group.assignment_epoch >= group.epoch:
            if any(_is_partly_unassigned(group, topic) for topic in topics):
                self.refresh(group, new_epoch=True)
            elif not lacking:
                group.complete_at = now
        if lacking and group.group_id not in self.initializing and group.group_id not in self._backing_off:
            self.initializing[group.group_id] = {}
            self._states.initialize(group, dict.fromkeys(lacking, NO_START), partial(self._initialized, group.group_id))

    def _initialized(self, group_id: str, code: ErrorCode, codes: Codes) -> None:
        for failure in sorted(set(codes.values()) - {ErrorCode.NONE}):
            log.warning("failed to initialize partitions of share group %r, will retry: %s", group_id, failure.name)
        if not all(result in PASSING for result in codes.values()):
            self._backing_off.add(group_id)
            backoff_ms = self.node.config.value("group.share.initialize.retry.interval.ms")
            self.shard.journal.after(backoff_ms, partial(self._backing_off.discard, group_id))
        for waiter in self.initializing.pop(group_id):
            waiter()

    def advance(self, group: ShareGroup, member: ShareMember) -> ShareMember:
        """Give the member its target assignment, which is recomputed if that is due, and return the updated member."""
        self.update_target(group, lambda: partial(_assign, group))
        epoch = max(group.assignment_epoch, FIRST_EPOCH)
        target = group.targets.get(member.member_id, NO_ASSIGNMENT)
        if group.assignment_epoch < group.epoch:
            # The target may be from before the member's subscription changed.
            wanted = {topic.topic_id for topic in self._topics(member.subscribed_topic_names)}
            target = {topic_id: partitions for topic_id, partitions in target.items() if topic_id in wanted}
        if member.epoch != epoch:
            self.write([group.current_record(replace(member, epoch=epoch, previous_epoch=member.epoch, assigned=target))])
        elif target != member.assigned:
            self.write([group.current_record(replace(member, assigned=target))])
        return group.members[member.member_id]

    def _topics(self, names: frozenset[str]) -> list[TopicImage]:
        topics = self.node.image().topics
        return [topics[name] for name in sorted(names) if name in topics]

    # Admin requests. Each method raises KafkaError, or calls `done` once.

    def alter_offsets(
        self, group_id: str, start_offsets: Mapping[Partition, int], done: OnOutcome, *, create: bool = False
    ) -> None:
        """Set the start offsets of an empty group. A missing one is created if there are offsets, or with `create`."""
        exists = group_id in self.shard.groups
        if not (exists or start_offsets or create):
            done(ErrorCode.NONE, {})
            return
        group = self.find(group_id) if exists else self.create(group_id)
        self._check_idle(group)
        # The new share states get the raised group epoch, which fences partition leaders that still have the old states.
        self.refresh(group, new_epoch=exists and bool(start_offsets))
        self._states.initialize(group, start_offsets, self._exclusively(group, done))

    def delete_offsets(self, group: ShareGroup, topic_ids: frozenset[UUID], done: OnOutcome) -> None:
        self._check_idle(group)
        self._states.delete(group, topic_ids, self._exclusively(group, done))

    def delete(self, group: ShareGroup, tombstones: Sequence[KeyValue], done: Done) -> None:
        """Delete the group's share states, and then the group. All errors are reported through `done`."""

        def removed(code: ErrorCode, codes: Codes) -> None:
            if failure := next((result for result in (code, *codes.values()) if result is not ErrorCode.NONE), None):
                done(failure)
            else:
                self.shard.journal.write(tombstones, done)

        try:
            self.delete_offsets(group, group.partitions.topics, removed)
        except KafkaError as error:
            done(error.code)

    def _check_idle(self, group: ShareGroup) -> None:
        if not group.is_empty:
            raise KafkaError(ErrorCode.NON_EMPTY_GROUP, "The group is not empty.")
        if group.group_id in self._locked_by_admin or group.group_id in self.initializing:
            raise _busy()

    def _exclusively(self, group: ShareGroup, done: OnOutcome) -> OnOutcome:
        """Lock the group for an admin request, and return a callback that unlocks it and calls `done`."""

        def ended(code: ErrorCode, codes: Codes) -> None:
            self._locked_by_admin.remove(group.group_id)
            done(code, codes)

        self._locked_by_admin.add(group.group_id)
        return ended


def _busy() -> KafkaError:
    """Return an error after which clients retry with the same coordinator."""
    return KafkaError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, "The state of the share group is being changed; try again.")


def _is_partly_unassigned(group: ShareGroup, topic: TopicImage) -> bool:
    """Return whether the topic has an initialized partition that is in no member's target assignment."""
    assigned = set[int]().union(*(target.get(topic.topic_id, ()) for target in group.targets.values()))
    return len(assigned) < min(group.assignable(topic.topic_id), len(topic.partitions))


def _assign(group: ShareGroup, members: Mapping[str, Subscriber], counts: Mapping[UUID, int]) -> Steps[dict[str, Assignment]]:
    return assign_simply(members, {topic_id: min(count, group.assignable(topic_id)) for topic_id, count in counts.items()})
