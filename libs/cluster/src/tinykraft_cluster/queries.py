"""The queries that a snapshot of a Kafka cluster sends to one broker, with their responses converted to values.

One request covers all partitions or groups of a broker. A partition that has moved to another leader is missing from the result.
A query raises KafkaError if the broker refuses the whole request, as a coordinator does while it loads its groups.
`connection.cache.of(f, *args)` is a cached `f(*args)`, so an unchanged request or response is not converted again.
"""

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import Awaitable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from tinykraft_wire.client.consumer_protocol import PROTOCOL_TYPE, decode_assignment, decode_subscription
from tinykraft_wire.client.exchange import RequestUnsupported
from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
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
from tinykraft_wire.protocol.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
)
from tinykraft_wire.protocol.messages.share_group_describe import ShareGroupDescribeRequest, ShareGroupDescribeResponse
from tinykraft_wire.protocol.messages.streams_group_describe import DescribedGroup as StreamsGroup
from tinykraft_wire.protocol.messages.streams_group_describe import StreamsGroupDescribeRequest, StreamsGroupDescribeResponse
from tinykraft_wire.protocol.types import uuid_to_base64

from tinykraft_cluster.connection import Connection
from tinykraft_cluster.values import (
    CLASSIC,
    SHARE,
    STREAMS,
    WITHOUT_MEMBERS,
    BlindSpot,
    Broker,
    Member,
    Partition,
    Quorum,
    TopicPartition,
    Voter,
)

METADATA_TOPIC = "__cluster_metadata"
LATEST, EARLIEST = -1, -2  # The special timestamps of a ListOffsets request.
CONSUMER = -1  # The replica id of a client that is not a broker.
READ_UNCOMMITTED, READ_COMMITTED = 0, 1
OFFSET_FETCH_VERSION = 9  # The newest version of OffsetFetch that identifies topics by name.
_ONE_GROUP_VERSION = 7  # The newest version of OffsetFetch that names one group. Kafka 2.8 has no newer one.
_FENCED_BROKERS_VERSION = 2  # The version of DescribeCluster that came with Kafka 4.0.
NEWER_PROTOCOL = "consumer"  # The type of a group that uses the KIP-848 protocol.
METADATA_VERSION = 11  # The newest version of Metadata that all supported releases of Apache Kafka (2.8 and newer) have.
# These requests are constants, so that the connection's cache encodes them only once.
DESCRIBE_CLUSTER = DescribeClusterRequest(include_fenced_brokers=True)
DESCRIBE_PARTITIONS = DescribeTopicPartitionsRequest()
DESCRIBE_QUORUM = DescribeQuorumRequest(
    topics=[TopicData(topic_name=METADATA_TOPIC, partitions=[PartitionData(partition_index=0)])]
)
LIST_GROUPS = ListGroupsRequest()
LIST_REASSIGNMENTS = ListPartitionReassignmentsRequest()
# For each partition, the replicas that are being added and those that are being removed.
Reassignments = dict[TopicPartition, tuple[tuple[int, ...], tuple[int, ...]]]
# A group that was deleted or converted since it was listed, that reads a topic which this client may not see, or whose type is
# disabled, cannot be described. It is shown as it was listed, with a blind spot.
NOT_DESCRIBED = (ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.UNSUPPORTED_VERSION)
Descriptions = DescribeGroupsResponse | ConsumerGroupDescribeResponse | ShareGroupDescribeResponse | StreamsGroupDescribeResponse


@dataclass(frozen=True)
class Overview:
    """The cluster's metadata, which every broker knows."""

    cluster_id: str
    brokers: dict[int, Broker]
    partitions: dict[TopicPartition, Partition]


@dataclass(frozen=True)
class Names:
    """The ids of a broker's groups by type. `all` has those that commit offsets, which share groups do not."""

    all: tuple[str, ...] = ()
    classic: tuple[str, ...] = ()
    consumer: tuple[str, ...] = ()
    share: tuple[str, ...] = ()
    streams: tuple[str, ...] = ()


