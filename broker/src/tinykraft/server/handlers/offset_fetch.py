"""OffsetFetch (API key 9), versions 1-10: return the committed offsets of one group, or from version 8 on of several.

Version 10 names topics by id. With `require_stable` the response waits until all earlier writes are committed.
"""

from collections.abc import Callable
from functools import partial

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartition,
    OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
)

from tinykraft.authorizer.port import DESCRIBE_GROUP, DESCRIBE_TOPIC
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext

GROUPS_SINCE, TOPIC_IDS_SINCE, GROUP_ERROR_SINCE = 8, 10, 2  # the first request version with each feature
NO_OFFSET = -1
OnFetched = Callable[[OffsetFetchResponseGroup], None]


def handle(request: OffsetFetchRequest, context: RequestContext, broker: BrokerServices) -> OffsetFetchResponse | Deferred:
    version = context.api_version
    groups = request.groups if version >= GROUPS_SINCE else [_only_group(request)]
    if not groups:
        return OffsetFetchResponse()
    found: dict[int, OffsetFetchResponseGroup] = {}

    def fetched(number: int, group: OffsetFetchResponseGroup) -> None:
        found[number] = group
        if version < GROUPS_SINCE:
            context.respond(_single_group_response(group, request, version))
        elif len(found) == len(groups):
            context.respond(OffsetFetchResponse(groups=[found[position] for position in range(len(groups))]))

    for number, group in enumerate(groups):
        _fetch(group, context, broker, partial(fetched, number), stable=request.require_stable)
    return DEFERRED


def _only_group(request: OffsetFetchRequest) -> OffsetFetchRequestGroup:
    topics = None
    if request.topics is not None:
        topics = [OffsetFetchRequestTopics(name=t.name, partition_indexes=t.partition_indexes) for t in request.topics]
    return OffsetFetchRequestGroup(group_id=request.group_id, topics=topics)


def _fetch(
    group: OffsetFetchRequestGroup, context: RequestContext, broker: BrokerServices, done: OnFetched, *, stable: bool
) -> None:
    if not broker.authorizer.allows(context, DESCRIBE_GROUP, group.group_id):
        done(OffsetFetchResponseGroup(group_id=group.group_id, error_code=ErrorCode.GROUP_AUTHORIZATION_FAILED))
        return
    if broker.is_cut_off():
        # A successor may have accepted commits. An old offset would repeat a transaction, and a missing one would skip records.
        done(OffsetFetchResponseGroup(group_id=group.group_id, error_code=ErrorCode.NOT_COORDINATOR))
        return
    image, by_id = broker.metadata.image, context.api_version >= TOPIC_IDS_SINCE
    refused = _take_refused(group, context, broker)

    def fetched(response: OffsetFetchResponseGroup) -> None:
        # A request for all topics omits those that the client may not describe and, by id, deleted ones, which have no id.
        kept = [topic for topic in response.topics if broker.authorizer.allows(context, DESCRIBE_TOPIC, topic.name, quiet=True)]
        if by_id:
            kept = [topic for topic in kept if topic.name in image.topics]
            for topic in kept:
                topic.topic_id = image.topics[topic.name].topic_id
        response.topics = kept if response.error_code else kept + refused
        done(response)

    if stable:
        broker.groups.offset_fetch_stable(group, fetched)
    else:
        fetched(broker.groups.offset_fetch(group))


def _take_refused(
    group: OffsetFetchRequestGroup, context: RequestContext, broker: BrokerServices
) -> list[OffsetFetchResponseTopics]:
    """Resolve topic ids to names, remove unknown and unauthorized topics from the request, and return their errors."""
    if group.topics is None:
        return []
    kept, refused = [], []
    for topic in group.topics:
        name = broker.metadata.image.names_by_id.get(topic.topic_id) if context.api_version >= TOPIC_IDS_SINCE else topic.name
        if name is None:
            refused.append(_refused(topic, ErrorCode.UNKNOWN_TOPIC_ID))
        elif not broker.authorizer.allows(context, DESCRIBE_TOPIC, name):
            refused.append(_refused(topic, ErrorCode.TOPIC_AUTHORIZATION_FAILED))
        else:
            topic.name = name
            kept.append(topic)
    group.topics = kept
    return refused


def _refused(topic: OffsetFetchRequestTopics, code: ErrorCode) -> OffsetFetchResponseTopics:
    return OffsetFetchResponseTopics(
        name=topic.name,
        topic_id=topic.topic_id,
        partitions=[
            OffsetFetchResponsePartitions(partition_index=index, committed_offset=NO_OFFSET, metadata="", error_code=code)
            for index in topic.partition_indexes
        ],
    )


def _single_group_response(found: OffsetFetchResponseGroup, request: OffsetFetchRequest, version: int) -> OffsetFetchResponse:
    """Convert to the response format before version 8. Version 1 has no top-level error, so each partition repeats it."""
    topics = found.topics
    if found.error_code and version < GROUP_ERROR_SINCE:
        topics = [_refused(topic, ErrorCode(found.error_code)) for topic in _only_group(request).topics or []]
    results = [OffsetFetchResponseTopic(name=topic.name, partitions=list(map(_partition, topic.partitions))) for topic in topics]
    return OffsetFetchResponse(topics=results, error_code=found.error_code)


def _partition(found: OffsetFetchResponsePartitions) -> OffsetFetchResponsePartition:
    return OffsetFetchResponsePartition(
        partition_index=found.partition_index,
        committed_offset=found.committed_offset,
        committed_leader_epoch=found.committed_leader_epoch,
        metadata=found.metadata,
        error_code=found.error_code,
    )
