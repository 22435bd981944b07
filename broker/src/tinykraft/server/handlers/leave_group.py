"""LeaveGroup (API key 13), versions 0-5: members leave a group; handed to the group coordinator."""

from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest

from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext


def handle(request: LeaveGroupRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    broker.groups.leave_group(request, context.api_version, context.respond)
    return DEFERRED  # the coordinator sends the response, by calling `context.respond`
