"""OffsetCommit (API key 8), versions 2-10: store the offsets of a group.

Version 10 names topics by id. Partitions that do not exist, or that the client may not read, are refused here; the coordinator
stores the others.
"""

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestTopic,
    OffsetCommitResponse,
    OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
)
from tinykraft_wire.protocol.types import UUID

from tinykraft.authorizer.port import READ_TOPIC
from tinykraft.group.offsets import commit_error
from tinykraft.server.handler_support import risk_log
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext

TOPIC_IDS_SINCE = 10


def handle(request: OffsetCommitRequest, context: RequestContext, broker: BrokerServices) -> OffsetCommitResponse | Deferred:
    refused = take_unknown(request, context, broker)
    if not any(topic.partitions for topic in request.topics):
        response = OffsetCommitResponse()
        merge(response, refused)
        return response

    risks = risk_log.of_commit(request, broker)  # warnings for the log, if this commit is a manual reset of the group's offsets

    def respond(response: OffsetCommitResponse) -> None:
        if risks and any(not item.error_code for topic in response.topics for item in topic.partitions):
            risk_log.warn_once(risks, context, broker)
        merge(response, refused)
        context.respond(response)

    broker.groups.offset_commit(request, context.api_version, respond)
    return DEFERRED


def take_unknown(
    request: OffsetCommitRequest, context: RequestContext, broker: BrokerServices
) -> list[OffsetCommitResponseTopic]:
    """Remove the partitions that do not exist or may not be read from the request, and return their error results."""
    refused: list[OffsetCommitResponseTopic] = []
    request.topics = [topic for topic in request.topics if _known(topic, context, broker, refused).partitions]
    return refused


def _known(
    topic: OffsetCommitRequestTopic, context: RequestContext, broker: BrokerServices, refused: list[OffsetCommitResponseTopic]
) -> OffsetCommitRequestTopic:
    """Return the topic with only its valid partitions, and append the errors of the others to `refused`."""
    image = broker.metadata.image
    if context.api_version >= TOPIC_IDS_SINCE:
        found = image.topic_by_id(topic.topic_id)
        missing = ErrorCode.UNKNOWN_TOPIC_ID
    else:
        found = image.topics.get(topic.name)
        missing = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    # An unknown topic id has no name whose permission could be checked.
    has_name = found is not None or missing is not ErrorCode.UNKNOWN_TOPIC_ID
    if has_name and not broker.authorizer.allows(context, READ_TOPIC, found.name if found is not None else topic.name):
        found, missing = None, ErrorCode.TOPIC_AUTHORIZATION_FAILED
    if found is not None:  # the request gave only the name or only the id; fill in both
        topic.name, topic.topic_id = found.name, found.topic_id
    absent = []
    kept = []
    for item in topic.partitions:
        if found is not None and item.partition_index in found.partitions:
            kept.append(item)
        else:
            code = missing if found is None else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            absent.append(OffsetCommitResponsePartition(partition_index=item.partition_index, error_code=code))
    if absent or found is None:
        refused.append(OffsetCommitResponseTopic(name=topic.name, topic_id=topic.topic_id, partitions=absent))
    topic.partitions = kept
    return topic


def merge(response: OffsetCommitResponse, refused: list[OffsetCommitResponseTopic]) -> None:
    """Add the errors of the partitions that were refused here to the coordinator's response."""
    if not refused:  # Only then does Kafka leave a repeated topic as it is.
        return
    by_key: dict[tuple[str, UUID], OffsetCommitResponseTopic] = {}
    for topic in (*response.topics, *refused):
        if (known := by_key.setdefault((topic.name, topic.topic_id), topic)) is not topic:
            known.partitions += topic.partitions
    response.topics = list(by_key.values())


def refuse(request: OffsetCommitRequest, version: int, error: KafkaError) -> OffsetCommitResponse:
    return commit_error(request, error.code)
