"""StreamsGroupHeartbeat (API key 88), version 0: refused, since Kafka Streams groups are unsupported (like streams.version=0)."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse

from tinykraft.server.missing import STREAMS_GROUPS
from tinykraft.server.services import BrokerServices, RequestContext


def handle(
    request: StreamsGroupHeartbeatRequest, context: RequestContext, broker: BrokerServices
) -> StreamsGroupHeartbeatResponse:
    broker.missing.note(context, STREAMS_GROUPS)  # logs this message as a warning, once for each client
    return StreamsGroupHeartbeatResponse(error_code=ErrorCode.UNSUPPORTED_VERSION, error_message=STREAMS_GROUPS)
