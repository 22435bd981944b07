"""BeginQuorumEpoch (API key 53), versions 0-1: a new leader of the quorum announces itself (KIP-595)."""

from tinykraft_wire.protocol.messages.begin_quorum_epoch import BeginQuorumEpochRequest

from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: BeginQuorumEpochRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    broker.quorum.handle_begin_quorum_epoch(request, context)
    return DEFERRED  # The response is sent later, through `context.respond`.
