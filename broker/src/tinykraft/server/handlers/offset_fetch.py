"""OffsetFetch (API key 9), versions 1-10: the offsets of one group (to 7) or of several.

Version 10 names topics by id. With `require_stable` the response waits until all that was written before is committed.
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

from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext

GROUPS_SINCE, TOPIC_IDS_SINCE, GROUP_ERROR_SINCE = 8, 10, 2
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
            context.respond(_single(group, request, version))
        elif len(found) == len(groups):
            context.respond(OffsetFetchResponse(groups=[found[one] for one in range(len(groups))]))

    fetch = _fetch_by_id if version >= TOPIC_IDS_SINCE else _fetch
    for number, group in enumerate(groups):
        fetch(group, broker, partial(fetched, number), stable=request.require_stable)
    return DEFERRED


def _only_group(request: OffsetFetchRequest) -> OffsetFetchRequestGroup:
    topics = None
    if request.topics is not None:
        topics = [OffsetFetchRequestTopics(name=t.name, partition_indexes=t.partition_indexes) for t in request.topics]
    return OffsetFetchRequestGroup(group_id=request.group_id, topics=topics)


def _fetch(group: OffsetFetchRequestGroup, broker: BrokerServices, done: OnFetched, *, stable: bool) -> None:
    if stable:
        broker.groups.offset_fetch_stable(group, done)
    else:
        done(broker.groups.offset_fetch(group))


def _fetch_by_id(group: OffsetFetchRequestGroup, broker: BrokerServices, done: OnFetched, *, stable: bool) -> None:
    """Look up the names of the topics; the error of an unknown id is UNKNOWN_TOPIC_ID."""
    image = broker.metadata.image
    unknown: list[OffsetFetchResponseTopics] = []
    if group.topics is not None:
        named = []
        for topic in group.topics:
            known = image.topic_by_id(topic.topic_id)
            if known is None:
                unknown.append(_refused(topic))
            else:
                topic.name = known.name
                named.append(topic)
        group.topics = named

    def fetched(response: OffsetFetchResponseGroup) -> None:
        kept = []
        for answer in response.topics:
            found = image.topics.get(answer.name)
            # The request asked for all topics: deleted ones have no id in the response.
            if found is not None:
                answer.topic_id = found.topic_id
                kept.append(answer)
        response.topics = kept + unknown
        done(response)

    _fetch(group, broker, fetched, stable=stable)


def _refused(topic: OffsetFetchRequestTopics) -> OffsetFetchResponseTopics:
    return OffsetFetchResponseTopics(
        topic_id=topic.topic_id,
        partitions=[
            OffsetFetchResponsePartitions(
                partition_index=index, committed_offset=NO_OFFSET, metadata="", error_code=ErrorCode.UNKNOWN_TOPIC_ID
            )
            for index in topic.partition_indexes
        ],
    )


def _single(found: OffsetFetchResponseGroup, request: OffsetFetchRequest, version: int) -> OffsetFetchResponse:
    """The response of the versions for one group. Version 1 has no top-level error: each partition repeats it."""
    topics = [
        OffsetFetchResponseTopic(
            name=topic.name,
            partitions=[
                OffsetFetchResponsePartition(
                    partition_index=one.partition_index,
                    committed_offset=one.committed_offset,
                    committed_leader_epoch=one.committed_leader_epoch,
                    metadata=one.metadata,
                    error_code=one.error_code,
                )
                for one in topic.partitions
            ],
        )
        for topic in found.topics
    ]
    if found.error_code and version < GROUP_ERROR_SINCE:
        topics = [
            OffsetFetchResponseTopic(
                name=topic.name,
                partitions=[
                    OffsetFetchResponsePartition(
                        partition_index=index, committed_offset=NO_OFFSET, metadata="", error_code=found.error_code
                    )
                    for index in topic.partition_indexes
                ],
            )
            for topic in request.topics or []
        ]
    return OffsetFetchResponse(topics=topics, error_code=found.error_code)
