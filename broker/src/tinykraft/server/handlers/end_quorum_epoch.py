"""EndQuorumEpoch (API key 54), versions 0-1: the leader of the controllers' Raft quorum tells them that it resigns (KIP-595)."""

from tinykraft_wire.protocol.messages.end_quorum_epoch import EndQuorumEpochRequest

from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: EndQuorumEpochRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    broker.quorum.handle_end_quorum_epoch(request, context)
    return DEFERRED  # the quorum sends the response through `context`
