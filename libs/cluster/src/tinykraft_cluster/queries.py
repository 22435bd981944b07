"""The queries that a snapshot sends to one broker, with their responses converted to values.

One request covers all partitions or groups of a broker. A partition that has moved to another leader is missing from the result.
A query raises KafkaError if the broker refuses the whole request, as a coordinator does while it loads its groups.
"""

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import Awaitable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from tinykraft_wire.client.consumer_protocol import PROTOCOL_TYPE, decode_assignment
from tinykraft_wire.client.exchange import RequestUnsupported
from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse
from tinykraft_wire.protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from tinykraft_wire.protocol.messages.describe_groups import (
    DescribedGroup,
    DescribedGroupMember,
    DescribeGroupsRequest,
    DescribeGroupsResponse,
)
from tinykraft_wire.protocol.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    PartitionData,
    TopicData,
)
from tinykraft_wire.protocol.messages.describe_topic_partitions import (
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponsePartition,
)
from tinykraft_wire.protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from tinykraft_wire.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopic,
)
from tinykraft_wire.protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
)
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataResponse
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponse
from tinykraft_wire.protocol.messages.share_group_describe import ShareGroupDescribeRequest, ShareGroupDescribeResponse
from tinykraft_wire.protocol.types import uuid_to_base64

from tinykraft_cluster.connection import Connection
from tinykraft_cluster.values import CLASSIC, SHARE, Broker, Member, Partition, Quorum, TopicPartition, Voter

METADATA_TOPIC = "__cluster_metadata"
LATEST, EARLIEST = -1, -2
CONSUMER = -1
READ_UNCOMMITTED, READ_COMMITTED = 0, 1
# The newest version that names topics, not their ids.
OFFSET_FETCH_VERSION = 9
NEWER_PROTOCOL = "consumer"
# The newest version that all releases of Apache Kafka have that this library is for (2.8 and newer).
METADATA_VERSION = 11
# The same objects each time, so that they are encoded once.
DESCRIBE_CLUSTER = DescribeClusterRequest(include_fenced_brokers=True)
DESCRIBE_PARTITIONS = DescribeTopicPartitionsRequest()
DESCRIBE_QUORUM = DescribeQuorumRequest(
    topics=[TopicData(topic_name=METADATA_TOPIC, partitions=[PartitionData(partition_index=0)])]
)
LIST_GROUPS = ListGroupsRequest()
LIST_REASSIGNMENTS = ListPartitionReassignmentsRequest()
# For each partition, the replicas that are being added and those that are being removed.
Reassignments = dict[TopicPartition, tuple[tuple[int, ...], tuple[int, ...]]]
# A group that was deleted or converted since it was listed, that reads a topic which this client may not see, or whose type the
# cluster has turned off. It is shown as it was listed.
NOT_DESCRIBED = (ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.UNSUPPORTED_VERSION)
Descriptions = DescribeGroupsResponse | ConsumerGroupDescribeResponse | ShareGroupDescribeResponse


@dataclass(frozen=True)
class Overview:
    """What every broker knows of all of them."""

    cluster_id: str
    brokers: dict[int, Broker]
    partitions: dict[TopicPartition, Partition]


@dataclass(frozen=True)
class Names:
    """The groups of a broker: `all` that commit offsets, and those of each type."""

    all: tuple[str, ...] = ()
    classic: tuple[str, ...] = ()
    consumer: tuple[str, ...] = ()
    share: tuple[str, ...] = ()


NO_NAMES = Names()


@dataclass(frozen=True)
class Coordinated:
    """A group as its coordinator has it."""

    group_id: str
    state: str
    members: tuple[Member, ...]
    committed: dict[TopicPartition, int]
    type: str = CLASSIC
    epoch: int | None = None


async def overview(connection: Connection) -> Overview:
    try:
        return await _described(connection)
    except RequestUnsupported:
        found = await connection.ask(MetadataRequest(topics=None), MetadataResponse, version_max=METADATA_VERSION)
        return connection.cache.of(_from_metadata, found)


async def _described(connection: Connection) -> Overview:
    """With fenced brokers and eligible leader replicas, which Apache Kafka tells from version 4.0 on."""
    found, page = await asyncio.gather(
        connection.ask(DESCRIBE_CLUSTER, DescribeClusterResponse),
        connection.ask(DESCRIBE_PARTITIONS, DescribeTopicPartitionsResponse),
    )
    _check(found.error_code)
    pages = [page]
    while page.next_cursor is not None:
        page = await connection.ask(DescribeTopicPartitionsRequest(cursor=page.next_cursor), DescribeTopicPartitionsResponse)
        pages.append(page)
    return connection.cache.of(_from_descriptions, found, *pages)


