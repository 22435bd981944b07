"""Queries for what only some groups need: the offsets of share groups, and whether a topic with lag is compacted."""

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

from tinykraft_cluster.connection import Connection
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
