"""Holds the state of a consumer group (KIP-848): who owns each partition, its topic patterns, and who may commit offsets.

It does no I/O, and changes only by replaying `__consumer_offsets` records. The base class `ModernGroup`, shared with share
groups, holds the members, the epochs and the target assignment. `static_members` and the partitions' owners are derived from the
members. Source: ``ConsumerGroup``.
"""

from collections import Counter
from collections.abc import Collection
from dataclasses import replace
from enum import StrEnum
from typing import Any, NamedTuple
from uuid import UUID

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages import consumer_group_records as stored
from tinykraft_wire.protocol.messages.group_records import OffsetCommitValue
from tinykraft_wire.protocol.messages.offset_commit import OffsetCommitRequest

from tinykraft.coordinator.ports import KeyValue
from tinykraft.group.consumer.member import ConsumerMember
from tinykraft.group.group import GroupType
from tinykraft.group.modern.group import LEAVE_EPOCH, ModernGroup, Schema, Schemas, Subscription

# Earlier versions of OffsetCommit know generations, not member epochs.
MEMBER_EPOCH_SINCE = 9
REGEX = Schema(stored.ConsumerGroupRegularExpressionKey, stored.ConsumerGroupRegularExpressionValue)
# An obsolete record type of older Kafka releases. It is never written here, only deleted.
LEGACY_TOPICS = Schema(stored.ConsumerGroupPartitionMetadataKey, stored.ConsumerGroupPartitionMetadataValue)


class ConsumerGroupState(StrEnum):
    """The states of a consumer group, with the names that Kafka's tools print."""

    EMPTY = "Empty"
    # The target assignment is out of date.
    ASSIGNING = "Assigning"
    # Some member has not reached its target.
    RECONCILING = "Reconciling"
    STABLE = "Stable"


class ResolvedRegex(NamedTuple):
    """The topics that a pattern matched, at an offset of the metadata log (`version`) and a wall time."""

    topics: frozenset[str]
    version: int
    timestamp: int


