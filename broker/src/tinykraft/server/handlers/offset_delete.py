"""OffsetDelete (API key 47), version 0: delete offsets of a group.

Partitions that do not exist, or that the client may not read, are refused here; the coordinator handles the others.
If the coordinator reports an error for the whole group, the response has no results for single partitions.
"""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteResponse,
    OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
)

from tinykraft.authorizer.port import READ_TOPIC
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext


def handle(request: OffsetDeleteRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    refused: dict[str, list[OffsetDeleteResponsePartition]] = {}  # by topic
    for topic in request.topics:
        found = broker.metadata.image.topics.get(topic.name)
        code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        if not broker.authorizer.allows(context, READ_TOPIC, topic.name):
            found, code = None, ErrorCode.TOPIC_AUTHORIZATION_FAILED
        existing = found.partitions if found is not None else {}
        absent = [item.partition_index for item in topic.partitions if item.partition_index not in existing]
        if absent or found is None:
            results = refused.setdefault(topic.name, [])
            results += [OffsetDeleteResponsePartition(partition_index=index, error_code=code) for index in absent]
        topic.partitions = [item for item in topic.partitions if item.partition_index in existing]
    request.topics = [topic for topic in request.topics if topic.partitions]

    def respond(response: OffsetDeleteResponse) -> None:
        if refused and response.error_code == ErrorCode.NONE:
            merged: dict[str, list[OffsetDeleteResponsePartition]] = {}
            for name, results in (*((topic.name, topic.partitions) for topic in response.topics), *refused.items()):
                merged.setdefault(name, []).extend(results)
            response.topics = [OffsetDeleteResponseTopic(name=name, partitions=results) for name, results in merged.items()]
        context.respond(response)

    broker.groups.offset_delete(request, respond)
    return DEFERRED
