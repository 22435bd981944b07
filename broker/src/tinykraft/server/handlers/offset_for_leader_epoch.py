"""OffsetForLeaderEpoch (API key 23), versions 2-4: the end offset of a leader epoch, by which clients detect log truncation."""

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.offset_for_leader_epoch import (
    EpochEndOffset,
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse,
    OffsetForLeaderPartition,
    OffsetForLeaderTopic,
    OffsetForLeaderTopicResult,
)

from tinykraft.authorizer.port import CLUSTER_ACTION, DESCRIBE_TOPIC
from tinykraft.server.services import BrokerServices, RequestContext


def handle(request: OffsetForLeaderEpochRequest, context: RequestContext, broker: BrokerServices) -> OffsetForLeaderEpochResponse:
    return OffsetForLeaderEpochResponse(topics=[_topic(topic, context, broker) for topic in request.topics])


def _topic(topic: OffsetForLeaderTopic, context: RequestContext, broker: BrokerServices) -> OffsetForLeaderTopicResult:
    allows = broker.authorizer.allows
    if allows(context, CLUSTER_ACTION, quiet=True) or allows(context, DESCRIBE_TOPIC, topic.topic):
        partitions = [_partition(topic.topic, item, broker) for item in topic.partitions]
    else:
        code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
        partitions = [EpochEndOffset(partition=item.partition, error_code=code) for item in topic.partitions]
    return OffsetForLeaderTopicResult(topic=topic.topic, partitions=partitions)


def _partition(topic: str, item: OffsetForLeaderPartition, broker: BrokerServices) -> EpochEndOffset:
    try:
        partition = broker.replicas.find(topic, item.partition)
        partition.leading(item.current_leader_epoch)  # raises KafkaError unless this broker leads it in that epoch
    except KafkaError as error:
        return EpochEndOffset(partition=item.partition, error_code=error.code)
    epoch, end = partition.log.end_offset_for_epoch(item.leader_epoch)
    return EpochEndOffset(partition=item.partition, leader_epoch=epoch, end_offset=end)
