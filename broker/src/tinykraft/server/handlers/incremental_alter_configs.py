"""IncrementalAlterConfigs (API key 44), versions 0-1: change individual settings. It is forwarded to the controller."""

from tinykraft_wire.protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest

from tinykraft.server.handler_support.in_parts import Lists, submit_in_parts
from tinykraft.server.handler_support.store_changes import refuse_bad_stores
from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: IncrementalAlterConfigsRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    refuse_bad_stores(request, context, broker)
    lists = Lists("resources", "responses")
    submit_in_parts(request, context, broker, lists, key=lambda resource: (resource.resource_type, resource.resource_name))
    return DEFERRED
