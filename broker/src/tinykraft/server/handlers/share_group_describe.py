"""ShareGroupDescribe (API key 77), version 1: epochs, members and assignments of share groups."""

from tinykraft_wire.protocol.acls import ResourceType
from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.share_group_describe import (
    Assignment,
    DescribedGroup,
    Member,
    ShareGroupDescribeRequest,
    ShareGroupDescribeResponse,
    TopicPartitions,
)

from tinykraft.authorizer.port import DESCRIBE_GROUP
from tinykraft.clock.slices import Steps
from tinykraft.group.share.group import ShareMember
from tinykraft.metadata.image import MetadataImage
from tinykraft.server.handler_support.repeats import with_few_repeats
from tinykraft.server.handler_support.share_admin import check_request, shares_of
from tinykraft.server.handler_support.subscriptions import check_described
from tinykraft.server.services import BrokerServices, Reply, RequestContext


def handle(request: ShareGroupDescribeRequest, context: RequestContext, broker: BrokerServices) -> Steps[Reply]:
    groups = []
    for group_id in with_few_repeats(request.group_ids):
        try:
            check_request(len(request.group_ids), broker)  # raises if share groups are off, or the request names too many
            group = _describe(group_id, context, broker)
        except KafkaError as error:
            group = DescribedGroup(group_id=group_id, error_code=error.code, error_message=error.message)
        if request.include_authorized_operations and not group.error_code:
            group.authorized_operations = broker.authorizer.operations(context, ResourceType.GROUP, group_id)
        groups.append(group)
        yield  # let the event loop serve other requests
    return ShareGroupDescribeResponse(groups=groups)


def _describe(group_id: str, context: RequestContext, broker: BrokerServices) -> DescribedGroup:
    broker.authorizer.check(context, DESCRIBE_GROUP, group_id)
    group = shares_of(group_id, broker).find(group_id)  # raises unless this broker coordinates such a share group
    members = [_member(member, broker.metadata.image) for member in group.members.values()]
    # Refuse the whole group unless the client may describe every topic that is assigned in it.
    check_described((topic.topic_name for member in members for topic in member.assignment.topic_partitions), context, broker)
    return DescribedGroup(
        group_id=group_id,
        group_state=group.state.value,
        group_epoch=group.epoch,
        assignment_epoch=group.assignment_epoch,
        assignor_name=broker.config.value("group.share.assignors")[0],
        members=members,
    )


def _member(member: ShareMember, image: MetadataImage) -> Member:
    """Describe a member. Deleted topics are left out of its assignment."""
    topics = [
        TopicPartitions(topic_id=topic_id, topic_name=name, partitions=sorted(partitions))
        for topic_id, partitions in member.assigned.items()
        if (name := image.names_by_id.get(topic_id)) is not None
    ]
    return Member(
        member_id=member.member_id,
        rack_id=member.rack_id,
        member_epoch=member.epoch,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=sorted(member.subscribed_topic_names),
        assignment=Assignment(topic_partitions=topics),
    )
