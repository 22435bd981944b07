"""DescribeProducers (API key 61), version 0: the state of idempotent and transactional producers in this broker's replicas.

A partition that is named twice is described once, so the response is bounded by the state of this broker.
Leaders and followers both answer. This corresponds to Kafka's ``ReplicaManager.activeProducerState``.
"""

from collections.abc import Iterable

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.describe_producers import (
    ActiveProducer,
    DescribeProducersRequest,
    DescribeProducersResponse,
    PartitionResponse,
    TopicResponse,
)

from tinykraft.authorizer.port import READ_TOPIC
from tinykraft.metadata import topic_names
from tinykraft.server.services import BrokerServices, RequestContext


def handle(request: DescribeProducersRequest, context: RequestContext, broker: BrokerServices) -> DescribeProducersResponse:
    asked: dict[str, dict[int, None]] = {}
    for topic in request.topics:
        asked.setdefault(topic.name, {}).update(dict.fromkeys(topic.partition_indexes))
    return DescribeProducersResponse(topics=[_topic(name, indexes, context, broker) for name, indexes in asked.items()])


def _topic(name: str, indexes: Iterable[int], context: RequestContext, broker: BrokerServices) -> TopicResponse:
    if topic_names.problem(name) is not None:  # The name is not a valid topic name.
        code = ErrorCode.INVALID_TOPIC_EXCEPTION
    elif not broker.authorizer.allows(context, READ_TOPIC, name):
        code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
    else:
        return TopicResponse(name=name, partitions=[_partition(name, index, broker) for index in indexes])
    return TopicResponse(name=name, partitions=[PartitionResponse(partition_index=index, error_code=code) for index in indexes])


def _partition(topic: str, index: int, broker: BrokerServices) -> PartitionResponse:
    try:
        partition = broker.replicas.find(topic, index)
    except KafkaError as error:
        return PartitionResponse(partition_index=index, error_code=error.code)
    if partition.log.is_rebuilding_producers:  # The state is incomplete after a truncation, so return a retriable error.
        return PartitionResponse(partition_index=index, error_code=ErrorCode.NOT_LEADER_OR_FOLLOWER)
    producers = [
        ActiveProducer(
            producer_id=producer_id,
            producer_epoch=entry.epoch,
            last_sequence=entry.last_sequence,
            last_timestamp=entry.last_timestamp,
            coordinator_epoch=entry.coordinator_epoch,
            current_txn_start_offset=entry.txn_first_offset,
        )
        for producer_id, entry in partition.log.producers.items()
    ]
    return PartitionResponse(partition_index=index, active_producers=producers)
