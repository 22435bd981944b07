"""ElectLeaders (API key 43), versions 0-2: run a preferred or unclean leader election. It is forwarded to the controller."""

from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse

from tinykraft.controller.leaders import refuse_elections
from tinykraft.server.handler_support.in_parts import forward
from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: ElectLeadersRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    forward(request, context, broker)
    return DEFERRED  # `forward` sends the controller's response to the client later


def refuse(request: ElectLeadersRequest, version: int, error: KafkaError) -> ElectLeadersResponse:
    """Build the error response for a client that lacks the permission. `api_table` calls this instead of `handle`."""
    return refuse_elections(request, error)
