"""AlterPartition (API key 56), versions 2-3: a partition's leader asks the active controller to change the in-sync replicas."""

from tinykraft_wire.protocol.messages.alter_partition import AlterPartitionRequest

from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: AlterPartitionRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    context.mark_as_peer(request.broker_id)
    broker.local_controller.submit(request, context.api_version, context.respond)  # Refused unless this controller is active.
    return DEFERRED  # The response is sent later, through `context.respond`.
