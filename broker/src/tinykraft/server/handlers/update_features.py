"""UpdateFeatures (API key 57), versions 0-2: raise or lower the cluster's feature levels. It is forwarded to the controller."""

from tinykraft_wire.protocol.messages.update_features import UpdateFeaturesRequest

from tinykraft.server.handler_support.in_parts import forward
from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: UpdateFeaturesRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    forward(request, context, broker)
    return DEFERRED  # `forward` sends the controller's response to the client later
