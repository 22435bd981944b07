"""Reads and changes the configuration of a Kafka topic or share group."""

from tinykraft_wire.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
)
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)

from tinykraft_celery.cluster import Cluster, Placement
from tinykraft_celery.errors import check
from tinykraft_celery.options import Address
from tinykraft_celery.topics import FLUSH_MESSAGES, FLUSH_NEVER

RESOURCE_TYPES = {"topic": 2, "group": 32}  # The codes of Kafka's protocol.
SIZE_LIMIT = "max.message.bytes"
_SET_ON_TOPIC = 1  # Kafka's ConfigSource.DYNAMIC_TOPIC_CONFIG.


def describe(cluster: Cluster, broker: Address, kind: str, name: str, keys: list[str]) -> dict[str, str | None]:
    """Return these settings as one broker sees them. `kind` is "topic" or "group"."""
    return {config.name: config.value for config in _describe(cluster, broker, kind, name, keys)}


def overrides_of(cluster: Cluster, placement: Placement, keys: list[str]) -> dict[str, str | None]:
    """Return those of these settings that the topic has itself, and does not inherit from its broker."""
    found = _describe(cluster, placement.leader(), "topic", placement.name, keys)
    return {config.name: config.value for config in found if config.config_source == _SET_ON_TOPIC}


def _describe(cluster: Cluster, broker: Address, kind: str, name: str, keys: list[str]) -> list[DescribeConfigsResourceResult]:
    resource = DescribeConfigsResource(resource_type=RESOURCE_TYPES[kind], resource_name=name, configuration_keys=keys)
    result = cluster.ask(broker, DescribeConfigsRequest(resources=[resource]), DescribeConfigsResponse).results[0]
    check(result.error_code, "DescribeConfigs", f"{kind} {name}")
    return result.configs


def alter(cluster: Cluster, kind: str, name: str, settings: dict[str, str]) -> None:
    configs = [AlterableConfig(name=key, config_operation=0, value=value) for key, value in settings.items()]  # 0 is SET
    resource = AlterConfigsResource(resource_type=RESOURCE_TYPES[kind], resource_name=name, configs=configs)
    result = cluster.ask_any(IncrementalAlterConfigsRequest(resources=[resource]), IncrementalAlterConfigsResponse).responses[0]
    check(result.error_code, "AlterConfigs", f"{kind} {name}", result.error_message)


def raise_size_limit(cluster: Cluster, placement: Placement, size: int) -> None:
    """Raise the topic's `max.message.bytes` to `size`, unless it is already higher."""
    limit = describe(cluster, placement.leader(), "topic", placement.name, [SIZE_LIMIT]).get(SIZE_LIMIT)
    if int(limit or 0) < size:
        alter(cluster, "topic", placement.name, {SIZE_LIMIT: str(size)})


def turn_on_fsync(cluster: Cluster, placement: Placement) -> None:
    """Set the topic's `flush.messages` to 1 if it has Apache Kafka's default. Any other value is somebody's choice."""
    if describe(cluster, placement.leader(), "topic", placement.name, [FLUSH_MESSAGES]).get(FLUSH_MESSAGES) == FLUSH_NEVER:
        alter(cluster, "topic", placement.name, {FLUSH_MESSAGES: "1"})
