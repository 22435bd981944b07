"""AllocateProducerIds (API key 67), version 0: a broker requests a block of producer ids from the active controller."""

from tinykraft_wire.protocol.messages.allocate_producer_ids import AllocateProducerIdsRequest

from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: AllocateProducerIdsRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    context.mark_as_peer(request.broker_id)
    broker.local_controller.submit(request, context.api_version, context.respond)  # Refused unless this controller is active.
    return DEFERRED  # The response is sent later, through `context.respond`.
