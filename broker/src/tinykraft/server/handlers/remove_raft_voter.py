"""RemoveRaftVoter (API key 81), version 0: remove a voter from the metadata quorum. A broker forwards it to the leader."""

from tinykraft_wire.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest

from tinykraft.server.handler_support.in_parts import forward
from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: RemoveRaftVoterRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    if context.listener_name in broker.config.controller_listener_names:
        broker.quorum.voter_changes.submit(request, context.respond)
    else:
        forward(request, context, broker)
    return DEFERRED  # the response is sent later, through `context.respond`
