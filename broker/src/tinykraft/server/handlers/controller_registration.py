"""ControllerRegistration (API key 70), version 0: a controller registers its endpoints and features with the active one."""

from tinykraft_wire.protocol.messages.controller_registration import ControllerRegistrationRequest

from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: ControllerRegistrationRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    broker.local_controller.submit(request, context.api_version, context.respond)  # Refused unless this controller is active.
    return DEFERRED  # The response is sent later, through `context.respond`.
