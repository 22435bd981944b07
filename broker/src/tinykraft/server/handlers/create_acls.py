"""CreateAcls (API key 30), versions 1-3: add access control rules. It is forwarded to the controller.

A large request is sent in parts with the DENY rules first, so that no intermediate state allows more than the final one.
"""

from tinykraft_wire.protocol.acls import AclPermissionType
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.create_acls import CreateAclsRequest, CreateAclsResponse

from tinykraft.controller.acls import acl_of, refuse_create, unknown_element
from tinykraft.server.handler_support.in_parts import Lists, submit_in_order
from tinykraft.server.missing import ACLS
from tinykraft.server.services import DEFERRED, NodeServices, Reply, RequestContext


def handle(request: CreateAclsRequest, context: RequestContext, broker: NodeServices) -> Reply:
    if not broker.authorizer.is_enabled:
        broker.missing.note(context, ACLS)  # Logs the message `ACLS` (no authorizer is configured) once for each client.
        return refuse_create(request, KafkaError(ErrorCode.SECURITY_DISABLED, ACLS))
    if error := unknown_element(map(acl_of, request.creations)):
        return refuse_create(request, error)
    lists = Lists("creations", "results")  # The request's list field to split, and the response's to join.
    submit_in_order(request, context, broker, lists, is_late=lambda acl: acl.permission_type == AclPermissionType.ALLOW)
    return DEFERRED  # The response is sent later, through `context.respond`.


def refuse(request: CreateAclsRequest, version: int, error: KafkaError) -> CreateAclsResponse:
    """Build the error response. `api_table` calls this instead of `handle` if the client lacks the API's permission."""
    return refuse_create(request, error)
