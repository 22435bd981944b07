"""DeleteGroups (API key 42), versions 0-2: delete groups without members; handed to the group coordinator."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.delete_groups import DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse

from tinykraft.authorizer.port import DELETE_GROUP
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext


def handle(request: DeleteGroupsRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    allowed, denied = broker.authorizer.divide(context, DELETE_GROUP, dict.fromkeys(request.groups_names))  # By permission.

    def respond(response: DeleteGroupsResponse) -> None:
        code = ErrorCode.GROUP_AUTHORIZATION_FAILED
        response.results += [DeletableGroupResult(group_id=group_id, error_code=code) for group_id in denied]
        context.respond(response)

    broker.groups.delete_groups(DeleteGroupsRequest(groups_names=allowed), respond)
    return DEFERRED  # The response is sent later, through `context.respond`.
