"""Holds the state of a share group (KIP-932): its members, and the partitions that have a share state. Source: ``ShareGroup``.

A share group has no committed offsets, and never expires. Instead, the share coordinator (`tinykraft.share`) stores a share state
for each partition: which records are acknowledged. The base class holds epochs and target assignments, and applies the group's
records from `__consumer_offsets`; `_replay_own` gets the remaining record types.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any, NamedTuple
from uuid import UUID

from tinykraft_wire.protocol.messages import share_group_records as stored
from tinykraft_wire.protocol.messages.group_records import OffsetCommitValue
from tinykraft_wire.protocol.messages.offset_commit import OffsetCommitRequest

from tinykraft.coordinator.ports import KeyValue
from tinykraft.group.assignors import Assignment
from tinykraft.group.group import GroupType, not_found
from tinykraft.group.modern.group import LEAVE_EPOCH, ModernGroup, ModernMember, Schema, Schemas

PARTITIONS = Schema(stored.ShareGroupStatePartitionMetadataKey, stored.ShareGroupStatePartitionMetadataValue)


class ShareGroupState(StrEnum):
    """The states of a share group, with the names that Kafka's tools print."""

    EMPTY = "Empty"
    STABLE = "Stable"


@dataclass(frozen=True, slots=True)
class ShareMember(ModernMember):
    """A member of a share group. Its `assigned` partitions may be assigned to others too."""

    assigned: Assignment = field(default_factory=dict)


class StatePartitions(NamedTuple):
    """The partitions that have a share state. A topic is recorded here before its states change, so that none is orphaned."""

    initializing: Assignment  # The partitions that a topic had when the group first used it, until they have a state.
    initialized: Assignment  # Only these are assigned to members.
    deleting: frozenset[UUID]  # Topic ids.

    @property
    def topics(self) -> frozenset[UUID]:
        return self.deleting.union(self.initializing, self.initialized)

    def is_added(self, topic_id: UUID, index: int) -> bool:
        """Return whether a partition has no state yet, and was added to its topic after the group first used that topic."""
        listed = [topics[topic_id] for topics in (self.initializing, self.initialized) if topic_id in topics]
        return bool(listed) and not any(index in indexes for indexes in listed)


