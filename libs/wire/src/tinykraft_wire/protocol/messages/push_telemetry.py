"""The messages of Kafka's PushTelemetry API (key 72), which sends a client's metrics to the broker (KIP-714)."""

from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.types import UUID, blob, boolean, int8, int16, int32, uuid_


class PushTelemetryRequest(Request, key=72, versions="0", flexible="0+", listeners=("broker",)):
    """Metrics in OpenTelemetry's format."""

    client_instance_id: UUID = uuid_()
    subscription_id: int = int32()
    terminating: bool = boolean()
    compression_type: int = int8()
    metrics: bytes = blob()


class PushTelemetryResponse(Response, key=72, versions="0", flexible="0+"):
    """Whether the metrics were accepted."""

    throttle_time_ms: int = int32()
    error_code: int = int16()
