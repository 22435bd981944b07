"""BrokerRegistration (API key 62), versions 0-4: a starting broker registers with the active controller."""

from tinykraft_wire.protocol.messages.broker_registration import BrokerRegistrationRequest

from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: BrokerRegistrationRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    context.mark_as_peer(request.broker_id)
    broker.local_controller.submit(request, context.api_version, context.respond)  # Refused unless this controller is active.
    return DEFERRED  # The response is sent later, through `context.respond`.
