"""ListGroups (API key 16), versions 0-5: all groups that this broker coordinates, or an error while some are being loaded."""

from tinykraft_wire.protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse

from tinykraft.authorizer.port import DESCRIBE_CLUSTER, DESCRIBE_GROUP
from tinykraft.server.services import BrokerServices, RequestContext


def handle(request: ListGroupsRequest, context: RequestContext, broker: BrokerServices) -> ListGroupsResponse:
    response, allows = broker.groups.list_groups(request), broker.authorizer.allows
    if not allows(context, DESCRIBE_CLUSTER, quiet=True):
        response.groups = [group for group in response.groups if allows(context, DESCRIBE_GROUP, group.group_id, quiet=True)]
    return response
