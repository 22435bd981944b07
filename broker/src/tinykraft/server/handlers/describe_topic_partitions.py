"""DescribeTopicPartitions (API key 75), version 0: partitions page by page. Source: ``DescribeTopicPartitionsRequestHandler``."""

from collections.abc import Iterable

from tinykraft_wire.protocol.acls import ResourceType
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.describe_topic_partitions import (
    Cursor,
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponsePartition,
    DescribeTopicPartitionsResponseTopic,
)

from tinykraft.authorizer.port import DESCRIBE_TOPIC
from tinykraft.metadata import topic_names
from tinykraft.metadata.image import PartitionImage, TopicImage
from tinykraft.server.services import BrokerServices, RequestContext


def handle(
    request: DescribeTopicPartitionsRequest, context: RequestContext, broker: BrokerServices
) -> DescribeTopicPartitionsResponse:
    try:
        names, cursor = _names(request, broker)
    except KafkaError as error:
        refused = [DescribeTopicPartitionsResponseTopic(error_code=error.code, name=topic.name) for topic in request.topics]
        return DescribeTopicPartitionsResponse(topics=refused)
    denied: list[str] = []  # a named topic that is denied gets an error; in a listing of all topics it is left out
    if request.topics:
        names, denied = broker.authorizer.divide(context, DESCRIBE_TOPIC, names)  # into allowed and denied
    allowed = (name for name in names if broker.authorizer.allows(context, DESCRIBE_TOPIC, name, quiet=True))
    response = _page(allowed, cursor, request, context, broker)
    for topic in response.topics:
        topic.topic_authorized_operations = broker.authorizer.operations(context, ResourceType.TOPIC, topic.name or "")
    code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
    response.topics += [DescribeTopicPartitionsResponseTopic(error_code=code, name=name) for name in denied]
    return response


def _page(
    names: Iterable[str],
    cursor: Cursor | None,
    request: DescribeTopicPartitionsRequest,
    context: RequestContext,
    broker: BrokerServices,
) -> DescribeTopicPartitionsResponse:
    """Describe the topics up to the partition limit. If partitions remain, `next_cursor` names the first of them."""
    left = max(min(broker.config.max_request_partition_size_limit, request.response_partition_limit), 1)
    found: list[DescribeTopicPartitionsResponseTopic] = []
    for name in names:
        if left <= 0:
            return DescribeTopicPartitionsResponse(topics=found, next_cursor=Cursor(topic_name=name, partition_index=0))
        topic = broker.metadata.image.topics.get(name)
        if topic is None:
            found.append(_missing(name))
            continue
        first = cursor.partition_index if cursor is not None and cursor.topic_name == name else 0
        page = [index for index in sorted(topic.partitions) if index >= first]
        found.append(_topic(topic, page[:left], context, broker))
        if len(page) > left:
            return DescribeTopicPartitionsResponse(topics=found, next_cursor=Cursor(topic_name=name, partition_index=page[left]))
        left -= len(page)
    return DescribeTopicPartitionsResponse(topics=found)


def _names(request: DescribeTopicPartitionsRequest, broker: BrokerServices) -> tuple[list[str], Cursor | None]:
    """The requested topics from the cursor on, in order; all topics when the request names none."""
    cursor = request.cursor
    start = cursor.topic_name if cursor is not None else ""
    given = [topic.name for topic in request.topics]
    names = sorted(name for name in set(given or broker.metadata.image.topics) if name >= start)
    if cursor is not None:
        if given and start not in given:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"the cursor's topic {start} is not among the topics")
        if cursor.partition_index < 0:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"the cursor's partition {cursor.partition_index} is negative")
    return names, cursor


def _missing(name: str) -> DescribeTopicPartitionsResponseTopic:
    is_illegal_name = topic_names.problem(name) is not None
    code = ErrorCode.INVALID_TOPIC_EXCEPTION if is_illegal_name else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    internal = name in topic_names.INTERNAL
    return DescribeTopicPartitionsResponseTopic(error_code=code, name=name, is_internal=internal)


def _topic(
    topic: TopicImage, indexes: list[int], context: RequestContext, broker: BrokerServices
) -> DescribeTopicPartitionsResponseTopic:
    return DescribeTopicPartitionsResponseTopic(
        name=topic.name,
        topic_id=topic.topic_id,
        is_internal=topic.name in topic_names.INTERNAL,
        partitions=[_partition(index, topic.partitions[index], context, broker) for index in indexes],
    )


def _partition(
    index: int, state: PartitionImage, context: RequestContext, broker: BrokerServices
) -> DescribeTopicPartitionsResponsePartition:
    return DescribeTopicPartitionsResponsePartition(
        error_code=ErrorCode.NONE if state.leader >= 0 else ErrorCode.LEADER_NOT_AVAILABLE,
        partition_index=index,
        leader_id=state.leader,
        leader_epoch=state.leader_epoch,
        replica_nodes=list(state.replicas),
        isr_nodes=list(state.isr),
        eligible_leader_replicas=list(state.elr),
        last_known_elr=list(state.last_known_elr),
        offline_replicas=broker.offline_replicas(state, context.listener_name),
    )