NO_NAMES = Names()


@dataclass(frozen=True)
class Coordinated:
    """A group as its coordinator reports it."""

    group_id: str
    state: str
    members: tuple[Member, ...]
    committed: dict[TopicPartition, int]
    type: str = CLASSIC
    epoch: int | None = None
    subscribed: frozenset[str] = frozenset()
    is_denied: bool = False  # The group is listed, but this client may not describe it.
    is_subscription_known: bool = False  # The group has members, and `subscribed` has the topics of them all.
    blind_spot: BlindSpot | None = None


async def overview(connection: Connection) -> Overview:
    if not connection.lacks(DescribeClusterRequest, _FENCED_BROKERS_VERSION):
        with contextlib.suppress(RequestUnsupported):  # A new connection does not know the broker's versions yet.
            return await _described(connection)
    metadata = await connection.ask(MetadataRequest(topics=None), MetadataResponse, version_max=METADATA_VERSION)
    return connection.cache.of(_from_metadata, metadata)


async def _described(connection: Connection) -> Overview:
    """Query the metadata with the APIs of Kafka 4.0, which include fenced brokers and eligible leader replicas."""
    cluster, page = await asyncio.gather(
        connection.ask(DESCRIBE_CLUSTER, DescribeClusterResponse),
        connection.ask(DESCRIBE_PARTITIONS, DescribeTopicPartitionsResponse),
    )
    _check(cluster.error_code)
    pages = [page]
    while page.next_cursor is not None:
        page = await connection.ask(DescribeTopicPartitionsRequest(cursor=page.next_cursor), DescribeTopicPartitionsResponse)
        pages.append(page)
    return connection.cache.of(_from_descriptions, cluster, *pages)


def _from_descriptions(cluster: DescribeClusterResponse, *pages: DescribeTopicPartitionsResponse) -> Overview:
    brokers = {
        node.broker_id: Broker(node.broker_id, node.host, node.port, node.is_fenced, rack=node.rack) for node in cluster.brokers
    }
    partitions = [
        _partition(topic.name or "", str(topic.topic_id), partition)
        for page in pages
        for topic in page.topics
        for partition in topic.partitions
    ]
    return Overview(cluster.cluster_id, brokers, {(partition.topic, partition.index): partition for partition in partitions})


def _from_metadata(metadata: MetadataResponse) -> Overview:
    brokers = {
        node.node_id: Broker(node.node_id, node.host, node.port, fenced=False, rack=node.rack) for node in metadata.brokers
    }
    partitions = {
        (topic.name or "", partition.partition_index): Partition(
            topic.name or "",
            partition.partition_index,
            partition.leader_id if partition.leader_id >= 0 else None,
            partition.leader_epoch,
            tuple(partition.replica_nodes),
            tuple(sorted(partition.isr_nodes)),
            topic_id=str(topic.topic_id),
        )
        for topic in metadata.topics
        for partition in topic.partitions
    }
    return Overview(metadata.cluster_id or "", brokers, partitions)


def _partition(topic: str, topic_id: str, partition: DescribeTopicPartitionsResponsePartition) -> Partition:
    return Partition(
        topic,
        partition.partition_index,
        partition.leader_id if partition.leader_id >= 0 else None,
        partition.leader_epoch,
        tuple(partition.replica_nodes),
        tuple(sorted(partition.isr_nodes)),
        tuple(sorted(partition.eligible_leader_replicas or ())),
        topic_id=topic_id,
    )


async def quorum(connection: Connection) -> Quorum:
    """Describe the metadata quorum. Brokers forward this to the active controller, and may wait while there is none."""
    response = await connection.ask(DESCRIBE_QUORUM, DescribeQuorumResponse)
    _check(response.error_code)
    state = response.topics[0].partitions[0]
    _check(state.error_code)
    # The leader's log end, from which the lag of each voter is measured.
    end = max((voter.log_end_offset for voter in state.current_voters if voter.replica_id == state.leader_id), default=0)
    voters = [
        Voter(
            voter.replica_id,
            voter.log_end_offset,
            max(0, end - voter.log_end_offset),
            uuid_to_base64(voter.replica_directory_id) if voter.replica_directory_id.int else "",  # all zeros means none
        )
        for voter in state.current_voters
    ]
    return Quorum(state.leader_id, state.leader_epoch, tuple(sorted(voters, key=lambda voter: voter.node_id)))


