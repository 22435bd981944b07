"""DeleteRecords (API key 21), versions 0-2: advance start offsets, and respond when every live replica has done so.

Whole segments before that offset are removed. Internal topics are refused: their coordinators manage them.
"""

from functools import partial

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.delete_records import (
    DeleteRecordsPartitionResult,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopicResult,
)

from tinykraft.authorizer.port import DELETE_TOPIC
from tinykraft.clock.slices import Steps, finish
from tinykraft.log.log_config import deletes
from tinykraft.metadata.topic_names import INTERNAL
from tinykraft.replication.partition import Partition
from tinykraft.server.handler_support import risk_log
from tinykraft.server.handler_support.repeats import without_repeats
from tinykraft.server.services import DEFERRED, PARTITIONS_AT_ONCE, PARTITIONS_PER_STEP, BrokerServices, Reply, RequestContext

HIGH_WATERMARK = -1  # As the offset in a request: delete everything up to the high watermark.
NO_LOW_WATERMARK = -1  # For a partition with an error.


def handle(request: DeleteRecordsRequest, context: RequestContext, broker: BrokerServices) -> Reply | Steps[Reply]:
    """Handle a small request at once (`finish`). For a large one return a generator, which runs between other requests."""
    steps = _delete_all(request, context, broker)
    return finish(steps) if sum(len(topic.partitions) for topic in request.topics) <= PARTITIONS_AT_ONCE else steps


def _delete_all(request: DeleteRecordsRequest, context: RequestContext, broker: BrokerServices) -> Steps[Reply]:
    response = DeleteRecordsResponse()
    # Counts the pending partitions, plus one until the loop below ends.
    left = 1

    def settled(partition: Partition, result: DeleteRecordsPartitionResult, code: ErrorCode) -> None:
        nonlocal left
        left -= 1
        result.error_code = code
        if partition.leader is not None:
            result.low_watermark = partition.leader.low_watermark(partition.log.log_start_offset)
        if left == 0:
            context.respond(response)

    count, starts = 0, {}
    for topic in without_repeats(request.topics, "partitions", "partition_index"):
        results = DeleteRecordsTopicResult(name=topic.name)
        response.topics.append(results)
        is_allowed = broker.authorizer.allows(context, DELETE_TOPIC, topic.name)
        for item in topic.partitions:
            count += 1
            if count % PARTITIONS_PER_STEP == 0:
                yield
            result = DeleteRecordsPartitionResult(partition_index=item.partition_index, low_watermark=NO_LOW_WATERMARK)
            results.partitions.append(result)
            try:
                if not is_allowed:
                    raise DELETE_TOPIC.denial()
                partition = _delete(topic.name, item.partition_index, item.offset, broker)
            except KafkaError as error:
                result.error_code = error.code
                continue
            left += 1
            starts[topic.name, item.partition_index] = partition.log.log_start_offset
            broker.replicas.when_deleted(partition, request.timeout_ms, partial(settled, partition, result))
    if starts:
        risk_log.warn_once(risk_log.of_deleted_records(starts, broker), context, broker)  # If a group has not read them yet.
        # Even if the response waits for no fsync, the records should stay deleted after a crash.
        broker.logs.write_recovery_points()
    left -= 1
    return DEFERRED if left else response  # With DEFERRED, `settled` responds later.


def _delete(topic: str, index: int, offset: int, broker: BrokerServices) -> Partition:
    """Advance one partition's start offset. Raises KafkaError if that is not allowed."""
    if topic in INTERNAL:
        raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION)
    partition = broker.replicas.find(topic, index)
    partition.leading()  # Raises unless this node leads the partition.
    if not deletes(partition.log.config):  # The cleanup.policy lacks "delete".
        raise KafkaError(ErrorCode.POLICY_VIOLATION)
    if offset == HIGH_WATERMARK:
        offset = partition.high_watermark
    if not 0 <= offset <= partition.high_watermark:
        raise KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE)
    broker.replicas.delete_before(partition, offset)
    return partition
