"""ReadShareGroupStateSummary (API key 87), versions 0-1: a broker reads a share group's start offsets from the coordinator."""

from tinykraft_wire.protocol.messages.read_share_group_state_summary import ReadShareGroupStateSummaryRequest

from tinykraft.clock.slices import Steps
from tinykraft.server.handler_support.share_state import ask_coordinator, refuse
from tinykraft.server.services import BrokerServices, Reply, RequestContext

__all__ = ["handle", "refuse"]  # `api_table` calls `refuse` to build the error response for an unauthorized client


def handle(request: ReadShareGroupStateSummaryRequest, context: RequestContext, broker: BrokerServices) -> Reply | Steps[Reply]:
    return ask_coordinator(request, context, broker)  # runs the request, partition by partition, on this node's share coordinator
