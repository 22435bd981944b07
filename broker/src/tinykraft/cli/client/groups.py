"""Lists and describes consumer groups of both protocols, classic and KIP-848, by asking their coordinators."""

from collections.abc import Iterable, Sequence
from functools import partial
from typing import NamedTuple

from tinykraft_wire.client.consumer_protocol import PROTOCOL_TYPE, decode_assignment
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.consumer_group_describe import (
    Assignment,
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
)
from tinykraft_wire.protocol.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from tinykraft_wire.protocol.messages.list_groups import ListedGroup, ListGroupsRequest, ListGroupsResponse

from tinykraft.cli.client.cluster import Cluster, Node
from tinykraft.cli.client.group_offsets import with_coordinator_retries
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.client.retrying import with_retries
from tinykraft.cli.failures import check

CLASSIC, CONSUMER = "Classic", "Consumer"
EMPTY, DEAD, STABLE = "Empty", "Dead", "Stable"
STATES = ("PreparingRebalance", "CompletingRebalance", STABLE, DEAD, EMPTY, "Assigning", "Reconciling")
# The errors of a broker that has not loaded all of its groups yet.
GROUPS_NOT_LOADED = (ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.COORDINATOR_NOT_AVAILABLE)
# The protocol types of consumer groups. It is empty for a group that only commits offsets, and that nobody has joined.
CONSUMER_PROTOCOL_TYPES = frozenset({"", PROTOCOL_TYPE})
# Maps the member type of ConsumerGroupDescribe to `GroupMember.upgraded`. Version 0 has no member type.
UPGRADED = {0: False, 1: True}


class GroupMember(NamedTuple):
    """A group member and its assignment. Classic groups lack the last three fields. `upgraded` means that it uses KIP-848."""

    member_id: str
    instance_id: str
    client_id: str
    host: str
    partitions: list[TopicPartition]
    epoch: int | None = None
    target: Sequence[TopicPartition] = ()  # The assignment that the coordinator wants the member to reach.
    upgraded: bool | None = None


class Group(NamedTuple):
    """A described group. `protocol` is the assignor's name, or empty. A classic group has no epochs."""

    group_id: str
    state: str
    protocol: str
    coordinator: Node
    members: list[GroupMember]
    epoch: int | None = None
    target_epoch: int | None = None


def list_groups(cluster: Cluster, states: Iterable[str] = (), types: Iterable[str] = ()) -> list[ListedGroup]:
    """Return the consumer groups of both protocols, sorted by id."""
    found = list_all_groups(cluster, states, list(types) or [CLASSIC, CONSUMER])
    return [group for group in found if group.protocol_type in CONSUMER_PROTOCOL_TYPES]


def list_all_groups(cluster: Cluster, states: Iterable[str] = (), types: Iterable[str] = ()) -> list[ListedGroup]:
    """Return the groups of all brokers, sorted by id. A broker that is still loading its groups is retried."""
    request = ListGroupsRequest(states_filter=list(states), types_filter=list(types))

    def ask(node_id: int) -> list[ListedGroup]:
        response = cluster.node(node_id).ask(request, ListGroupsResponse)
        check(response.error_code, f"groups of broker {node_id}")
        return response.groups

    found = {}
    for node_id in cluster.node_ids():
        for group in with_retries(lambda node_id=node_id: ask(node_id), GROUPS_NOT_LOADED):  # type: ignore[misc]
            found[group.group_id] = group
    return [found[group_id] for group_id in sorted(found)]


def describe_group(cluster: Cluster, group_id: str) -> Group:
    """Describe a consumer group of either protocol. Raises KafkaError(GROUP_ID_NOT_FOUND) if there is none with this id."""
    # Each API describes only one type of group. The third try covers a conversion to KIP-848 between the first two.
    for describe in (_consumer_group, _classic_group, _consumer_group):
        try:
            return with_coordinator_retries(cluster, group_id, partial(describe, cluster, group_id))
        except KafkaError as error:
            if error.code not in (ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.UNSUPPORTED_VERSION):
                raise
    raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"group '{group_id}' does not exist; --list shows those that do")


def _consumer_group(cluster: Cluster, group_id: str) -> Group:
    request = ConsumerGroupDescribeRequest(group_ids=[group_id])
    found = cluster.coordinator(group_id).ask(request, ConsumerGroupDescribeResponse).groups[0]
    check(found.error_code, f"group '{group_id}'", found.error_message)
    members = [
        GroupMember(
            member.member_id,
            member.instance_id or "",
            member.client_id,
            member.client_host,
            _partitions(member.assignment),
            member.member_epoch,
            _partitions(member.target_assignment),
            UPGRADED.get(member.member_type),
        )
        for member in found.members
    ]
    node = cluster.coordinator_node(group_id)
    return Group(group_id, found.group_state, found.assignor_name, node, members, found.group_epoch, found.assignment_epoch)


def _partitions(assignment: Assignment) -> list[TopicPartition]:
    return sorted((topic.topic_name, index) for topic in assignment.topic_partitions for index in topic.partitions)


def _classic_group(cluster: Cluster, group_id: str) -> Group:
    found = cluster.coordinator(group_id).ask(DescribeGroupsRequest(groups=[group_id]), DescribeGroupsResponse).groups[0]
    check(found.error_code, f"group '{group_id}'", found.error_message)
    if found.group_state == DEAD and not found.members:
        raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND)
    members = [
        GroupMember(
            member.member_id,
            member.group_instance_id or "",
            member.client_id,
            member.client_host,
            _assignment(member.member_assignment),
        )
        for member in found.members
    ]
    return Group(group_id, found.group_state, found.protocol_data, cluster.coordinator_node(group_id), members)


def _assignment(data: bytes) -> list[TopicPartition]:
    """Decode a classic member's assignment. It is empty if the group uses another protocol type, as Kafka Connect does."""
    try:
        return decode_assignment(data)
    except MalformedMessage:
        return []
