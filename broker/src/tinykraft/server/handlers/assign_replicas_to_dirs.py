"""AssignReplicasToDirs (API key 73), version 0: a broker reports log directories to the active controller."""

from tinykraft_wire.protocol.messages.assign_replicas_to_dirs import AssignReplicasToDirsRequest

from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: AssignReplicasToDirsRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    broker.local_controller.submit(request, context.api_version, context.respond)
    return DEFERRED
