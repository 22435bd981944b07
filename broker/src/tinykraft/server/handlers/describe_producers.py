"""DescribeProducers (API key 61), version 0: the state of idempotent and transactional producers in this broker's replicas.

Leaders and followers both answer. This corresponds to Kafka's ``ReplicaManager.activeProducerState``.
"""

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

# A partition that is named twice is described twice, as in Kafka. This bounds the producers in such repetitions.
REPEATED_PRODUCERS_MAX = 10_000


def handle(request: DescribeProducersRequest, context: RequestContext, broker: BrokerServices) -> DescribeProducersResponse:
    described: dict[tuple[str, int], PartitionResponse] = {}
    repeated = 0

    def describe(name: str, index: int) -> PartitionResponse:
        nonlocal repeated
        if (name, index) not in described:
            described[name, index] = _partition(name, index, broker)
        elif (repeated := repeated + len(described[name, index].active_producers)) > REPEATED_PRODUCERS_MAX:
            why = "the request names its partitions too often; name each once"
            return PartitionResponse(partition_index=index, error_code=ErrorCode.INVALID_REQUEST, error_message=why)
        return described[name, index]

    response = DescribeProducersResponse()
    for topic in request.topics:
        code = _topic_error(topic.name, context, broker)
        partitions = [
            PartitionResponse(partition_index=index, error_code=code) if code else describe(topic.name, index)
            for index in topic.partition_indexes
        ]
        response.topics.append(TopicResponse(name=topic.name, partitions=partitions))
    return response


def _topic_error(name: str, context: RequestContext, broker: BrokerServices) -> ErrorCode:
    if topic_names.problem(name) is not None:  # The name is not a valid topic name.
        return ErrorCode.INVALID_TOPIC_EXCEPTION
    return ErrorCode.NONE if broker.authorizer.allows(context, READ_TOPIC, name) else ErrorCode.TOPIC_AUTHORIZATION_FAILED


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
