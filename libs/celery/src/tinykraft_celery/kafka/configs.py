"""Reading and changing the settings of a topic or of a share group."""

from tinykraft_wire.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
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

RESOURCE_TYPES = {"topic": 2, "group": 32}
SIZE_LIMIT = "max.message.bytes"


def describe(cluster: Cluster, broker: Address, kind: str, name: str, keys: list[str]) -> dict[str, str | None]:
    """The settings as this broker knows them. `kind` is "topic" or "group"."""
    resource = DescribeConfigsResource(resource_type=RESOURCE_TYPES[kind], resource_name=name, configuration_keys=keys)
    result = cluster.ask(broker, DescribeConfigsRequest(resources=[resource]), DescribeConfigsResponse).results[0]
    check(result.error_code, "DescribeConfigs", f"{kind} {name}")
    return {config.name: config.value for config in result.configs}


def alter(cluster: Cluster, kind: str, name: str, settings: dict[str, str]) -> None:
    configs = [AlterableConfig(name=key, config_operation=0, value=value) for key, value in settings.items()]
    resource = AlterConfigsResource(resource_type=RESOURCE_TYPES[kind], resource_name=name, configs=configs)
    result = cluster.ask_any(IncrementalAlterConfigsRequest(resources=[resource]), IncrementalAlterConfigsResponse).responses[0]
    check(result.error_code, "AlterConfigs", f"{kind} {name}", result.error_message)


def raise_size_limit(cluster: Cluster, placement: Placement, size: int) -> None:
    """Let the topic take record batches of this size. A higher limit stays."""
    limit = describe(cluster, placement.leader(), "topic", placement.name, [SIZE_LIMIT]).get(SIZE_LIMIT)
    if int(limit or 0) < size:
        alter(cluster, "topic", placement.name, {SIZE_LIMIT: str(size)})
