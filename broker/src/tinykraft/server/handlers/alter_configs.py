"""AlterConfigs (API key 33), versions 0-2: handed to the controller."""

from tinykraft_wire.protocol.messages.alter_configs import AlterConfigsRequest

from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext


def handle(request: AlterConfigsRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    broker.controller.submit(request, context.api_version, context.respond)
    return DEFERRED
