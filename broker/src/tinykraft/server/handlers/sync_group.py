"""SyncGroup (API key 14), versions 0-5: the group coordinator distributes the partition assignment after a rebalance."""

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse

from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext

PROTOCOL_SINCE = 5  # from this version on, a request must name the group's protocol type and protocol


def handle(request: SyncGroupRequest, context: RequestContext, broker: BrokerServices) -> SyncGroupResponse | Deferred:
    if _lacks_protocol(request, context.api_version):
        return SyncGroupResponse(error_code=ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
    broker.groups.sync_group(request, context.respond)
    return DEFERRED  # the coordinator sends the response, by calling `context.respond`


def refuse(request: SyncGroupRequest, version: int, error: KafkaError) -> SyncGroupResponse:
    """Build the response to an unauthorized request. As in Kafka, a missing protocol takes precedence."""
    code = ErrorCode.INCONSISTENT_GROUP_PROTOCOL if _lacks_protocol(request, version) else error.code
    return SyncGroupResponse(error_code=code)


def _lacks_protocol(request: SyncGroupRequest, version: int) -> bool:
    return version >= PROTOCOL_SINCE and None in (request.protocol_type, request.protocol_name)