class ShareGroup(ModernGroup[ShareMember]):
    type = GroupType.SHARE
    SCHEMAS = Schemas(
        group=Schema(stored.ShareGroupMetadataKey, stored.ShareGroupMetadataValue),
        member=Schema(stored.ShareGroupMemberMetadataKey, stored.ShareGroupMemberMetadataValue),
        target_epoch=Schema(stored.ShareGroupTargetAssignmentMetadataKey, stored.ShareGroupTargetAssignmentMetadataValue),
        target=Schema(stored.ShareGroupTargetAssignmentMemberKey, stored.ShareGroupTargetAssignmentMemberValue),
        current=Schema(stored.ShareGroupCurrentMemberAssignmentKey, stored.ShareGroupCurrentMemberAssignmentValue),
        target_topic=stored.TopicPartition,
        others=(PARTITIONS,),
    )
    may_expire = False

    def __init__(self, group_id: str) -> None:
        super().__init__(group_id)
        self.partitions = StatePartitions({}, {}, frozenset())
        # This is not stored: the metadata offset and group epoch at which all subscribed partitions were last found assigned.
        self.complete_at: tuple[int, int] | None = None

    @property
    def state(self) -> ShareGroupState:
        return ShareGroupState.STABLE if self.members else ShareGroupState.EMPTY

    def assignable(self, topic_id: UUID) -> int:
        """Return how many of a topic's partitions can be assigned: those from 0 up to the first one without a share state."""
        initialized = self.partitions.initialized.get(topic_id, frozenset())
        return next(index for index in range(len(initialized) + 1) if index not in initialized)

    def check_commit(self, request: OffsetCommitRequest, version: int, *, transactional: bool) -> None:
        raise not_found(self.group_id, GroupType.CONSUMER)

    def check_fetch(self, member_id: str | None, member_epoch: int) -> None:
        """Allow the request, which finds no offsets."""

    def check_offset_delete(self) -> None:
        raise not_found(self.group_id, GroupType.CONSUMER)

    def retention_start_ms(self, topic: str, value: OffsetCommitValue) -> int | None:
        return None

    def _replay_own(self, key: Any, value: Any) -> None:
        if isinstance(key, PARTITIONS.key):
            value = value or stored.ShareGroupStatePartitionMetadataValue()
            deleting = frozenset(topic.topic_id for topic in value.deleting_topics)
            self.partitions = StatePartitions(_by_id(value.initializing_topics), _by_id(value.initialized_topics), deleting)
            self.complete_at = None
        elif isinstance(key, stored.ShareGroupMemberMetadataKey):
            self._put(key.member_id, None if value is None else self._with_metadata(key.member_id, value))
        elif value is not None:  # The member's current assignment.
            member = self.members.get(key.member_id) or ShareMember(key.member_id)
            epoch, previous, assigned = value.member_epoch, value.previous_member_epoch, _by_id(value.assigned_partitions)
            self._put(key.member_id, replace(member, epoch=epoch, previous_epoch=previous, assigned=assigned))
        elif key.member_id in self.members:  # The tombstone of its current assignment.
            member = self.members[key.member_id]
            self._put(key.member_id, replace(member, epoch=LEAVE_EPOCH, previous_epoch=LEAVE_EPOCH, assigned={}))

    def _with_metadata(self, member_id: str, value: stored.ShareGroupMemberMetadataValue) -> ShareMember:
        return replace(
            self.members.get(member_id) or ShareMember(member_id),
            rack_id=value.rack_id,
            client_id=value.client_id,
            client_host=value.client_host,
            subscribed_topic_names=frozenset(value.subscribed_topic_names),
        )

    def member_record(self, member: ShareMember) -> KeyValue:
        value = stored.ShareGroupMemberMetadataValue(
            rack_id=member.rack_id,
            client_id=member.client_id,
            client_host=member.client_host,
            subscribed_topic_names=sorted(member.subscribed_topic_names),
        )
        return self.record(self.SCHEMAS.member, value, member_id=member.member_id)

    def current_record(self, member: ShareMember) -> KeyValue:
        topics = [
            stored.TopicPartitions(topic_id=key, partitions=sorted(indexes)) for key, indexes in sorted(member.assigned.items())
        ]
        value = stored.ShareGroupCurrentMemberAssignmentValue(
            member_epoch=member.epoch, previous_member_epoch=member.previous_epoch, state=member.state, assigned_partitions=topics
        )
        return self.record(self.SCHEMAS.current, value, member_id=member.member_id)

    def partitions_record(self, partitions: StatePartitions, names: Mapping[UUID, str]) -> KeyValue:
        """Encode the partitions. Topics missing from `names` were deleted, and are omitted: the share coordinator drops them."""

        def listed(topics: Assignment) -> list[stored.TopicPartitionsInfo]:
            return [
                stored.TopicPartitionsInfo(topic_id=key, topic_name=names[key], partitions=sorted(indexes))
                for key, indexes in sorted(topics.items())
                if indexes and key in names
            ]

        value = stored.ShareGroupStatePartitionMetadataValue(
            initializing_topics=listed(partitions.initializing),
            initialized_topics=listed(partitions.initialized),
            deleting_topics=[
                stored.TopicInfo(topic_id=key, topic_name=names[key]) for key in sorted(partitions.deleting) if key in names
            ],
        )
        return self.record(PARTITIONS, value)

    def _other_tombstones(self) -> list[KeyValue]:
        return [self.record(PARTITIONS, None)]


def _by_id(topics: Iterable[Any]) -> Assignment:
    return {topic.topic_id: frozenset(topic.partitions) for topic in topics if topic.partitions}
