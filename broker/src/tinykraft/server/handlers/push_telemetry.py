"""PushTelemetry (API key 72), version 0: refused, since this broker subscribes to no metrics of clients."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.push_telemetry import PushTelemetryRequest, PushTelemetryResponse
from tinykraft_wire.protocol.types import ZERO_UUID

from tinykraft.server.services import BrokerServices, RequestContext


def handle(request: PushTelemetryRequest, context: RequestContext, broker: BrokerServices) -> PushTelemetryResponse:
    if request.client_instance_id == ZERO_UUID:
        return PushTelemetryResponse(error_code=ErrorCode.INVALID_REQUEST)
    # The client then asks for its subscription again, and learns that no metrics are wanted.
    return PushTelemetryResponse(error_code=ErrorCode.UNKNOWN_SUBSCRIPTION_ID)
