"""DescribeAcls (API key 29), versions 1-3: the ACLs that match a filter, by resource."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_acls import (
    AclDescription,
    DescribeAclsRequest,
    DescribeAclsResource,
    DescribeAclsResponse,
)

from tinykraft.clock.slices import Steps
from tinykraft.controller.acls import filter_of, unknown_element
from tinykraft.server.missing import ACLS
from tinykraft.server.services import NodeServices, Reply, RequestContext

ACLS_PER_STEP = 500


def handle(request: DescribeAclsRequest, context: RequestContext, broker: NodeServices) -> Reply | Steps[Reply]:
    if not broker.authorizer.is_enabled:
        # This is not logged, because tools such as `decommission` send the request to learn whether there are ACLs.
        return DescribeAclsResponse(error_code=ErrorCode.SECURITY_DISABLED, error_message=ACLS)
    return _describe(request, broker)


def _describe(request: DescribeAclsRequest, broker: NodeServices) -> Steps[Reply]:
    wanted = filter_of(request)
    if error := unknown_element([wanted]):  # Any other code that does not exist matches nothing.
        return DescribeAclsResponse(error_code=error.code, error_message=error.message)
    resources: dict[tuple[int, str, int], DescribeAclsResource] = {}
    for number, acl in enumerate(broker.metadata.image.acls.values(), 1):
        if number % ACLS_PER_STEP == 0:
            yield  # Lets other requests run; the connection resumes this generator.
        if not wanted.matches(acl):
            continue
        kind, name, pattern_type, principal, host, operation, permission_type = acl
        if (key := (kind, name, pattern_type)) not in resources:
            resources[key] = DescribeAclsResource(resource_type=kind, resource_name=name, pattern_type=pattern_type)
        entry = AclDescription(principal=principal, host=host, operation=operation, permission_type=permission_type)
        resources[key].acls.append(entry)
    return DescribeAclsResponse(resources=list(resources.values()))
