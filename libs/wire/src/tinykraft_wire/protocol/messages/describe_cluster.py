"""The messages of Kafka's DescribeCluster API (key 60), which lists the brokers or the controllers of the cluster.

Version 1 distinguishes brokers from controllers; v2 shows fenced brokers.
"""

from tinykraft_wire.protocol.message import Request, Response, Struct
from tinykraft_wire.protocol.types import array, boolean, int8, int16, int32, string


class DescribeClusterRequest(
    Request,
    key=60,
    versions="0-2",
    flexible="0+",
    listeners=(
        "broker",
        "controller",
    ),
):
    include_cluster_authorized_operations: bool = boolean()
    endpoint_type: int = int8("1+", default=1)  # 1: brokers, 2: controllers
    include_fenced_brokers: bool = boolean("2+")


class DescribeClusterBroker(Struct):
    broker_id: int = int32()
    host: str = string()
    port: int = int32()
    rack: str | None = string(nullable="0+", default=None)
    is_fenced: bool = boolean("2+")


class DescribeClusterResponse(Response, key=60, versions="0-2", flexible="0+"):
    throttle_time_ms: int = int32()
    error_code: int = int16()
    error_message: str | None = string(nullable="0+", default=None)
    endpoint_type: int = int8("1+", default=1)  # 1: brokers, 2: controllers
    cluster_id: str = string()
    controller_id: int = int32(default=-1)
    brokers: list[DescribeClusterBroker] = array(DescribeClusterBroker)
    cluster_authorized_operations: int = int32(default=-2147483648)  # a bit field; the default means not requested
