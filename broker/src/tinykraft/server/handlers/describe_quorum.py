"""DescribeQuorum (API key 55), versions 0-2: leader, voters and observers of the metadata quorum.

A broker returns the response of the active controller; a controller that is not active refuses the request.
"""

from tinykraft_wire.protocol.messages.describe_quorum import DescribeQuorumRequest

from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: DescribeQuorumRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    relay = context.listener_name not in broker.config.controller_listener_names  # True if the client asked a broker
    broker.quorum.handle_describe_quorum(request, context, relay=relay)
    return DEFERRED  # the quorum sends the response through `context`
