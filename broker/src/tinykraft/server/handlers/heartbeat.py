"""Heartbeat (API key 12), versions 0-4: a member of a classic group renews its session with the group coordinator."""

from tinykraft_wire.protocol.messages.heartbeat import HeartbeatRequest

from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext


def handle(request: HeartbeatRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    broker.groups.heartbeat(request, context.respond)
    return DEFERRED  # the coordinator sends the response, by calling `context.respond`
