"""StreamsGroupDescribe (API key 89), version 0: refused, as by Kafka at streams.version 0."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.streams_group_describe import (
    DescribedGroup,
    StreamsGroupDescribeRequest,
    StreamsGroupDescribeResponse,
)

from tinykraft.authorizer.port import DESCRIBE_GROUP
from tinykraft.clock.slices import Steps
from tinykraft.server.missing import STREAMS_GROUPS
from tinykraft.server.services import BrokerServices, Reply, RequestContext


def handle(request: StreamsGroupDescribeRequest, context: RequestContext, broker: BrokerServices) -> Steps[Reply]:
    """A missing permission is reported first, as for the heartbeat and as by a Kafka that has streams groups."""
    broker.missing.note(context, STREAMS_GROUPS)
    groups = []
    for group_id in dict.fromkeys(request.group_ids):
        is_allowed = broker.authorizer.allows(context, DESCRIBE_GROUP, group_id)
        code = ErrorCode.UNSUPPORTED_VERSION if is_allowed else ErrorCode.GROUP_AUTHORIZATION_FAILED
        groups.append(DescribedGroup(group_id=group_id, error_code=code))
        yield
    return StreamsGroupDescribeResponse(groups=groups)
