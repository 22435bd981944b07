"""Queries a Kafka broker for the settings of a topic, and for the size of its partitions on the broker's disk."""

from dataclasses import dataclass

from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from tinykraft_wire.protocol.messages.describe_log_dirs import (
    DescribableLogDirTopic,
    DescribeLogDirsRequest,
    DescribeLogDirsResponse,
)

from tinykraft_cluster.connection import Connection

TOPIC_RESOURCE = 2
OF_THE_TOPIC = 1  # The config source DYNAMIC_TOPIC_CONFIG, which means that the topic itself sets the value.


@dataclass(frozen=True)
class Setting:
    """One setting of a topic. `value` is None if it is sensitive. `is_own` is True if it overrides the default for this topic."""

    name: str
    value: str | None
    is_own: bool


async def topic_settings(connection: Connection, topic: str) -> tuple[Setting, ...]:
    """Return a topic's settings by name, its own ones first. Raises KafkaError if the topic is unknown or access is denied."""
    resource = DescribeConfigsResource(resource_type=TOPIC_RESOURCE, resource_name=topic, configuration_keys=None)
    response = await connection.ask(DescribeConfigsRequest(resources=[resource]), DescribeConfigsResponse)
    (found,) = response.results
    if found.error_code != ErrorCode.NONE:
        raise KafkaError(error_of(found.error_code), found.error_message)
    settings = (Setting(config.name, config.value, config.config_source == OF_THE_TOPIC) for config in found.configs)
    return tuple(sorted(settings, key=lambda setting: (not setting.is_own, setting.name)))


async def partition_bytes(connection: Connection, topic: str, partitions: list[int]) -> dict[int, int]:
    """Return the size in bytes of this broker's replicas, by partition index. Raises KafkaError if the broker refuses."""
    asked = [DescribableLogDirTopic(topic=topic, partitions=partitions)]
    response = await connection.ask(DescribeLogDirsRequest(topics=asked), DescribeLogDirsResponse)
    if response.error_code != ErrorCode.NONE:
        raise KafkaError(error_of(response.error_code))
    return {
        partition.partition_index: partition.partition_size
        for directory in response.results
        for found in directory.topics
        for partition in found.partitions
        if not partition.is_future_key
    }
