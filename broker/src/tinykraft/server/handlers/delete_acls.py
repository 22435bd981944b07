"""DeleteAcls (API key 31), versions 1-3: handed to the controller.

Many filters are applied in parts, those that remove only what allows first.
"""

from tinykraft_wire.protocol.acls import AclPermissionType
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest, DeleteAclsResponse

from tinykraft.controller.acls import exact_name, filter_of, refuse_delete
from tinykraft.server.handler_support.in_parts import Lists, submit_in_order
from tinykraft.server.missing import ACLS
from tinykraft.server.services import DEFERRED, NodeServices, Reply, RequestContext

# To hold a filter against so many ACLs is as much work as a partition is in `in_parts`.
ACLS_PER_PARTITION = 40


def handle(request: DeleteAclsRequest, context: RequestContext, broker: NodeServices) -> Reply:
    if not broker.authorizer.is_enabled:
        broker.missing.note(context, ACLS)
        return refuse_delete(request, KafkaError(ErrorCode.SECURITY_DISABLED, ACLS))

    def is_late(one: DeleteAclsFilter) -> bool:
        return one.permission_type != AclPermissionType.ALLOW

    def work(one: DeleteAclsFilter) -> int:
        return len(broker.metadata.image.acls) // ACLS_PER_PARTITION if exact_name(filter_of(one)) is None else 0

    submit_in_order(request, context, broker, Lists("filters", "filter_results"), is_late=is_late, partitions=work)
    return DEFERRED


def refuse(request: DeleteAclsRequest, version: int, error: KafkaError) -> DeleteAclsResponse:
    return refuse_delete(request, error)
