"""Defines a member of a KIP-848 consumer group, and converts it to and from its two records in `__consumer_offsets`."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from uuid import UUID

from tinykraft_wire.protocol.messages.consumer_group_records import (
    ClassicMemberMetadata,
    ConsumerGroupCurrentMemberAssignmentValue,
    ConsumerGroupMemberMetadataValue,
    TopicPartitions,
)

from tinykraft.group.modern.group import MemberState, ModernMember, Subscription

# The member epoch of a static member that has left temporarily.
AWAY_EPOCH = -2
# The member epoch in which a member got each partition, by topic id and partition. A topic without partitions is omitted.
Holdings = Mapping[UUID, Mapping[int, int]]


@dataclass(frozen=True, slots=True)
class ConsumerMember(ModernMember):
    """Like Kafka's ``ConsumerGroupMember``. It owns its `assigned` partitions, and those in `revoking` until it confirms."""

    rebalance_timeout_ms: int = -1
    subscribed_topic_regex: str = ""
    server_assignor: str | None = None
    classic_metadata: ClassicMemberMetadata | None = None  # Set only for a member that uses the classic protocol.
    assigned: Holdings = field(default_factory=dict)
    revoking: Holdings = field(default_factory=dict)

    @property
    def subscription(self) -> Subscription:
        return Subscription(self.subscribed_topic_names, self.subscribed_topic_regex)

    @property
    def is_classic(self) -> bool:
        return self.classic_metadata is not None

    def owns_since(self, topic_id: UUID, partition: int) -> int | None:
        """Return the member epoch in which the member got a partition, or None if it does not own it."""
        since = self.assigned.get(topic_id, {}).get(partition)
        return self.revoking.get(topic_id, {}).get(partition) if since is None else since

    def metadata_value(self) -> ConsumerGroupMemberMetadataValue:  # The first record: identity and subscription.
        return ConsumerGroupMemberMetadataValue(
            instance_id=self.instance_id,
            rack_id=self.rack_id,
            client_id=self.client_id,
            client_host=self.client_host,
            subscribed_topic_names=sorted(self.subscribed_topic_names),
            subscribed_topic_regex=self.subscribed_topic_regex,
            rebalance_timeout_ms=self.rebalance_timeout_ms,
            server_assignor=self.server_assignor,
            classic_member_metadata=self.classic_metadata,
        )

    def with_metadata(self, value: ConsumerGroupMemberMetadataValue) -> "ConsumerMember":
        return replace(
            self,
            instance_id=value.instance_id,
            rack_id=value.rack_id,
            client_id=value.client_id,
            client_host=value.client_host,
            subscribed_topic_names=frozenset(value.subscribed_topic_names),
            subscribed_topic_regex=value.subscribed_topic_regex or "",
            rebalance_timeout_ms=value.rebalance_timeout_ms,
            server_assignor=value.server_assignor,
            classic_metadata=value.classic_member_metadata,
        )

    def current_value(self) -> ConsumerGroupCurrentMemberAssignmentValue:  # The second record: epoch and partitions.
        return ConsumerGroupCurrentMemberAssignmentValue(
            member_epoch=self.epoch,
            previous_member_epoch=self.previous_epoch,
            state=self.state,
            assigned_partitions=_listed(self.assigned),
            partitions_pending_revocation=_listed(self.revoking),
        )

    def with_current(self, value: ConsumerGroupCurrentMemberAssignmentValue) -> "ConsumerMember":
        return replace(
            self,
            epoch=value.member_epoch,
            previous_epoch=value.previous_member_epoch,
            state=MemberState(value.state),
            assigned=_holdings(value.assigned_partitions, value.member_epoch),
            revoking=_holdings(value.partitions_pending_revocation, value.member_epoch),
        )


def _listed(holdings: Holdings) -> list[TopicPartitions]:
    listed = []
    for topic_id, epochs in sorted(holdings.items()):
        partitions = sorted(epochs)
        listed.append(
            TopicPartitions(
                topic_id=topic_id, partitions=partitions, assignment_epochs=[epochs[partition] for partition in partitions]
            )
        )
    return listed


def _holdings(listed: list[TopicPartitions], member_epoch: int) -> Holdings:
    """Decode partitions. Kafka before 4.3 wrote no assignment epochs, so these default to the member epoch."""
    holdings = {}
    for topic in listed:
        epochs = topic.assignment_epochs
        if epochs is None or len(epochs) != len(topic.partitions):
            epochs = [max(member_epoch, 0)] * len(topic.partitions)
        if epochs:
            holdings[topic.topic_id] = dict(zip(topic.partitions, epochs, strict=True))
    return holdings
