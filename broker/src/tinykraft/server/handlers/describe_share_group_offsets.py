"""DescribeShareGroupOffsets (API key 90), versions 0-1: the start offsets of share groups, and their lag.

Start offsets come from the share coordinators, and end offsets from the partition leaders. The lag is the difference, less the
records that are already finished. An unknown value is -1. `handle` is a generator, which lets other requests run after each
group. Kafka's counterpart: ``GroupCoordinatorService.describeShareGroupOffsets``.
"""

from collections import Counter
from collections.abc import Callable
from functools import partial

from tinykraft_wire.client.exchange import Outcome
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsResponse,
    DescribeShareGroupOffsetsResponseGroup,
    DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
)
from tinykraft_wire.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopic,
)

from tinykraft.authorizer.port import DESCRIBE_GROUP, DESCRIBE_TOPIC
from tinykraft.clock.slices import Steps
from tinykraft.group.share.group import ShareGroup
from tinykraft.metadata.topic_names import SHARE_GROUP_STATE
from tinykraft.server.handler_support.repeats import DESCRIPTIONS_MAX
from tinykraft.server.handler_support.share_admin import check_request, find_topic, shares_of
from tinykraft.server.handlers.list_offsets import CONSUMER, LATEST
from tinykraft.server.services import DEFERRED, BrokerServices, Reply, RequestContext
from tinykraft.share.ports import UNSET, Outcomes, TopicPartition

PartitionResponse = DescribeShareGroupOffsetsResponsePartition
LAG_MAX = 2**63 - 1  # A start offset may be any negative number, and the lag must still fit its field.


def handle(request: DescribeShareGroupOffsetsRequest, context: RequestContext, broker: BrokerServices) -> Steps[Reply]:
    response = DescribeShareGroupOffsetsResponse()
    item_count = sum(1 + sum(1 + len(topic.partitions) for topic in group.topics or ()) for group in request.groups)
    full_descriptions: Counter[str] = Counter()
    pending_groups = 1  # Starts at one, so that no response is sent before the loop below has ended.

    def settled() -> None:
        nonlocal pending_groups
        pending_groups -= 1
        if pending_groups == 0:
            context.respond(response)

    for asked in request.groups:
        if asked.topics is None:
            full_descriptions[asked.group_id] += 1
            if full_descriptions[asked.group_id] > DESCRIPTIONS_MAX:
                continue
        group = DescribeShareGroupOffsetsResponseGroup(group_id=asked.group_id)
        response.groups.append(group)
        try:
            check_request(item_count, broker)  # raises if share groups are off, or the request names too many items
            broker.authorizer.check(context, DESCRIBE_GROUP, asked.group_id)
            lookup = _Lookup(group, broker, settled)
            for name, indexes in _wanted(asked, context, broker):
                lookup.add(name, indexes, context)
        except KafkaError as error:
            group.error_code, group.error_message = error.code, error.message
        else:
            pending_groups += 1
            lookup.begin()
        yield
    pending_groups -= 1
    return DEFERRED if pending_groups else response


def _wanted(
    asked: DescribeShareGroupOffsetsRequestGroup, context: RequestContext, broker: BrokerServices
) -> list[tuple[str, list[int]]]:
    """Topics and partitions: those that are named, or all that the group has a state for and the client may see."""
    if asked.topics is not None:
        named: dict[str, dict[int, None]] = {}  # Each topic and partition is described once.
        for topic in asked.topics:
            named.setdefault(topic.topic_name, {}).update(dict.fromkeys(topic.partitions))
        for name, indexes in named.items():
            is_valid = asked.group_id and min(indexes, default=-1) >= 0
            if not is_valid and name in broker.metadata.image.topics and _may_see(name, context, broker):
                raise KafkaError(ErrorCode.INVALID_REQUEST, "name a group, and for each topic some partitions from 0 on")
        return [(name, list(indexes)) for name, indexes in named.items()]
    group = shares_of(asked.group_id, broker).shard.groups.get(asked.group_id) if asked.group_id else None
    names = broker.metadata.image.names_by_id
    return sorted(
        (names[topic_id], sorted(indexes))
        for topic_id, indexes in (group.partitions.initialized.items() if isinstance(group, ShareGroup) else ())
        if topic_id in names and _may_see(names[topic_id], context, broker)
    )


