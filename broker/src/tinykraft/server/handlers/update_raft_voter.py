"""UpdateRaftVoter (API key 82), version 0: a controller tells the Raft leader its endpoints and supported `kraft.version`s."""

from tinykraft_wire.protocol.messages.update_raft_voter import UpdateRaftVoterRequest

from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: UpdateRaftVoterRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    broker.quorum.handle_update_raft_voter(request, context)
    return DEFERRED  # the quorum sends the response through `context`
