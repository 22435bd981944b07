"""IncrementalAlterConfigs (API key 44), versions 0-1: change individual settings. It is forwarded to the controller."""

from tinykraft_wire.protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest

from tinykraft.server.handler_support.in_parts import Lists, submit_in_parts
from tinykraft.server.handler_support.store_changes import refuse_bad_stores
from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: IncrementalAlterConfigsRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    # Only this broker can validate some changes, such as those to its security settings. Invalid ones get an error here.
    refuse_bad_stores(request, context, broker)
    # A large request is forwarded in parts. These are the request's field that is split, and the response's field that is joined.
    lists = Lists("resources", "responses")
    submit_in_parts(request, context, broker, lists, key=lambda resource: (resource.resource_type, resource.resource_name))
    return DEFERRED
