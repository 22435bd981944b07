"""Queries that only some groups need: the offsets of share groups, commits' metadata, and whether a topic is compacted."""

from collections.abc import Iterable
from typing import NamedTuple

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from tinykraft_wire.protocol.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsResponse,
)
from tinykraft_wire.protocol.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
    OffsetFetchResponse,
)

from tinykraft_cluster.connection import Connection
from tinykraft_cluster.queries import OFFSET_FETCH_VERSION
from tinykraft_cluster.settings import TOPIC_RESOURCE
from tinykraft_cluster.values import TopicPartition


class ShareOffset(NamedTuple):
    """A share group's start offset and lag in a partition. Each is negative if the broker does not know it."""

    start: int
    lag: int


# By group id and partition. None stands for a partition whose share coordinator gave an error.
ShareOffsets = dict[str, dict[TopicPartition, ShareOffset | None]]


async def share_offsets(group_ids: Iterable[str], connection: Connection) -> ShareOffsets:
    """Return the offsets of share groups that this broker coordinates. A group with an error is left out."""
    groups = [DescribeShareGroupOffsetsRequestGroup(group_id=group_id, topics=None) for group_id in group_ids]
    response = await connection.ask(DescribeShareGroupOffsetsRequest(groups=groups), DescribeShareGroupOffsetsResponse)
    return {
        group.group_id: {
            (topic.topic_name, state.partition_index): None if state.error_code else ShareOffset(state.start_offset, state.lag)
            for topic in group.topics
            for state in topic.partitions
        }
        for group in response.groups
        if group.error_code == ErrorCode.NONE
    }


async def compaction(topics: Iterable[str], connection: Connection) -> dict[str, bool | None]:
    """Return whether each topic is compacted, or None if this client may not read its settings."""
    resources = [
        DescribeConfigsResource(resource_type=TOPIC_RESOURCE, resource_name=topic, configuration_keys=["cleanup.policy"])
        for topic in topics
    ]
    response = await connection.ask(DescribeConfigsRequest(resources=resources), DescribeConfigsResponse)
    compacted: dict[str, bool | None] = {}
    for result in response.results:
        if result.error_code == ErrorCode.NONE:
            compacted[result.resource_name] = any("compact" in (config.value or "") for config in result.configs)
        elif result.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
            compacted[result.resource_name] = None
    return compacted


async def commit_metadata(connection: Connection, group_ids: Iterable[str], partition: TopicPartition) -> dict[str, str]:
    """Return the metadata of each group's last commit in the partition. A group with an error is left out. Needs Kafka 3.0."""
    topic_name, index = partition
    topics = [OffsetFetchRequestTopics(name=topic_name, partition_indexes=[index])]
    request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=group_id, topics=topics) for group_id in group_ids])
    response = await connection.ask(request, OffsetFetchResponse, version_max=OFFSET_FETCH_VERSION)
    return {
        group.group_id: commit.metadata or ""
        for group in response.groups
        for topic in group.topics
        for commit in topic.partitions
        if group.error_code == commit.error_code == ErrorCode.NONE
    }
