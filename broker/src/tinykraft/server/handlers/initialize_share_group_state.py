"""InitializeShareGroupState (API key 83), version 0: a broker asks to reset a share group's delivery state in some partitions."""

from tinykraft_wire.protocol.messages.initialize_share_group_state import InitializeShareGroupStateRequest

from tinykraft.clock.slices import Steps
from tinykraft.server.handler_support.share_state import ask_coordinator, refuse
from tinykraft.server.services import BrokerServices, Reply, RequestContext

__all__ = ["handle", "refuse"]  # `api_table` calls `refuse` to build the error response for an unauthorized client


def handle(request: InitializeShareGroupStateRequest, context: RequestContext, broker: BrokerServices) -> Reply | Steps[Reply]:
    return ask_coordinator(request, context, broker)  # runs the request, partition by partition, on this node's share coordinator
