"""WriteShareGroupState (API key 85), versions 0-1: a partition's leader stores a share group's progress with the coordinator."""

from tinykraft_wire.protocol.messages.write_share_group_state import WriteShareGroupStateRequest

from tinykraft.clock.slices import Steps
from tinykraft.server.handler_support.share_state import ask_coordinator, refuse
from tinykraft.server.services import BrokerServices, Reply, RequestContext

__all__ = ["handle", "refuse"]  # `api_table` calls `refuse` to build the error response for an unauthorized client


def handle(request: WriteShareGroupStateRequest, context: RequestContext, broker: BrokerServices) -> Reply | Steps[Reply]:
    return ask_coordinator(request, context, broker)  # runs the request, partition by partition, on this node's share coordinator
