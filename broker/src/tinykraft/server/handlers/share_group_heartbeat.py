"""ShareGroupHeartbeat (API key 76), version 1: refused, as by Kafka at share.version 0."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse

from tinykraft.server.missing import SHARE_GROUPS
from tinykraft.server.services import BrokerServices, RequestContext


def handle(request: ShareGroupHeartbeatRequest, context: RequestContext, broker: BrokerServices) -> ShareGroupHeartbeatResponse:
    broker.missing.note(context, SHARE_GROUPS)
    return ShareGroupHeartbeatResponse(error_code=ErrorCode.UNSUPPORTED_VERSION, error_message=SHARE_GROUPS)
