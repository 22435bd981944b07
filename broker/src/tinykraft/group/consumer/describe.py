"""Builds the ConsumerGroupDescribe entry of a consumer group, as Kafka's ``ConsumerGroup.asDescribedGroup`` does."""

from collections.abc import Collection, Iterable, Mapping
from uuid import UUID

from tinykraft_wire.protocol.messages.consumer_group_describe import Assignment, DescribedGroup, Member, TopicPartitions

from tinykraft.group.consumer.group import ConsumerGroup
from tinykraft.group.modern.group import NO_ASSIGNMENT
from tinykraft.metadata.image import MetadataImage

CLASSIC_MEMBER, CONSUMER_MEMBER = 0, 1


def described(group: ConsumerGroup, assignors: Collection[str], image: MetadataImage) -> DescribedGroup:
    """Describe a group. A member's assignment includes the partitions that it has yet to revoke."""
    return DescribedGroup(
        group_id=group.group_id,
        group_state=group.state.value,
        group_epoch=group.epoch,
        assignment_epoch=group.assignment_epoch,
        assignor_name=group.preferred_assignor(assignors),
        members=[
            Member(
                member_id=member.member_id,
                instance_id=member.instance_id,
                rack_id=member.rack_id,
                member_epoch=member.epoch,
                client_id=member.client_id,
                client_host=member.client_host,
                subscribed_topic_names=sorted(member.subscribed_topic_names),
                subscribed_topic_regex=member.subscribed_topic_regex,
                assignment=_assignment(image, member.assigned, member.revoking),
                target_assignment=_assignment(image, group.targets.get(member.member_id, NO_ASSIGNMENT)),
                member_type=CLASSIC_MEMBER if member.is_classic else CONSUMER_MEMBER,
            )
            for member in group.members.values()
        ],
    )


def _assignment(image: MetadataImage, *parts: Mapping[UUID, Iterable[int]]) -> Assignment:
    """Merge the parts into one assignment, omitting deleted topics."""
    topics: dict[UUID, list[int]] = {}
    for part in parts:
        for topic_id, partitions in part.items():
            topics.setdefault(topic_id, []).extend(partitions)
    return Assignment(
        topic_partitions=[
            TopicPartitions(topic_id=topic_id, topic_name=name, partitions=sorted(partitions))
            for topic_id, partitions in topics.items()
            if (name := image.names_by_id.get(topic_id)) is not None
        ]
    )
