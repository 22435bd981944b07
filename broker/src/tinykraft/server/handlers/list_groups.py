"""ListGroups (API key 16), versions 0-5: all groups that this broker coordinates, or an error while some are being loaded."""

from collections.abc import Iterator

from tinykraft_wire.protocol.messages.list_groups import ListGroupsRequest

from tinykraft.authorizer.port import DESCRIBE_CLUSTER, DESCRIBE_GROUP
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext


def handle(request: ListGroupsRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    allows = broker.authorizer.allows
    sees_all = allows(context, DESCRIBE_CLUSTER, quiet=True)

    def is_visible(group_id: str) -> bool:
        return sees_all or allows(context, DESCRIBE_GROUP, group_id, quiet=True)

    def answer() -> Iterator[None]:
        context.respond((yield from broker.groups.list_groups_in_steps(request, is_visible)))

    broker.slices.add(answer())
    return DEFERRED
