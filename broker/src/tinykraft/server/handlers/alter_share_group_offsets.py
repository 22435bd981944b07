"""AlterShareGroupOffsets (API key 91), version 0: set the start offsets of a share group without members.

A share group (KIP-932) reads like a queue. Its delivery counts are reset too. As in Kafka, an offset is not checked against the
bounds of its log.
"""

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.alter_share_group_offsets import (
    AlterShareGroupOffsetsRequest,
    AlterShareGroupOffsetsResponse,
    AlterShareGroupOffsetsResponsePartition,
    AlterShareGroupOffsetsResponseTopic,
)
from tinykraft_wire.protocol.types import ZERO_UUID

from tinykraft.authorizer.port import READ_TOPIC
from tinykraft.controller.risk_log import warn
from tinykraft.controller.risks import of_share_offset_reset
from tinykraft.group.share.states import Codes, Partition
from tinykraft.server.handler_support.share_admin import NO_SUCH_PARTITION, check_request, find_topic, shares_of
from tinykraft.server.services import DEFERRED, BrokerServices, Reply, RequestContext


def handle(request: AlterShareGroupOffsetsRequest, context: RequestContext, broker: BrokerServices) -> Reply:
    def altered(code: ErrorCode, codes: Codes) -> None:  # Gets the error of the whole request, and that of each partition.
        for topic in topics:
            for result in topic.partitions:
                result.error_code = result.error_code or codes.get((topic.topic_id, result.partition_index), ErrorCode.NONE)
        if exists and ErrorCode.NONE in codes.values():
            warn(of_share_offset_reset(request.group_id))  # Logs that an existing group was reset, which is risky.
        context.respond(AlterShareGroupOffsetsResponse(error_code=code, responses=[] if code else topics))

    try:
        check_request(sum(1 + len(topic.partitions) for topic in request.topics), broker)  # Checks feature and size.
        topics, start_offsets = _checked(request, context, broker)
        shares = shares_of(request.group_id, broker)  # The group's coordinator on this broker.
        exists = request.group_id in shares.shard.groups
        shares.alter_offsets(
            request.group_id, start_offsets, altered, create=any(topic.topic_id != ZERO_UUID for topic in topics)
        )
    except KafkaError as error:
        return AlterShareGroupOffsetsResponse(error_code=error.code, error_message=error.message)
    return DEFERRED  # The response is sent later, through `context.respond`.


def _checked(
    request: AlterShareGroupOffsetsRequest, context: RequestContext, broker: BrokerServices
) -> tuple[list[AlterShareGroupOffsetsResponseTopic], dict[Partition, int]]:
    """Validate the request. Return the response's topics with the errors found, and the new offsets of the valid partitions."""
    topics: dict[str, AlterShareGroupOffsetsResponseTopic] = {}
    start_offsets = {}
    for asked in request.topics:
        response = topics.setdefault(asked.topic_name, AlterShareGroupOffsetsResponseTopic(topic_name=asked.topic_name))
        topic, refusal = None, KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, NO_SUCH_PARTITION)
        try:
            topic = find_topic(asked.topic_name, READ_TOPIC, context, broker)
            response.topic_id = topic.topic_id
        except KafkaError as error:
            refusal = error
        for partition in asked.partitions:
            result = AlterShareGroupOffsetsResponsePartition(partition_index=partition.partition_index)
            response.partitions.append(result)
            if topic is None or partition.partition_index not in topic.partitions:
                result.error_code, result.error_message = refusal.code, refusal.message
            else:
                start_offsets[topic.topic_id, partition.partition_index] = partition.start_offset
    return [topic for topic in topics.values() if topic.partitions or topic.topic_id != ZERO_UUID], start_offsets
