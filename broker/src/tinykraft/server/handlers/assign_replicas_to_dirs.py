"""AssignReplicasToDirs (API key 73), version 0: a broker tells the controller which log directory holds each of its replicas."""

from tinykraft_wire.protocol.messages.assign_replicas_to_dirs import AssignReplicasToDirsRequest

from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: AssignReplicasToDirsRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    broker.local_controller.submit(request, context.api_version, context.respond)  # Refused unless this controller is active.
    return DEFERRED  # The response is sent later, through `context.respond`.
