"""UnregisterBroker (API key 64), version 0: remove a broker's registration. It is forwarded to the controller."""

from tinykraft_wire.protocol.messages.unregister_broker import UnregisterBrokerRequest

from tinykraft.server.handler_support.in_parts import forward
from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: UnregisterBrokerRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    forward(request, context, broker)
    return DEFERRED  # `forward` sends the controller's response to the client later