class ConsumerGroup(ModernGroup[ConsumerMember]):
    type = GroupType.CONSUMER
    SCHEMAS = Schemas(
        group=Schema(stored.ConsumerGroupMetadataKey, stored.ConsumerGroupMetadataValue),
        member=Schema(stored.ConsumerGroupMemberMetadataKey, stored.ConsumerGroupMemberMetadataValue),
        target_epoch=Schema(stored.ConsumerGroupTargetAssignmentMetadataKey, stored.ConsumerGroupTargetAssignmentMetadataValue),
        target=Schema(stored.ConsumerGroupTargetAssignmentMemberKey, stored.ConsumerGroupTargetAssignmentMemberValue),
        current=Schema(stored.ConsumerGroupCurrentMemberAssignmentKey, stored.ConsumerGroupCurrentMemberAssignmentValue),
        target_topic=stored.TopicPartition,
        others=(REGEX, LEGACY_TOPICS),
    )

    def __init__(self, group_id: str) -> None:
        super().__init__(group_id)
        # Member ids by instance id.
        self.static_members: dict[str, str] = {}
        self.resolved_regexes: dict[str, ResolvedRegex] = {}
        self._owners: dict[UUID, dict[int, str]] = {}
        self._has_legacy_topics = False
        # These are not stored: the metadata offset and monotonic time of the last pattern matching, and whether one is running.
        self.matched_at: tuple[int, int] | None = None
        self.is_matching = False

    @property
    def state(self) -> ConsumerGroupState:
        if not self.members:
            return ConsumerGroupState.EMPTY
        if self.epoch > self.assignment_epoch:
            return ConsumerGroupState.ASSIGNING
        if all(member.is_reconciled_to(self.assignment_epoch) for member in self.members.values()):
            return ConsumerGroupState.STABLE
        return ConsumerGroupState.RECONCILING

    def owner_of(self, topic_id: UUID, partition: int) -> str | None:
        """The member that has the partition assigned, or has not confirmed its revocation."""
        return self._owners.get(topic_id, {}).get(partition)

    def static_member(self, instance_id: str | None) -> ConsumerMember | None:
        return self.members[self.static_members[instance_id]] if instance_id in self.static_members else None

    def preferred_assignor(self, offered: Collection[str], updated: ConsumerMember | None = None) -> str:
        """Return the assignor that most members ask for. On a tie, or if none asks, the first of those `offered` wins.

        With `updated`, return the assignor that wins once this new or changed member is stored.
        """
        members = self.members if updated is None else self.members | {updated.member_id: updated}
        votes = Counter(member.server_assignor for member in members.values())
        return max(offered, key=lambda name: votes[name])

    @property
    def regexes(self) -> list[str]:
        return sorted({subscription.regex for subscription in self.subscriptions if subscription.regex})

    def topics_of(self, subscription: Subscription) -> frozenset[str]:
        resolved = self.resolved_regexes.get(subscription.regex)
        return subscription.names if resolved is None else subscription.names | resolved.topics

    def check_commit(self, request: OffsetCommitRequest, version: int, *, transactional: bool) -> None:
        """Validate a commit. An earlier epoch is valid for partitions that the member has owned ever since (KIP-1251)."""
        epoch = request.generation_id_or_member_epoch
        if epoch < 0 and not self.members:  # An admin tool, or a consumer that assigns its own partitions.
            return
        # Producers name no member before KIP-447.
        if transactional and epoch == -1 and not request.member_id and request.group_instance_id is None:
            return
        member = self.member(request.member_id)
        if not transactional and not member.is_classic and version < MEMBER_EPOCH_SINCE:
            raise KafkaError(ErrorCode.UNSUPPORTED_VERSION)
        if epoch == member.epoch:
            return
        since = (
            member.owns_since(topic.topic_id, partition.partition_index)
            for topic in request.topics
            for partition in topic.partitions
        )
        if epoch > member.epoch or any(first is None or epoch < first for first in since):
            raise KafkaError(ErrorCode.ILLEGAL_GENERATION if transactional or member.is_classic else ErrorCode.STALE_MEMBER_EPOCH)

    def check_fetch(self, member_id: str | None, member_epoch: int) -> None:
        if member_id is None and member_epoch < 0:
            return
        member = self.member(member_id or "")
        if member_epoch != member.epoch:
            raise KafkaError(ErrorCode.ILLEGAL_GENERATION if member.is_classic else ErrorCode.STALE_MEMBER_EPOCH)

    def check_offset_delete(self) -> None:
        """Allow the request. The caller protects the topics that members subscribe to."""

    @property
    def may_expire(self) -> bool:
        return not self.members

    def retention_start_ms(self, topic: str, value: OffsetCommitValue) -> int | None:
        return None if self.is_subscribed_to(topic) else value.commit_timestamp

    def _replay_own(self, key: Any, value: Any) -> None:
        if isinstance(key, stored.ConsumerGroupPartitionMetadataKey):
            self._has_legacy_topics = value is not None
        elif isinstance(key, stored.ConsumerGroupRegularExpressionKey):
            self._subscribed_topics = None  # Invalidate the base class's cache.
            if value is None:
                self.resolved_regexes.pop(key.regular_expression, None)
            else:
                resolved = ResolvedRegex(frozenset(value.topics), value.version, value.timestamp)
                self.resolved_regexes[key.regular_expression] = resolved
        else:
            member = self.members.get(key.member_id) or ConsumerMember(key.member_id)
            if isinstance(key, stored.ConsumerGroupMemberMetadataKey):
                self._put(key.member_id, None if value is None else member.with_metadata(value))
            elif value is not None:  # The remaining record type is a member's current assignment.
                self._put(key.member_id, member.with_current(value))
            elif key.member_id in self.members:
                self._put(key.member_id, replace(member, epoch=LEAVE_EPOCH, previous_epoch=LEAVE_EPOCH, assigned={}, revoking={}))

    def _put(self, member_id: str, member: ConsumerMember | None) -> None:
        if (old := self.members.get(member_id)) is not None:
            self._release(old)
        super()._put(member_id, member)
        if member is None:
            return
        if member.instance_id is not None:
            self.static_members[member.instance_id] = member_id
        for topic_id, partitions in (*member.assigned.items(), *member.revoking.items()):
            self._owners.setdefault(topic_id, {}).update(dict.fromkeys(partitions, member_id))

    def _release(self, member: ConsumerMember) -> None:
        if member.instance_id is not None and self.static_members.get(member.instance_id) == member.member_id:
            del self.static_members[member.instance_id]
        for topic_id, partitions in (*member.assigned.items(), *member.revoking.items()):
            owners = self._owners.get(topic_id, {})
            for partition in partitions:
                if owners.get(partition) == member.member_id:
                    del owners[partition]
            if not owners:
                self._owners.pop(topic_id, None)

    def member_record(self, member: ConsumerMember) -> KeyValue:
        return self.record(self.SCHEMAS.member, member.metadata_value(), member_id=member.member_id)

    def current_record(self, member: ConsumerMember) -> KeyValue:
        return self.record(self.SCHEMAS.current, member.current_value(), member_id=member.member_id)

    def regex_record(self, regex: str, resolved: ResolvedRegex | None) -> KeyValue:
        if resolved is None:
            return self.record(REGEX, None, regular_expression=regex)
        value = REGEX.value(topics=sorted(resolved.topics), version=resolved.version, timestamp=resolved.timestamp)
        return self.record(REGEX, value, regular_expression=regex)

    def needless_records(self, subscriptions: Collection[Subscription]) -> list[KeyValue]:  # Tombstones of unused records.
        used = {subscription.regex for subscription in subscriptions}
        records = [self.regex_record(regex, None) for regex in self.resolved_regexes if regex not in used]
        return [*records, self.record(LEGACY_TOPICS, None)] if self._has_legacy_topics else records

    def _other_tombstones(self) -> list[KeyValue]:
        return [*(self.regex_record(regex, None) for regex in self.resolved_regexes), self.record(LEGACY_TOPICS, None)]
