"""StreamsGroupDescribe (API key 89), version 0: refused, since Kafka Streams groups are unsupported (like streams.version=0)."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.streams_group_describe import (
    DescribedGroup,
    StreamsGroupDescribeRequest,
    StreamsGroupDescribeResponse,
)

from tinykraft.authorizer.port import DESCRIBE_GROUP
from tinykraft.clock.slices import Steps
from tinykraft.server.handler_support.repeats import with_few_repeats
from tinykraft.server.missing import STREAMS_GROUPS
from tinykraft.server.services import BrokerServices, Reply, RequestContext


def handle(request: StreamsGroupDescribeRequest, context: RequestContext, broker: BrokerServices) -> Steps[Reply]:
    """Return an error for each group. An authorization error takes precedence, as in a Kafka that has streams groups."""
    broker.missing.note(context, STREAMS_GROUPS)  # logs a warning, once for each client
    groups = []
    for group_id in with_few_repeats(request.group_ids):
        is_allowed = broker.authorizer.allows(context, DESCRIBE_GROUP, group_id)
        code = ErrorCode.UNSUPPORTED_VERSION if is_allowed else ErrorCode.GROUP_AUTHORIZATION_FAILED
        groups.append(DescribedGroup(group_id=group_id, error_code=code))
        yield  # let the event loop serve other requests
    return StreamsGroupDescribeResponse(groups=groups)
