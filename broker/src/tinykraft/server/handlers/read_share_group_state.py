"""ReadShareGroupState (API key 84), version 0: a partition's leader loads a share group's state from the share coordinator."""

from tinykraft_wire.protocol.messages.read_share_group_state import ReadShareGroupStateRequest

from tinykraft.clock.slices import Steps
from tinykraft.server.handler_support.share_state import ask_coordinator, refuse
from tinykraft.server.services import BrokerServices, Reply, RequestContext

__all__ = ["handle", "refuse"]  # `api_table` calls `refuse` to build the error response for an unauthorized client


def handle(request: ReadShareGroupStateRequest, context: RequestContext, broker: BrokerServices) -> Reply | Steps[Reply]:
    return ask_coordinator(request, context, broker)  # runs the request, partition by partition, on this node's share coordinator