async def reassignments(connection: Connection) -> Reassignments:
    """List the reassignments in progress. Brokers forward this to the active controller."""
    response = await connection.ask(LIST_REASSIGNMENTS, ListPartitionReassignmentsResponse)
    _check(response.error_code)
    return connection.cache.of(_reassignments, response)


def _reassignments(response: ListPartitionReassignmentsResponse) -> Reassignments:
    return {
        (topic.name, partition.partition_index): (tuple(partition.adding_replicas), tuple(partition.removing_replicas))
        for topic in response.topics
        for partition in topic.partitions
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
    by_topic: Mapping[str, list[ListOffsetsPartition]] = defaultdict(list)
    for name, index in partitions:
        by_topic[name].append(ListOffsetsPartition(partition_index=index, timestamp=timestamp))
    topics = [ListOffsetsTopic(name=name, partitions=parts) for name, parts in by_topic.items()]
    return ListOffsetsRequest(replica_id=CONSUMER, isolation_level=isolation, topics=topics)


def _offsets(response: ListOffsetsResponse) -> dict[TopicPartition, int]:
    return {
        (topic.name, partition.partition_index): partition.offset
        for topic in response.topics
        for partition in topic.partitions
        if partition.error_code == ErrorCode.NONE
    }


async def groups(connection: Connection, expected: Names = NO_NAMES) -> tuple[Names, tuple[Coordinated, ...]]:
    """Return the ids and descriptions of the consumer, share and Streams groups that this broker coordinates.

    `expected` has the ids from the previous call. They are described without waiting for the list, which saves a round trip
    unless the list has changed.
    """
    listing, *details = await asyncio.gather(connection.ask(LIST_GROUPS, ListGroupsResponse), *_describe(connection, expected))
    _check(listing.error_code)
    names = connection.cache.of(_names, listing)
    if names != expected:
        details = await asyncio.gather(*_describe(connection, names))
    return names, (connection.cache.of(_coordinated, listing, *details) if details else ())


def _names(listing: ListGroupsResponse) -> Names:
    listed_groups = _listed(listing)
    classic, consumer, share, streams = (
        tuple(group.group_id for group in listed_groups if group.type == kind)
        for kind in (CLASSIC, NEWER_PROTOCOL, SHARE, STREAMS)
    )
    return Names((*classic, *consumer, *streams), classic, consumer, share, streams)


def _listed(listing: ListGroupsResponse) -> list[Coordinated]:
    """Return the listed groups that read topics, still without members and offsets. Others, e.g. Connect's, are left out."""
    # Before Kafka 3.8 no group has a type, so it counts as classic. A group that only commits offsets has the protocol "".
    return [
        Coordinated(group.group_id, group.group_state, (), {}, kind)
        for group in listing.groups
        if (kind := group.group_type.lower() or CLASSIC) in (NEWER_PROTOCOL, SHARE, STREAMS)
        or (kind == CLASSIC and group.protocol_type in (PROTOCOL_TYPE, ""))
    ]


def _describe(connection: Connection, names: Names) -> list[Awaitable[Any]]:
    """Send the requests for the groups' offsets, and for the members of each type of group."""
    responses: list[Awaitable[Any]] = []
    if names.all:
        responses.append(_positions(connection, names.all))
    if names.classic:
        responses.append(connection.ask(connection.cache.of(_members_request, names.classic), DescribeGroupsResponse))
    if names.consumer:
        responses.append(connection.ask(connection.cache.of(_consumers_request, names.consumer), ConsumerGroupDescribeResponse))
    if names.share:
        responses.append(connection.ask(connection.cache.of(_share_groups_request, names.share), ShareGroupDescribeResponse))
    if names.streams:
        responses.append(connection.ask(connection.cache.of(_streams_request, names.streams), StreamsGroupDescribeResponse))
    return responses


async def _positions(connection: Connection, names: tuple[str, ...]) -> OffsetFetchResponse:
    """Return the committed offsets of these groups. Before Kafka 3.0 that takes a request for each (KIP-709)."""
    with contextlib.suppress(RequestUnsupported):
        request = connection.cache.of(_positions_request, names)
        return await connection.ask(request, OffsetFetchResponse, version_max=OFFSET_FETCH_VERSION)
    return OffsetFetchResponse(groups=await asyncio.gather(*(_positions_of_one(connection, name) for name in names)))


async def _positions_of_one(connection: Connection, name: str) -> OffsetFetchResponseGroup:
    request = OffsetFetchRequest(group_id=name, topics=None)
    response = await connection.ask(request, OffsetFetchResponse, version_max=_ONE_GROUP_VERSION)
    topics: list[Any] = response.topics  # The structures of both versions have the same fields.
    return OffsetFetchResponseGroup(group_id=name, topics=topics, error_code=response.error_code)


def _positions_request(names: Iterable[str]) -> OffsetFetchRequest:
    return OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=name, topics=None) for name in names])