def _may_see(topic: str, context: RequestContext, broker: BrokerServices) -> bool:
    return broker.authorizer.allows(context, DESCRIBE_TOPIC, topic, quiet=True)


class _Lookup:
    """Fills in the topics of one group, and then calls `done`."""

    def __init__(self, group: DescribeShareGroupOffsetsResponseGroup, broker: BrokerServices, done: Callable[[], None]) -> None:
        self._group, self._broker, self._done = group, broker, done
        # The partitions that exist, with the names of their topics.
        self._results: dict[TopicPartition, tuple[str, PartitionResponse]] = {}
        self._leaders_left = 0

    def add(self, name: str, indexes: list[int], context: RequestContext) -> None:
        responses = [PartitionResponse(partition_index=index, start_offset=UNSET) for index in indexes]
        result = DescribeShareGroupOffsetsResponseTopic(topic_name=name, partitions=responses)
        self._group.topics.append(result)
        try:
            topic = find_topic(name, DESCRIBE_TOPIC, context, self._broker)
        except KafkaError as error:
            # Only a denial is an error. The partitions of an unknown topic just have no start offset.
            for response in responses if error.code is ErrorCode.TOPIC_AUTHORIZATION_FAILED else ():
                response.error_code, response.error_message = error.code, error.message
            return
        result.topic_id = topic.topic_id
        for position, response in enumerate(responses):
            if response.partition_index in topic.partitions:
                # A partition that is named twice shares one response object, so that both entries get filled in.
                responses[position] = self._results.setdefault((topic.topic_id, response.partition_index), (name, response))[1]

    def begin(self) -> None:
        """Read the start offsets. This is skipped if `__share_group_state` does not exist, so that a query does not create it."""
        if self._results and SHARE_GROUP_STATE in self._broker.metadata.image.topics:
            self._broker.persister.summarize(self._group.group_id, self._results, self._on_start_offsets)
        else:
            self._done()

    def _on_start_offsets(self, outcomes: Outcomes) -> None:
        # By leader, topic and partition: the response, and what to subtract from the end offset to get the lag.
        lagging: dict[int, dict[str, dict[int, tuple[PartitionResponse, int]]]] = {}
        for partition, (name, response) in self._results.items():
            code, state = outcomes[partition]
            response.start_offset, response.leader_epoch = state.start_offset, state.leader_epoch
            if code is ErrorCode.COORDINATOR_NOT_AVAILABLE:
                response.error_code = code
            elif UNSET not in (state.start_offset, state.delivery_complete_count):
                leader, _ = self._broker.leader_of(name, response.partition_index)
                finished = state.start_offset + state.delivery_complete_count
                lagging.setdefault(leader, {}).setdefault(name, {})[response.partition_index] = response, finished
                response.error_code = ErrorCode.LEADER_NOT_AVAILABLE  # replaced when the leader responds
        self._leaders_left = len(lagging)
        for leader, topics in lagging.items():
            asked = [
                ListOffsetsTopic(name=name, partitions=[ListOffsetsPartition(partition_index=i, timestamp=LATEST) for i in lags])
                for name, lags in topics.items()
            ]
            self._broker.peers.send(leader, ListOffsetsRequest(replica_id=CONSUMER, topics=asked), partial(self._listed, topics))
        if not lagging:
            self._done()

    def _listed(self, topics: dict[str, dict[int, tuple[PartitionResponse, int]]], outcome: Outcome) -> None:
        """Compute the lags from a leader's end offsets. A partition that it omits keeps LEADER_NOT_AVAILABLE."""
        for topic in outcome.topics if isinstance(outcome, ListOffsetsResponse) else ():
            for end in topic.partitions:
                response, finished = topics[topic.name][end.partition_index]
                response.error_code = end.error_code
                response.lag = UNSET if end.error_code else min(end.offset - finished, LAG_MAX)
        self._leaders_left -= 1
        if self._leaders_left == 0:
            self._done()