def _from_descriptions(found: DescribeClusterResponse, *pages: DescribeTopicPartitionsResponse) -> Overview:
    brokers = {one.broker_id: Broker(one.broker_id, one.host, one.port, one.is_fenced, rack=one.rack) for one in found.brokers}
    partitions = [
        _partition(topic.name or "", str(topic.topic_id), one)
        for page in pages
        for topic in page.topics
        for one in topic.partitions
    ]
    return Overview(found.cluster_id, brokers, {(one.topic, one.index): one for one in partitions})


def _from_metadata(found: MetadataResponse) -> Overview:
    brokers = {one.node_id: Broker(one.node_id, one.host, one.port, fenced=False, rack=one.rack) for one in found.brokers}
    partitions = {
        (topic.name or "", one.partition_index): Partition(
            topic.name or "",
            one.partition_index,
            one.leader_id if one.leader_id >= 0 else None,
            one.leader_epoch,
            tuple(one.replica_nodes),
            tuple(sorted(one.isr_nodes)),
            topic_id=str(topic.topic_id),
        )
        for topic in found.topics
        for one in topic.partitions
    }
    return Overview(found.cluster_id or "", brokers, partitions)


def _partition(topic: str, topic_id: str, one: DescribeTopicPartitionsResponsePartition) -> Partition:
    return Partition(
        topic,
        one.partition_index,
        one.leader_id if one.leader_id >= 0 else None,
        one.leader_epoch,
        tuple(one.replica_nodes),
        tuple(sorted(one.isr_nodes)),
        tuple(sorted(one.eligible_leader_replicas or ())),
        topic_id=topic_id,
    )


async def quorum(connection: Connection) -> Quorum:
    """Brokers pass this on to the active controller, and may wait while there is none."""
    response = await connection.ask(DESCRIBE_QUORUM, DescribeQuorumResponse)
    _check(response.error_code)
    found = response.topics[0].partitions[0]
    _check(found.error_code)
    end = max((voter.log_end_offset for voter in found.current_voters if voter.replica_id == found.leader_id), default=0)
    voters = [
        Voter(
            one.replica_id,
            one.log_end_offset,
            max(0, end - one.log_end_offset),
            uuid_to_base64(one.replica_directory_id) if one.replica_directory_id.int else "",
        )
        for one in found.current_voters
    ]
    return Quorum(found.leader_id, found.leader_epoch, tuple(sorted(voters, key=lambda voter: voter.node_id)))


async def reassignments(connection: Connection) -> Reassignments:
    """The reassignments in progress. Brokers pass this on to the active controller, too."""
    response = await connection.ask(LIST_REASSIGNMENTS, ListPartitionReassignmentsResponse)
    _check(response.error_code)
    return connection.cache.of(_reassignments, response)


def _reassignments(response: ListPartitionReassignmentsResponse) -> Reassignments:
    return {
        (topic.name, one.partition_index): (tuple(one.adding_replicas), tuple(one.removing_replicas))
        for topic in response.topics
        for one in topic.partitions
    }


async def offsets(
    connection: Connection, partitions: Sequence[TopicPartition], timestamp: int, isolation: int = READ_UNCOMMITTED
) -> dict[TopicPartition, int]:
    """The first offset (EARLIEST) or the high watermark (LATEST) of partitions that this broker leads.

    With READ_COMMITTED the latest one is the last stable offset.
    """
    if not partitions:
        return {}
    request = connection.cache.of(_offsets_request, partitions, timestamp, isolation)
    return connection.cache.of(_offsets, await connection.ask(request, ListOffsetsResponse))


def _offsets_request(partitions: Sequence[TopicPartition], timestamp: int, isolation: int) -> ListOffsetsRequest:
    asked: Mapping[str, list[ListOffsetsPartition]] = defaultdict(list)
    for name, index in partitions:
        asked[name].append(ListOffsetsPartition(partition_index=index, timestamp=timestamp))
    topics = [ListOffsetsTopic(name=name, partitions=parts) for name, parts in asked.items()]
    return ListOffsetsRequest(replica_id=CONSUMER, isolation_level=isolation, topics=topics)


def _offsets(response: ListOffsetsResponse) -> dict[TopicPartition, int]:
    return {
        (topic.name, one.partition_index): one.offset
        for topic in response.topics
        for one in topic.partitions
        if one.error_code == ErrorCode.NONE
    }


async def groups(connection: Connection, expected: Names = NO_NAMES) -> tuple[Names, tuple[Coordinated, ...]]:
    """The consumer groups and share groups that this broker coordinates.

    `expected` are those of an earlier response: they are asked about without waiting for the list, which is right unless it is
    new.
    """
    listed, *about = await asyncio.gather(connection.ask(LIST_GROUPS, ListGroupsResponse), *_about(connection, expected))
    _check(listed.error_code)
    names = connection.cache.of(_names, listed)
    if names != expected:
        about = await asyncio.gather(*_about(connection, names))
    return names, connection.cache.of(_coordinated, listed, *about) if about else ()


