"""DeleteShareGroupState (API key 86), version 0: a broker has the share coordinator delete a group's state of partitions."""

from tinykraft_wire.protocol.messages.delete_share_group_state import DeleteShareGroupStateRequest

from tinykraft.clock.slices import Steps
from tinykraft.server.handler_support.share_state import ask_coordinator, refuse
from tinykraft.server.services import BrokerServices, Reply, RequestContext

__all__ = ["handle", "refuse"]


def handle(request: DeleteShareGroupStateRequest, context: RequestContext, broker: BrokerServices) -> Reply | Steps[Reply]:
    return ask_coordinator(request, context, broker)