def _members_request(names: Iterable[str]) -> DescribeGroupsRequest:
    return DescribeGroupsRequest(groups=list(names))


def _consumers_request(names: Iterable[str]) -> ConsumerGroupDescribeRequest:
    return ConsumerGroupDescribeRequest(group_ids=list(names))


def _share_groups_request(names: Iterable[str]) -> ShareGroupDescribeRequest:
    return ShareGroupDescribeRequest(group_ids=list(names))


def _streams_request(names: Iterable[str]) -> StreamsGroupDescribeRequest:
    return StreamsGroupDescribeRequest(group_ids=list(names))


def _coordinated(listing: ListGroupsResponse, *responses: OffsetFetchResponse | Descriptions) -> tuple[Coordinated, ...]:
    """Merge the list of groups with their members and offsets. A consumer group that was deleted meanwhile is left out."""
    # A description's state replaces the listed one, because it matches the members and may be newer.
    by_id = {group.group_id: group for group in _listed(listing)}
    committed: dict[str, dict[TopicPartition, int]] = {}
    denied: set[str] = set()
    errors: dict[str, set[int]] = defaultdict(set)
    for response in responses:
        denied |= {group.group_id for group in response.groups if group.error_code == ErrorCode.GROUP_AUTHORIZATION_FAILED}
        for group_id, code in _partial_errors(response, by_id):
            errors[group_id].add(code)
        if isinstance(response, OffsetFetchResponse):
            committed = _committed(response)
        else:
            by_id |= {group_id: replace(by_id[group_id], **fields) for group_id, fields in _described_groups(response)}
    return tuple(
        replace(group, committed=committed.get(name, {}), is_denied=name in denied, blind_spot=_blind_spot(errors[name]))
        for name, group in by_id.items()
        if name in committed or name in denied or group.type == SHARE  # share groups commit no offsets
    )


def _partial_errors(response: OffsetFetchResponse | Descriptions, listed: Mapping[str, Coordinated]) -> Iterator[tuple[str, int]]:
    """Yield a group's id and the code of each error that leaves only a part of the group to be seen."""
    if isinstance(response, OffsetFetchResponse):
        for offsets_of_group in response.groups:
            partitions = [partition for topic in offsets_of_group.topics for partition in topic.partitions]
            yield from ((offsets_of_group.group_id, partition.error_code) for partition in partitions if partition.error_code)
        return
    for group in response.groups:
        # The description of a group without members would add nothing, unless it is refused because of a topic.
        is_needed = listed[group.group_id].state not in WITHOUT_MEMBERS
        if group.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED or (group.error_code in NOT_DESCRIBED and is_needed):
            yield group.group_id, group.error_code


