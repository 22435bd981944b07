"""DeleteAcls (API key 31), versions 1-3: delete the access control rules that match filters. It is forwarded to the controller.

A large request is sent in parts, starting with the filters that remove only ALLOW rules, so that access never widens too early.
"""

from tinykraft_wire.protocol.acls import AclPermissionType
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest, DeleteAclsResponse

from tinykraft.controller.acls import exact_name, filter_of, refuse_delete, unknown_element
from tinykraft.server.handler_support.in_parts import Lists, submit_in_order
from tinykraft.server.missing import ACLS
from tinykraft.server.services import DEFERRED, NodeServices, Reply, RequestContext

# `in_parts` sizes the parts by a cost whose unit is one partition. Matching a filter against this many ACLs costs one unit.
ACLS_PER_PARTITION = 40


def handle(request: DeleteAclsRequest, context: RequestContext, broker: NodeServices) -> Reply:
    if not broker.authorizer.is_enabled:
        broker.missing.note(context, ACLS)  # Logs the message `ACLS` (no authorizer is configured) once for each client.
        return refuse_delete(request, KafkaError(ErrorCode.SECURITY_DISABLED, ACLS))
    if error := unknown_element(map(filter_of, request.filters)):
        return refuse_delete(request, error)

    def is_late(acl_filter: DeleteAclsFilter) -> bool:  # Whether it may remove DENY rules, and so is sent last.
        return acl_filter.permission_type != AclPermissionType.ALLOW

    def work(acl_filter: DeleteAclsFilter) -> int:  # Its cost: a filter without an exact resource name scans all ACLs.
        return len(broker.metadata.image.acls) // ACLS_PER_PARTITION if exact_name(filter_of(acl_filter)) is None else 0

    submit_in_order(request, context, broker, Lists("filters", "filter_results"), is_late=is_late, partitions=work)
    return DEFERRED  # The response is sent later, through `context.respond`.


def refuse(request: DeleteAclsRequest, version: int, error: KafkaError) -> DeleteAclsResponse:
    """Build the error response. `api_table` calls this instead of `handle` if the client lacks the API's permission."""
    return refuse_delete(request, error)
