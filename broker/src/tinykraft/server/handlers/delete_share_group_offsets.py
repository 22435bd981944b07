"""DeleteShareGroupOffsets (API key 92), version 0: delete the offsets that a share group without members has in some topics."""

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.delete_share_group_offsets import (
    DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse,
    DeleteShareGroupOffsetsResponseTopic,
)
from tinykraft_wire.protocol.types import UUID

from tinykraft.authorizer.port import READ_TOPIC
from tinykraft.group.share.states import Codes
from tinykraft.server.handler_support.share_admin import check_request, find_topic, shares_of
from tinykraft.server.services import DEFERRED, BrokerServices, Reply, RequestContext


def handle(request: DeleteShareGroupOffsetsRequest, context: RequestContext, broker: BrokerServices) -> Reply:
    def deleted(code: ErrorCode, codes: Codes) -> None:  # Gets the error of the whole request, and that of each partition.
        failures = {topic_id: failure for (topic_id, _), failure in codes.items() if failure is not ErrorCode.NONE}
        for topic in topics:
            topic.error_code = failures.get(topic.topic_id, topic.error_code)
        context.respond(DeleteShareGroupOffsetsResponse(error_code=code, responses=[] if code else topics))

    try:
        check_request(len(request.topics), broker)  # Raises if share groups (KIP-932) are off, or the request is too large.
        shares = shares_of(request.group_id, broker)  # The group's coordinator on this broker.
        group = shares.find(request.group_id)
        ids_with_offsets = group.partitions.topics
        checked = [_checked(topic.topic_name, ids_with_offsets, context, broker) for topic in request.topics]
        # As in Kafka, a repeated topic is deleted once, and refused each time.
        topics = [*{index if topic.error_code else topic.topic_id: topic for index, topic in enumerate(checked)}.values()]
        shares.delete_offsets(group, frozenset(topic.topic_id for topic in topics if not topic.error_code), deleted)
    except KafkaError as error:
        return DeleteShareGroupOffsetsResponse(error_code=error.code, error_message=error.message)
    return DEFERRED  # The response is sent later, through `context.respond`.


def _checked(
    name: str, ids_with_offsets: frozenset[UUID], context: RequestContext, broker: BrokerServices
) -> DeleteShareGroupOffsetsResponseTopic:
    try:
        topic_id = find_topic(name, READ_TOPIC, context, broker).topic_id
        if topic_id not in ids_with_offsets:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "There is no offset information to delete.")
    except KafkaError as error:
        return DeleteShareGroupOffsetsResponseTopic(topic_name=name, error_code=error.code, error_message=error.message)
    return DeleteShareGroupOffsetsResponseTopic(topic_name=name, topic_id=topic_id)
