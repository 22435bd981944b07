"""OffsetDelete (API key 47), version 0: delete offsets of a group.

Partitions that do not exist are refused here; the coordinator handles the others. An error of the group replaces all results.
"""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteResponse,
    OffsetDeleteResponsePartition,
)

from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext


def handle(request: OffsetDeleteRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    refused: list[list[OffsetDeleteResponsePartition]] = []
    for topic in request.topics:
        found = broker.metadata.image.topics.get(topic.name)
        existing = found.partitions if found is not None else {}
        refused.append([_unknown(item.partition_index) for item in topic.partitions if item.partition_index not in existing])
        topic.partitions = [item for item in topic.partitions if item.partition_index in existing]

    def respond(response: OffsetDeleteResponse) -> None:
        if response.error_code == ErrorCode.NONE:
            for answer, unknown in zip(response.topics, refused, strict=True):
                answer.partitions += unknown
        context.respond(response)

    broker.groups.offset_delete(request, respond)
    return DEFERRED


def _unknown(index: int) -> OffsetDeleteResponsePartition:
    return OffsetDeleteResponsePartition(partition_index=index, error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
