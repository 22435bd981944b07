"""InitializeShareGroupState (API key 83), version 0: give share partitions a fresh state."""

from tinykraft_wire.protocol.messages.initialize_share_group_state import InitializeShareGroupStateRequest

from tinykraft.clock.slices import Steps
from tinykraft.server.services import BrokerServices, Reply, RequestContext
from tinykraft.server.share_state import ask_coordinator, refuse

__all__ = ["handle", "refuse"]


def handle(request: InitializeShareGroupStateRequest, context: RequestContext, broker: BrokerServices) -> Reply | Steps[Reply]:
    return ask_coordinator(request, context, broker)
