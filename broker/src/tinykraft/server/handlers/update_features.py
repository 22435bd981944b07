"""UpdateFeatures (API key 57), versions 0-2: handed to the controller."""

from tinykraft_wire.protocol.messages.update_features import UpdateFeaturesRequest

from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext


def handle(request: UpdateFeaturesRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    broker.controller.submit(request, context.api_version, context.respond)
    return DEFERRED