def _blind_spot(error_codes: set[int]) -> BlindSpot | None:
    if ErrorCode.TOPIC_AUTHORIZATION_FAILED in error_codes:
        return BlindSpot.HIDDEN_TOPIC
    return BlindSpot.ERROR if error_codes else None


def _described_groups(response: Descriptions) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the id of each described group, and the fields of `Coordinated` to update."""
    for group in response.groups:
        if group.error_code in (*NOT_DESCRIBED, ErrorCode.GROUP_AUTHORIZATION_FAILED):
            continue
        _check(group.error_code)
        if isinstance(group, DescribedGroup):  # a classic group
            members = tuple(map(_member, group.members))
            subscription = _union([_subscription(member) for member in group.members])
            yield group.group_id, {"state": group.group_state, "members": members, **subscription}
        elif isinstance(group, StreamsGroup):
            yield group.group_id, _streams_fields(group)
        else:
            members = tuple(
                Member(member.member_id, member.client_id, member.client_host, _assigned(member.assignment.topic_partitions))
                for member in group.members
            )
            subscription = _union([_subscribed_names(member) for member in group.members])
            yield group.group_id, {"state": group.group_state, "members": members, "epoch": group.group_epoch, **subscription}


def _streams_fields(group: StreamsGroup) -> dict[str, Any]:
    """A member of a Streams group owns tasks. Each reads the partition of its number in every input topic of a subtopology."""
    subtopologies = group.topology.subtopologies if group.topology else None
    inputs = {
        part.subtopology_id: [*part.source_topics, *(topic.name for topic in part.repartition_source_topics)]
        for part in subtopologies or ()
    }
    members = []
    for member in group.members:
        tasks = [(task.subtopology_id, index) for task in member.assignment.active_tasks for index in task.partitions]
        assignment = sorted((topic, index) for subtopology, index in tasks for topic in inputs.get(subtopology, ()))
        members.append(Member(member.member_id, member.client_id, member.client_host, tuple(assignment)))
    topics = [topic for part in inputs.values() for topic in part]
    subscription = _union([topics] if members else [])
    return {"state": group.group_state, "members": tuple(members), "epoch": group.group_epoch, **subscription}


def _union(subscriptions: list[list[str]]) -> dict[str, Any]:
    topics = frozenset(topic for subscription in subscriptions for topic in subscription)
    return {"subscribed": topics, "is_subscription_known": bool(subscriptions) and all(subscriptions)}


def _subscribed_names(member: Any) -> list[str]:
    """The topics that a regular expression matches show only in the assignments. A share group's member has no target."""
    assignments = member.assignment, getattr(member, "target_assignment", member.assignment)
    assigned = [topic.topic_name for assignment in assignments for topic in assignment.topic_partitions]
    return [*member.subscribed_topic_names, *assigned]


def _subscription(member: DescribedGroupMember) -> list[str]:
    try:
        return decode_subscription(member.member_metadata).topics if member.member_metadata else []
    except MalformedMessage:
        return []


def _assigned(topics: Iterable[Any]) -> tuple[TopicPartition, ...]:
    return tuple(sorted((topic.topic_name, index) for topic in topics for index in topic.partitions))


def _member(member: DescribedGroupMember) -> Member:
    assignment: list[TopicPartition] = []
    # A client wrote these bytes, and the broker does not validate them. Malformed ones count as no assignment.
    with contextlib.suppress(MalformedMessage):
        assignment = decode_assignment(member.member_assignment)
    return Member(member.member_id, member.client_id, member.client_host, tuple(assignment))


def _committed(response: OffsetFetchResponse) -> dict[str, dict[TopicPartition, int]]:
    by_group = {}
    for group in response.groups:
        if group.error_code in (ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.GROUP_AUTHORIZATION_FAILED):
            continue
        _check(group.error_code)
        by_group[group.group_id] = {
            (topic.name, partition.partition_index): partition.committed_offset
            for topic in group.topics
            for partition in topic.partitions
            if partition.committed_offset >= 0
        }
    return by_group


def _check(code: int) -> None:
    if code != ErrorCode.NONE:
        raise KafkaError(error_of(code))
