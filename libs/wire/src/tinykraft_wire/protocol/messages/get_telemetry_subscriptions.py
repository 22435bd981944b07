"""The messages of Kafka's GetTelemetrySubscriptions API (key 71), which tells a client which metrics to send (KIP-714)."""

from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.types import UUID, array, boolean, int8, int16, int32, string, uuid_


class GetTelemetrySubscriptionsRequest(Request, key=71, versions="0", flexible="0+", listeners=("broker",)):
    """With the zero id, the client asks to be assigned one."""

    client_instance_id: UUID = uuid_()


class GetTelemetrySubscriptionsResponse(Response, key=71, versions="0", flexible="0+"):
    """The wanted metrics, and how to send them."""

    throttle_time_ms: int = int32()
    error_code: int = int16()
    client_instance_id: UUID = uuid_()
    subscription_id: int = int32()
    accepted_compression_types: list[int] = array(int8)
    push_interval_ms: int = int32()
    telemetry_max_bytes: int = int32()
    delta_temporality: bool = boolean()
    requested_metrics: list[str] = array(string)
