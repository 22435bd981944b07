"""DescribeGroups (API key 15), versions 0-6: state, members and assignments of groups with the classic (JoinGroup) protocol."""

from tinykraft_wire.protocol.acls import ResourceType
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_groups import DescribedGroup, DescribeGroupsRequest, DescribeGroupsResponse

from tinykraft.authorizer.port import DESCRIBE_GROUP
from tinykraft.server.services import BrokerServices, RequestContext


def handle(request: DescribeGroupsRequest, context: RequestContext, broker: BrokerServices) -> DescribeGroupsResponse:
    request.groups, denied = broker.authorizer.divide(context, DESCRIBE_GROUP, request.groups)  # Keep only the permitted groups.
    response = broker.groups.describe_groups(request, context.api_version)
    if request.include_authorized_operations:
        for group in response.groups:
            if not group.error_code:
                group.authorized_operations = broker.authorizer.operations(context, ResourceType.GROUP, group.group_id)
    response.groups[:0] = [DescribedGroup(group_id=name, error_code=ErrorCode.GROUP_AUTHORIZATION_FAILED) for name in denied]
    return response
