"""The messages of Kafka's ListConfigResources API (key 74), which lists the resources that have settings.

Version 0 lists subscriptions to client metrics; v1 adds the other types (KIP-1142).
"""

from tinykraft_wire.protocol.message import Request, Response, Struct
from tinykraft_wire.protocol.types import array, int8, int16, int32, string


class ListConfigResourcesRequest(Request, key=74, versions="0-1", flexible="0+", listeners=("broker",)):
    """The types to list; none means all."""

    resource_types: list[int] = array(int8, versions="1+")


class ConfigResource(Struct):
    resource_name: str = string()
    resource_type: int = int8(versions="1+", default=16, ignorable=True)


class ListConfigResourcesResponse(Response, key=74, versions="0-1", flexible="0+"):
    """The resources of those types."""

    throttle_time_ms: int = int32()
    error_code: int = int16()
    config_resources: list[ConfigResource] = array(ConfigResource)
