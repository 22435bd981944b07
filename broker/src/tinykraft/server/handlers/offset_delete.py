"""OffsetDelete (API key 47), version 0: delete offsets of a group.

Partitions that do not exist, or that the client may not read, are refused here; the coordinator handles the others.
If the coordinator reports an error for the whole group, the response has no results for single partitions.
"""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteResponse,
    OffsetDeleteResponsePartition,
)

from tinykraft.authorizer.port import READ_TOPIC
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext


def handle(request: OffsetDeleteRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    refused: list[list[OffsetDeleteResponsePartition]] = []  # one list for each topic, in the order of the request
    for topic in request.topics:
        found = broker.metadata.image.topics.get(topic.name)
        code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        if not broker.authorizer.allows(context, READ_TOPIC, topic.name):
            found, code = None, ErrorCode.TOPIC_AUTHORIZATION_FAILED
        existing = found.partitions if found is not None else {}
        absent = [item.partition_index for item in topic.partitions if item.partition_index not in existing]
        refused.append([OffsetDeleteResponsePartition(partition_index=index, error_code=code) for index in absent])
        topic.partitions = [item for item in topic.partitions if item.partition_index in existing]

    def respond(response: OffsetDeleteResponse) -> None:
        if response.error_code == ErrorCode.NONE:
            for result, unknown in zip(response.topics, refused, strict=True):
                result.partitions += unknown
        context.respond(response)

    broker.groups.offset_delete(request, respond)
    return DEFERRED
