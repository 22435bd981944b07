"""ConsumerGroupDescribe (API key 69), versions 0-1: epochs, members and assignments of consumer groups.

Admin clients try this first, and fall back to DescribeGroups on GROUP_ID_NOT_FOUND or UNSUPPORTED_VERSION, so neither is logged.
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
from tinykraft.clock.slices import Steps
from tinykraft.group.consumer.describe import described
from tinykraft.metadata.features import why_no_consumer_groups
from tinykraft.server.handler_support.repeats import with_few_repeats
from tinykraft.server.handler_support.subscriptions import check_described
from tinykraft.server.services import BrokerServices, Reply, RequestContext


def handle(request: ConsumerGroupDescribeRequest, context: RequestContext, broker: BrokerServices) -> Steps[Reply]:
    groups: list[DescribedGroup] = []
    for group_id in with_few_repeats(request.group_ids):
        if groups:
            yield  # Lets other requests run between two groups.
        try:
            group = _describe(group_id, context, broker)
        except KafkaError as error:
            group = DescribedGroup(group_id=group_id, error_code=error.code, error_message=error.message)
        if request.include_authorized_operations and not group.error_code:
            group.authorized_operations = broker.authorizer.operations(context, ResourceType.GROUP, group_id)
        groups.append(group)
    # Kafka lists the groups that the client may not describe first.
    groups.sort(key=lambda group: group.error_code != ErrorCode.GROUP_AUTHORIZATION_FAILED)
    return ConsumerGroupDescribeResponse(groups=groups)


def _describe(group_id: str, context: RequestContext, broker: BrokerServices) -> DescribedGroup:
    if (why := why_no_consumer_groups(broker.metadata.image, broker.config)) is not None:
        raise KafkaError(ErrorCode.UNSUPPORTED_VERSION, why)
    if not broker.authorizer.allows(context, DESCRIBE_GROUP, group_id):
        raise KafkaError(ErrorCode.GROUP_AUTHORIZATION_FAILED)
    if not group_id:
        raise KafkaError(ErrorCode.INVALID_GROUP_ID)
    consumers = broker.groups.runtime.find(group_id).consumers  # Raises unless this broker is the group's coordinator.
    group = described(consumers.find(group_id), consumers.assignors, broker.metadata.image)
    check_described(_topics(group), context, broker)  # Raises unless the client may describe all of these topics.
    return group


def _topics(group: DescribedGroup) -> Iterator[str]:
    for member in group.members:
        for topic in (*member.assignment.topic_partitions, *member.target_assignment.topic_partitions):
            yield topic.topic_name