def _names(listed: ListGroupsResponse) -> Names:
    found = _listed(listed)
    classic, consumer, share = (
        tuple(one.group_id for one in found if one.type == kind) for kind in (CLASSIC, NEWER_PROTOCOL, SHARE)
    )
    return Names((*classic, *consumer), classic, consumer, share)


def _listed(listed: ListGroupsResponse) -> list[Coordinated]:
    """A group that only commits offsets has no protocol, and brokers before Kafka 3.8 tell no type."""
    return [
        Coordinated(one.group_id, one.group_state, (), {}, kind)
        for one in listed.groups
        if (kind := one.group_type.lower() or CLASSIC) in (NEWER_PROTOCOL, SHARE)
        or (kind == CLASSIC and one.protocol_type in (PROTOCOL_TYPE, ""))
    ]


def _about(connection: Connection, names: Names) -> list[Awaitable[Any]]:
    """Positions, then the members of each type."""
    asked: list[Awaitable[Any]] = []
    if names.all:
        request: Request = connection.cache.of(_positions_request, names.all)
        asked.append(connection.ask(request, OffsetFetchResponse, version_max=OFFSET_FETCH_VERSION))
    if names.classic:
        asked.append(connection.ask(connection.cache.of(_members_request, names.classic), DescribeGroupsResponse))
    if names.consumer:
        asked.append(connection.ask(connection.cache.of(_consumers_request, names.consumer), ConsumerGroupDescribeResponse))
    if names.share:
        asked.append(connection.ask(connection.cache.of(_sharers_request, names.share), ShareGroupDescribeResponse))
    return asked


def _positions_request(names: Iterable[str]) -> OffsetFetchRequest:
    return OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=one, topics=None) for one in names])


def _members_request(names: Iterable[str]) -> DescribeGroupsRequest:
    return DescribeGroupsRequest(groups=list(names))


def _consumers_request(names: Iterable[str]) -> ConsumerGroupDescribeRequest:
    return ConsumerGroupDescribeRequest(group_ids=list(names))


def _sharers_request(names: Iterable[str]) -> ShareGroupDescribeRequest:
    return ShareGroupDescribeRequest(group_ids=list(names))


def _coordinated(listed: ListGroupsResponse, *responses: OffsetFetchResponse | Descriptions) -> tuple[Coordinated, ...]:
    # The state belongs to the members, and may have changed since the list was made.
    found = {one.group_id: one for one in _listed(listed)}
    committed: dict[str, dict[TopicPartition, int]] = {}
    for response in responses:
        if isinstance(response, OffsetFetchResponse):
            committed = _committed(response)
        else:
            found |= {group_id: replace(found[group_id], **told) for group_id, told in _described_groups(response)}
    return tuple(
        replace(one, committed=committed.get(name, {})) for name, one in found.items() if name in committed or one.type == SHARE
    )


def _described_groups(response: Descriptions) -> Iterator[tuple[str, dict[str, Any]]]:
    """Fields of `Coordinated`."""
    for group in response.groups:
        if group.error_code in NOT_DESCRIBED:
            continue
        _check(group.error_code)
        if isinstance(group, DescribedGroup):
            yield group.group_id, {"state": group.group_state, "members": tuple(map(_member, group.members))}
        else:
            members = tuple(
                Member(one.member_id, one.client_id, one.client_host, _assigned(one.assignment.topic_partitions))
                for one in group.members
            )
            yield group.group_id, {"state": group.group_state, "members": members, "epoch": group.group_epoch}


def _assigned(topics: Iterable[Any]) -> tuple[TopicPartition, ...]:
    return tuple(sorted((topic.topic_name, index) for topic in topics for index in topic.partitions))


def _member(one: DescribedGroupMember) -> Member:
    assignment: list[TopicPartition] = []
    # What a client wrote; the broker does not check it.
    with contextlib.suppress(MalformedMessage):
        assignment = decode_assignment(one.member_assignment)
    return Member(one.member_id, one.client_id, one.client_host, tuple(assignment))


def _committed(response: OffsetFetchResponse) -> dict[str, dict[TopicPartition, int]]:
    found = {}
    for group in response.groups:
        if group.error_code == ErrorCode.GROUP_ID_NOT_FOUND:
            continue
        _check(group.error_code)
        found[group.group_id] = {
            (topic.name, one.partition_index): one.committed_offset
            for topic in group.topics
            for one in topic.partitions
            if one.committed_offset >= 0
        }
    return found


def _check(code: int) -> None:
    if code != ErrorCode.NONE:
        raise KafkaError(error_of(code))
