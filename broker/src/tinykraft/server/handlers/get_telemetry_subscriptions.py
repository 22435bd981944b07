"""GetTelemetrySubscriptions (API key 71), version 0: asks for no metrics, as Kafka does without a subscription."""

from tinykraft_wire.protocol.messages.get_telemetry_subscriptions import (
    GetTelemetrySubscriptionsRequest,
    GetTelemetrySubscriptionsResponse,
)
from tinykraft_wire.protocol.types import ZERO_UUID

from tinykraft.server.services import BrokerServices, RequestContext

# These are Kafka's defaults. The codecs are zstd, lz4, gzip and snappy.
COMPRESSION_TYPES = (4, 3, 1, 2)
PUSH_INTERVAL_MS = 300_000
TELEMETRY_MAX_BYTES = 1024 * 1024


def handle(
    request: GetTelemetrySubscriptionsRequest, context: RequestContext, broker: BrokerServices
) -> GetTelemetrySubscriptionsResponse:
    is_new = request.client_instance_id == ZERO_UUID
    return GetTelemetrySubscriptionsResponse(
        client_instance_id=broker.randomness.uuid4() if is_new else request.client_instance_id,
        accepted_compression_types=list(COMPRESSION_TYPES),
        push_interval_ms=PUSH_INTERVAL_MS,
        telemetry_max_bytes=TELEMETRY_MAX_BYTES,
        delta_temporality=True,
    )
