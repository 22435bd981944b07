"""The messages of Kafka's AlterConfigs API (key 33), which replaces all settings of topics or brokers.

IncrementalAlterConfigs supersedes it (KIP-339).
"""

from tinykraft_wire.protocol.message import Request, Response, Struct
from tinykraft_wire.protocol.messages.incremental_alter_configs import AlterConfigsResourceResponse
from tinykraft_wire.protocol.types import array, boolean, int8, int32, string


class AlterableConfig(Struct):
    name: str = string()
    value: str | None = string(nullable="0+")


class AlterConfigsResource(Struct):
    resource_type: int = int8()
    resource_name: str = string()
    configs: list[AlterableConfig] = array(AlterableConfig)


class AlterConfigsRequest(Request, key=33, versions="0-2", flexible="2+", listeners=("broker", "controller")):
    """The new settings, resource by resource."""

    resources: list[AlterConfigsResource] = array(AlterConfigsResource)
    validate_only: bool = boolean()


class AlterConfigsResponse(Response, key=33, versions="0-2", flexible="2+"):
    throttle_time_ms: int = int32()
    responses: list[AlterConfigsResourceResponse] = array(AlterConfigsResourceResponse)
