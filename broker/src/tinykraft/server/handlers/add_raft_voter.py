"""AddRaftVoter (API key 80), versions 0-1: give a node a vote in the metadata quorum. A broker forwards it to the controller."""

from tinykraft_wire.protocol.messages.add_raft_voter import AddRaftVoterRequest

from tinykraft.server.handler_support.in_parts import forward
from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: AddRaftVoterRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    if context.listener_name in broker.config.controller_listener_names:
        broker.quorum.voter_changes.submit(request, context.respond)
    else:
        forward(request, context, broker)
    return DEFERRED  # The response is sent later, through `context.respond`.
