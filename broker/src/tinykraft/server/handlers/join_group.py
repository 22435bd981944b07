"""JoinGroup (API key 11), versions 0-9: join or rejoin a group; handed to the group coordinator."""

from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse

from tinykraft.group.membership import Client
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext

NULL_PROTOCOL_SINCE = 7  # before this request version, the response's protocol name cannot be null


def handle(request: JoinGroupRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    def respond(response: JoinGroupResponse) -> None:
        if not response.protocol_name:
            response.protocol_name = None if context.api_version >= NULL_PROTOCOL_SINCE else ""
        context.respond(response)

    # Kafka shows hosts as Java prints them, with a slash.
    broker.groups.join_group(request, context.api_version, Client(context.client_id or "", f"/{context.client_host}"), respond)
    return DEFERRED


def refuse(request: JoinGroupRequest, version: int, error: KafkaError) -> JoinGroupResponse:
    """Build the error response for a client that lacks the permission. `api_table` calls this instead of `handle`."""
    return JoinGroupResponse(error_code=error.code, protocol_name=None if version >= NULL_PROTOCOL_SINCE else "")
