"""ListGroups (API key 16), versions 0-5: all groups that this broker coordinates, or an error while some are being loaded."""

from tinykraft_wire.protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse

from tinykraft.authorizer.port import DESCRIBE_CLUSTER, DESCRIBE_GROUP
from tinykraft.clock.slices import Steps, finish
from tinykraft.server.services import BrokerServices, RequestContext

GROUPS_AT_ONCE = 1000  # more groups are listed in steps, between which the event loop serves other requests


def handle(
    request: ListGroupsRequest, context: RequestContext, broker: BrokerServices
) -> ListGroupsResponse | Steps[ListGroupsResponse]:
    allows = broker.authorizer.allows
    sees_all = allows(context, DESCRIBE_CLUSTER, quiet=True)

    def is_visible(group_id: str) -> bool:
        return sees_all or allows(context, DESCRIBE_GROUP, group_id, quiet=True)

    steps = broker.groups.list_groups_in_steps(request, is_visible)
    # `machines` has one coordinator for each partition of `__consumer_offsets` that this broker leads.
    count = sum(len(coordinator.shard.groups) for coordinator in broker.groups.runtime.machines.values())
    return finish(steps) if count <= GROUPS_AT_ONCE else steps  # `finish` runs the generator to its end at once
