"""UpdateRaftVoter (API key 82), version 0: a voter reports its endpoints and supported levels to the leader."""

from tinykraft_wire.protocol.messages.update_raft_voter import UpdateRaftVoterRequest

from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: UpdateRaftVoterRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    broker.quorum.handle_update_raft_voter(request, context)
    return DEFERRED
