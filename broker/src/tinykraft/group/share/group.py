"""A share group: its members, and the partitions for which it has a state. Pure data. Source: ``ShareGroup``.

It has no committed offsets, and it never expires. Leaves out: the states themselves (`tinykraft.share`).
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
    """Under the names that Kafka's tools print."""

    EMPTY = "Empty"
    STABLE = "Stable"


@dataclass(frozen=True, slots=True)
class ShareMember(ModernMember):
    """It may fetch from what is `assigned`, and so may others."""

    assigned: Assignment = field(default_factory=dict)


class StatePartitions(NamedTuple):
    """What the share coordinator has of a group. Each request to it is noted first, so that no state is ever lost sight of."""

    initializing: Assignment
    # Only these are assigned.
    initialized: Assignment
    deleting: frozenset[UUID]

    @property
    def topics(self) -> frozenset[UUID]:
        return self.deleting.union(self.initializing, self.initialized)


class ShareGroup(ModernGroup[ShareMember]):
    """The members of a share group, and the partitions for which it has a state."""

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
        # Not stored: the metadata offset and the group epoch at which all subscribed partitions were found assigned.
        self.complete_at: tuple[int, int] | None = None

    @property
    def state(self) -> ShareGroupState:
        return ShareGroupState.STABLE if self.members else ShareGroupState.EMPTY

    def assignable(self, topic_id: UUID) -> int:
        """How many partitions of a topic are initialized, up to the first that is not."""
        initialized = self.partitions.initialized.get(topic_id, frozenset())
        return next(index for index in range(len(initialized) + 1) if index not in initialized)

    # Offsets.

    def check_commit(self, request: OffsetCommitRequest, version: int, *, transactional: bool) -> None:
        raise not_found(self.group_id, GroupType.CONSUMER)

    def check_fetch(self, member_id: str | None, member_epoch: int) -> None:
        """Allowed, and it finds nothing."""

    def check_offset_delete(self) -> None:
        raise not_found(self.group_id, GroupType.CONSUMER)

    def retention_start_ms(self, topic: str, value: OffsetCommitValue) -> int | None:
        return None

    # Replaying.

    def _replay_own(self, key: Any, value: Any) -> None:
        if isinstance(key, PARTITIONS.key):
            value = value or stored.ShareGroupStatePartitionMetadataValue()
            deleting = frozenset(one.topic_id for one in value.deleting_topics)
            self.partitions = StatePartitions(_by_id(value.initializing_topics), _by_id(value.initialized_topics), deleting)
            self.complete_at = None
        elif isinstance(key, stored.ShareGroupMemberMetadataKey):
            self._put(key.member_id, None if value is None else self._with_metadata(key.member_id, value))
        elif value is not None:
            member = self.members.get(key.member_id) or ShareMember(key.member_id)
            epoch, previous, assigned = value.member_epoch, value.previous_member_epoch, _by_id(value.assigned_partitions)
            self._put(key.member_id, replace(member, epoch=epoch, previous_epoch=previous, assigned=assigned))
        elif key.member_id in self.members:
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

    # Records.

    def member_record(self, member: ShareMember) -> KeyValue:
        value = stored.ShareGroupMemberMetadataValue(
            rack_id=member.rack_id,
            client_id=member.client_id,
            client_host=member.client_host,
            subscribed_topic_names=sorted(member.subscribed_topic_names),
        )
        return self.record(self.SCHEMAS.member, value, member_id=member.member_id)

    def current_record(self, member: ShareMember) -> KeyValue:
        topics = [stored.TopicPartitions(topic_id=key, partitions=sorted(one)) for key, one in sorted(member.assigned.items())]
        value = stored.ShareGroupCurrentMemberAssignmentValue(
            member_epoch=member.epoch, previous_member_epoch=member.previous_epoch, state=member.state, assigned_partitions=topics
        )
        return self.record(self.SCHEMAS.current, value, member_id=member.member_id)

    def partitions_record(self, partitions: StatePartitions, names: Mapping[UUID, str]) -> KeyValue:
        """Topics without a name are deleted, and left out: the share coordinator forgets them by itself."""

        def listed(topics: Assignment) -> list[stored.TopicPartitionsInfo]:
            return [
                stored.TopicPartitionsInfo(topic_id=key, topic_name=names[key], partitions=sorted(one))
                for key, one in sorted(topics.items())
                if one and key in names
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
    return {one.topic_id: frozenset(one.partitions) for one in topics if one.partitions}
