"""Reads the settings of topics, brokers and groups with DescribeConfigs, and names the operations that change a setting."""

from collections.abc import Collection, Iterable

from tinykraft_wire.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
    DescribeConfigsResult,
)

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.wire import Connection
from tinykraft.cli.failures import check
from tinykraft.metadata.image import TOPIC_RESOURCE

SET, DELETE = 0, 1  # Operations of IncrementalAlterConfigs.
MIN_ISR = "min.insync.replicas"


def describe_configs(
    node: Connection, kind: int, names: Iterable[str], keys: Collection[str] | None = None, *, synonyms: bool = False
) -> list[DescribeConfigsResult]:
    """Return the settings in `keys`, or all, of the named resources of one type. The caller checks each result's error."""
    wanted = None if keys is None else list(keys)
    resources = [DescribeConfigsResource(resource_type=kind, resource_name=name, configuration_keys=wanted) for name in names]
    return node.ask(DescribeConfigsRequest(resources=resources, include_synonyms=synonyms), DescribeConfigsResponse).results


def topic_settings(cluster: Cluster, names: list[str]) -> dict[str, list[DescribeConfigsResourceResult]]:
    """Return all settings of each topic. Raises KafkaError if those of one cannot be read."""
    results = describe_configs(cluster.any(), TOPIC_RESOURCE, names)
    for result in results:
        check(result.error_code, f"settings of topic '{result.resource_name}'", result.error_message)
    return {result.resource_name: result.configs for result in results}


def min_isr_of(settings: list[DescribeConfigsResourceResult]) -> int:
    return next((int(setting.value or 1) for setting in settings if setting.name == MIN_ISR), 1)
