"""ConsumerGroupDescribe (API key 69), versions 0-1: epochs, members and assignments of consumer groups.

Admin clients ask this first, and DescribeGroups after GROUP_ID_NOT_FOUND or UNSUPPORTED_VERSION. So a refusal is not logged.
"""

from collections.abc import Iterator

from tinykraft_wire.protocol.acls import ResourceType
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.consumer_group_describe import (
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
    DescribedGroup,
)

from tinykraft.authorizer.port import DESCRIBE_GROUP
from tinykraft.group.consumer.describe import described
from tinykraft.metadata.features import why_no_consumer_groups
from tinykraft.server.services import BrokerServices, RequestContext
from tinykraft.server.subscriptions import check_described


def handle(
    request: ConsumerGroupDescribeRequest, context: RequestContext, broker: BrokerServices
) -> ConsumerGroupDescribeResponse:
    """A group that is named twice is described once: a short request must not make a response without bound."""
    group_ids = list(dict.fromkeys(request.group_ids))
    if (why := why_no_consumer_groups(broker.metadata.image, broker.config)) is not None:
        return ConsumerGroupDescribeResponse(groups=[_refused(one, ErrorCode.UNSUPPORTED_VERSION, why) for one in group_ids])
    allowed, denied = broker.authorizer.divide(context, DESCRIBE_GROUP, group_ids)
    groups = [_refused(one, ErrorCode.GROUP_AUTHORIZATION_FAILED) for one in denied]
    for group_id in allowed:
        try:
            group = _describe(group_id, context, broker)
        except KafkaError as error:
            group = _refused(group_id, error.code, error.message)
        if request.include_authorized_operations and not group.error_code:
            group.authorized_operations = broker.authorizer.operations(context, ResourceType.GROUP, group_id)
        groups.append(group)
    return ConsumerGroupDescribeResponse(groups=groups)


def _describe(group_id: str, context: RequestContext, broker: BrokerServices) -> DescribedGroup:
    if not group_id:
        raise KafkaError(ErrorCode.INVALID_GROUP_ID)
    consumers = broker.groups.runtime.find(group_id).consumers
    group = described(consumers.find(group_id), consumers.assignors, broker.metadata.image)
    check_described(_topics(group), context, broker)
    return group


def _topics(group: DescribedGroup) -> Iterator[str]:
    for member in group.members:
        for topic in (*member.assignment.topic_partitions, *member.target_assignment.topic_partitions):
            yield topic.topic_name


def _refused(group_id: str, code: ErrorCode, message: str | None = None) -> DescribedGroup:
    return DescribedGroup(group_id=group_id, error_code=code, error_message=message)
