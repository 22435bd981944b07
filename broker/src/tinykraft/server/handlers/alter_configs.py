"""AlterConfigs (API key 33), versions 0-2: replace all settings of a resource. It is forwarded to the controller."""

from tinykraft_wire.protocol.messages.alter_configs import AlterConfigsRequest

from tinykraft.server.handler_support.in_parts import Lists, submit_in_parts
from tinykraft.server.handler_support.store_changes import refuse_bad_stores
from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: AlterConfigsRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    refuse_bad_stores(request, context, broker)  # Removes and rejects the invalid changes that only this broker can validate.
    lists = Lists("resources", "responses")  # A large request is split by the first field, and its results joined in the second.
    submit_in_parts(request, context, broker, lists, key=lambda resource: (resource.resource_type, resource.resource_name))
    return DEFERRED  # The response is sent later, through `context.respond`.
