"""Converts a non-empty classic group to a consumer group (KIP-848) and back. The functions only compute the result.

Every member keeps its id and its partitions, and each partition has one owner. The generation becomes the epoch, and vice versa.
Source: ``ConsumerGroup.fromClassicGroup``, ``ClassicGroup.fromConsumerGroup``.
"""

from collections.abc import Callable, Iterable
from dataclasses import replace
from uuid import UUID

from tinykraft_wire.client.consumer_protocol import decode_subscription, decode_whole_assignment, encode_assignment, version_of
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.consumer_group_records import ClassicMemberMetadata, ClassicProtocol
from tinykraft_wire.protocol.messages.consumer_protocol import ConsumerProtocolSubscription, TopicPartitions

from tinykraft.coordinator.ports import KeyValue
from tinykraft.group.classic_group import CONSUMER_PROTOCOL, ClassicGroup, GroupState, Member
from tinykraft.group.consumer.group import ConsumerGroup
from tinykraft.group.consumer.member import ConsumerMember, Holdings
from tinykraft.group.modern.group import FIRST_EPOCH, MemberState
from tinykraft.metadata.image import MetadataImage

# The values of group.consumer.migration.policy that allow each direction.
UPGRADING, DOWNGRADING = ("bidirectional", "upgrade"), ("bidirectional", "downgrade")
# User data in an assignment blocks an upgrade, except with this assignor: librdkafka puts data there that nobody reads.
NEEDS_NO_USER_DATA = "cooperative-sticky"


def with_classic(member: ConsumerMember, classic: Member, subscription: ConsumerProtocolSubscription) -> ConsumerMember:
    """Return a copy of the KIP-848 `member` with the ids, timeouts and subscription of the `classic` member."""
    protocols = [ClassicProtocol(name=name, metadata=metadata) for name, metadata in classic.protocols]
    return replace(
        member,
        instance_id=member.instance_id if classic.instance_id is None else classic.instance_id,
        rack_id=subscription.rack_id or member.rack_id,
        client_id=classic.client_id,
        client_host=classic.client_host,
        rebalance_timeout_ms=classic.rebalance_timeout_ms,
        subscribed_topic_names=frozenset(subscription.topics),
        subscribed_topic_regex="",
        classic_metadata=ClassicMemberMetadata(session_timeout_ms=classic.session_timeout_ms, supported_protocols=protocols),
    )


def by_topic_id(listed: Iterable[TopicPartitions], image: MetadataImage) -> dict[UUID, set[int]]:
    """Index the partitions by topic id, omitting those that do not exist."""
    found: dict[UUID, set[int]] = {}
    for partitions in listed:
        if (topic := image.topics.get(partitions.topic)) is not None:
            found.setdefault(topic.topic_id, set()).update(topic.partitions.keys() & partitions.partitions)
    return found


def classic_assignment(member: ConsumerMember, image: MetadataImage) -> bytes:
    """Encode a classic member's assignment in the version of its subscription."""
    assert member.classic_metadata is not None
    names = image.names_by_id
    partitions = [(names[key], index) for key, indexes in member.assigned.items() if key in names for index in indexes]
    return encode_assignment(partitions, version_of(member.classic_metadata.supported_protocols[0].metadata))


def refusal(group_id: str, why: str) -> KafkaError:
    return KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Cannot upgrade classic group {group_id} to consumer group because {why}.")


def upgrade_records(classic: ClassicGroup, image: MetadataImage, hash_of: Callable[[frozenset[str]], int]) -> list[KeyValue]:
    """Return the batch that replaces a classic group by a consumer group, in Kafka's order, or raise KafkaError."""
    if classic.protocol_type != CONSUMER_PROTOCOL:
        raise refusal(classic.group_id, "the group does not use the consumer embedded protocol")
    try:
        members = _upgraded_members(classic, image)
    except MalformedMessage:
        raise refusal(classic.group_id, "the embedded consumer protocol is malformed") from None
    group, epoch = ConsumerGroup(classic.group_id), max(classic.generation, FIRST_EPOCH)
    topics = group.existing_topics((member.subscription for member in members), image)
    assigned = sum(len(indexes) for member in members for indexes in member.assigned.values())
    existing = sum(len(image.topics[name].partitions) for name in topics)
    # If not settled, the topics' hash is stored as 0, which forces a new assignment even if the joiner replaces a static member.
    is_settled = classic.state is GroupState.STABLE and assigned == existing
    return [
        *classic.tombstones(),
        *map(group.member_record, members),
        group.epoch_record(epoch, hash_of(topics) if is_settled else 0),
        *(
            group.target_record(member.member_id, {key: frozenset(held) for key, held in member.assigned.items()})
            for member in members
        ),
        group.target_epoch_record(epoch, 0),
        *map(group.current_record, members),
    ]


def _upgraded_members(classic: ClassicGroup, image: MetadataImage) -> list[ConsumerMember]:
    taken: dict[UUID, set[int]] = {}
    epoch = classic.generation

    def take(listed: Iterable[TopicPartitions]) -> Holdings:  # Claim the partitions that have no owner yet.
        holdings = {}
        for topic_id, indexes in by_topic_id(listed, image).items():
            if free := indexes - taken.setdefault(topic_id, set()):
                holdings[topic_id] = dict.fromkeys(free, epoch)
                taken[topic_id] |= free
        return holdings

    assigned = [take(_assigned(classic, old_member)) for old_member in classic.members.values()]
    members = []
    for old_member, holdings in zip(classic.members.values(), assigned, strict=True):
        # Before the first generation no protocol is chosen.
        subscription = decode_subscription(old_member.metadata(classic.protocol_name) or old_member.protocols[0][1])
        # During a rebalance a cooperative member may still own partitions outside its assignment. It must revoke them.
        revoking = take(subscription.owned_partitions)
        state = MemberState.UNREVOKED_PARTITIONS if revoking else MemberState.STABLE
        member = ConsumerMember(old_member.member_id, epoch, epoch, state, assigned=holdings, revoking=revoking)
        members.append(with_classic(member, old_member, subscription))
    return members


def _assigned(classic: ClassicGroup, member: Member) -> list[TopicPartitions]:
    if not member.assignment:
        return []
    assignment = decode_whole_assignment(member.assignment)
    if assignment.user_data and classic.protocol_name != NEEDS_NO_USER_DATA:
        raise refusal(classic.group_id, "an unsupported custom assignor is in use; switch to a default assignor first")
    return assignment.assigned_partitions


def downgraded(group: ConsumerGroup, members: Iterable[ConsumerMember], image: MetadataImage, now_ms: int) -> ClassicGroup:
    """Return a stable classic group of these members, which must all use the classic protocol."""
    classic = ClassicGroup(group.group_id, GroupState.STABLE, state_since_ms=now_ms, protocol_type=CONSUMER_PROTOCOL)
    classic.generation = group.epoch
    for old_member in members:
        assert old_member.classic_metadata is not None
        protocols = [(protocol.name, bytes(protocol.metadata)) for protocol in old_member.classic_metadata.supported_protocols]
        timeouts = old_member.rebalance_timeout_ms, old_member.classic_metadata.session_timeout_ms
        member = Member(
            old_member.member_id, old_member.instance_id, old_member.client_id, old_member.client_host, *timeouts, protocols
        )
        member.assignment = classic_assignment(old_member, image)
        classic.add(member)
    classic.choose_protocol()
    return classic
