"""Vote (API key 52), versions 0-2: a controller asks for a vote, or whether it would receive one (KIP-595, KIP-996)."""

from tinykraft_wire.protocol.messages.vote import VoteRequest

from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: VoteRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    broker.quorum.handle_vote(request, context)
    return DEFERRED  # the Raft quorum sends the response through `context`
