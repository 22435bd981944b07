"""DeleteShareGroupState (API key 86), version 0: a broker asks the share coordinator to delete a share group's progress."""

from tinykraft_wire.protocol.messages.delete_share_group_state import DeleteShareGroupStateRequest

from tinykraft.clock.slices import Steps  # A generator, which lets other requests run while a large one is handled.
from tinykraft.server.handler_support.share_state import ask_coordinator, refuse
from tinykraft.server.services import BrokerServices, Reply, RequestContext

__all__ = ["handle", "refuse"]  # `api_table` calls `refuse` to build the response if the sender lacks the permission.


def handle(request: DeleteShareGroupStateRequest, context: RequestContext, broker: BrokerServices) -> Reply | Steps[Reply]:
    return ask_coordinator(request, context, broker)
