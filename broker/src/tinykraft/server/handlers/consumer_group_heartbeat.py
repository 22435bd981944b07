"""ConsumerGroupHeartbeat (API key 68), versions 0-1: refused, as by Kafka at group.version 0."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
)

from tinykraft.server.missing import CONSUMER_GROUPS
from tinykraft.server.services import BrokerServices, RequestContext


def handle(
    request: ConsumerGroupHeartbeatRequest, context: RequestContext, broker: BrokerServices
) -> ConsumerGroupHeartbeatResponse:
    broker.missing.note(context, CONSUMER_GROUPS)
    return ConsumerGroupHeartbeatResponse(error_code=ErrorCode.UNSUPPORTED_VERSION, error_message=CONSUMER_GROUPS)
