"""Reads the settings of topics with DescribeConfigs, and names the operations that change a setting."""

from tinykraft_wire.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
)

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.failures import check
from tinykraft.metadata.image import TOPIC_RESOURCE

# Operations of IncrementalAlterConfigs.
SET, DELETE = 0, 1
MIN_ISR = "min.insync.replicas"


def topic_settings(cluster: Cluster, names: list[str]) -> dict[str, list[DescribeConfigsResourceResult]]:
    """Return all settings of each topic. Raises KafkaError if those of one cannot be read."""
    resources = [
        DescribeConfigsResource(resource_type=TOPIC_RESOURCE, resource_name=name, configuration_keys=None) for name in names
    ]
    response = cluster.any().ask(DescribeConfigsRequest(resources=resources), DescribeConfigsResponse)
    for result in response.results:
        check(result.error_code, f"settings of topic '{result.resource_name}'", result.error_message)
    return {result.resource_name: result.configs for result in response.results}


def min_isr_of(settings: list[DescribeConfigsResourceResult]) -> int:
    return next((int(setting.value or 1) for setting in settings if setting.name == MIN_ISR), 1)
