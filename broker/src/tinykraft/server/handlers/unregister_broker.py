"""UnregisterBroker (API key 64), version 0: handed to the controller."""

from tinykraft_wire.protocol.messages.unregister_broker import UnregisterBrokerRequest

from tinykraft.server.in_parts import forward
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext


def handle(request: UnregisterBrokerRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    forward(request, context, broker)
    return DEFERRED
