"""BrokerHeartbeat (API key 63), versions 0-2: a broker renews its session with the active controller, or asks to shut down."""

from tinykraft_wire.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest

from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: BrokerHeartbeatRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    context.mark_as_peer(request.broker_id)
    broker.local_controller.submit(request, context.api_version, context.respond)  # Refused unless this controller is active.
    return DEFERRED  # The response is sent later, through `context.respond`.
