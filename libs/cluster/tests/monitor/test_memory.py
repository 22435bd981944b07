"""Counts the objects that the monitor retains while it polls a simulated broker, whose groups and topics come and go.

Only the sockets and the clock are replaced. `measure` also gives the memory that the README states.
"""

import asyncio
import gc
from collections import Counter
from collections.abc import Callable
from contextlib import aclosing
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any

import pytest
from tinykraft_cluster import merging, samples
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.monitor.polling import poll_groups
from tinykraft_cluster.snapshots import PAUSE_SECONDS_MAX, Watch
from tinykraft_cluster.timeline import POINTS_MAX
from tinykraft_wire.client.consumer_protocol import encode_assignment, encode_subscription
from tinykraft_wire.client.exchange import RequestUnsupported
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages import describe_groups, fetch, list_groups, list_offsets, metadata, offset_fetch

pytestmark = pytest.mark.ci
STARTED_AT = 1_800_000_000
LIFE_SECONDS = 60  # After this time, one topic and its group are replaced by others with new names.
RECORDS_PER_SECOND = 100  # In each partition.
COMMIT_SECONDS = 5


@dataclass
class BusyBroker:
    """All partitions grow. The group `stuck` never commits, and each topic also has a group that keeps up.

    The monitor may describe the topics, but not read them. With `has_offline_coordinator`, no list of groups is complete.
    """

    topic_count: int = 2
    partitions_per_topic: int = 2
    has_offline_coordinator: bool = False
    seconds: int = 0

    def topics(self) -> list[str]:
        return [*(f"lasting-{number}" for number in range(1, self.topic_count)), f"brief-{self.seconds // LIFE_SECONDS}"]

    def topics_by_group(self) -> dict[str, list[str]]:
        return {"stuck": self.topics()} | {f"readers-of-{topic}": [topic] for topic in self.topics()}

    def metadata(self, request: Any) -> metadata.MetadataResponse:
        leaders = dict.fromkeys(self.topics(), [1] * self.partitions_per_topic)
        leaders[merging.OFFSETS_TOPIC] = [1, -1 if self.has_offline_coordinator else 1]
        topics = []
        for name, ids in leaders.items():
            partitions = [
                metadata.MetadataResponsePartition(partition_index=index, leader_id=leader, replica_nodes=[1], isr_nodes=[1])
                for index, leader in enumerate(ids)
            ]
            topics.append(metadata.MetadataResponseTopic(name=name, partitions=partitions))
        return metadata.MetadataResponse(brokers=[metadata.MetadataResponseBroker(node_id=1, host="b", port=1)], topics=topics)

    def offsets(self, request: Any) -> list_offsets.ListOffsetsResponse:
        end = (self.seconds + 1) * RECORDS_PER_SECOND
        topics = []
        for topic in request.topics:
            partitions = [
                list_offsets.ListOffsetsPartitionResponse(
                    partition_index=asked.partition_index, offset=end if asked.timestamp == -1 else 0
                )
                for asked in topic.partitions
            ]
            topics.append(list_offsets.ListOffsetsTopicResponse(name=topic.name, partitions=partitions))
        return list_offsets.ListOffsetsResponse(topics=topics)

    def groups(self, request: Any) -> list_groups.ListGroupsResponse:
        groups = [list_groups.ListedGroup(group_id=name, group_state="Stable") for name in self.topics_by_group()]
        return list_groups.ListGroupsResponse(groups=groups)

    def members(self, request: Any) -> describe_groups.DescribeGroupsResponse:
        groups = []
        for name, topics in self.topics_by_group().items():
            assignment = encode_assignment((topic, index) for topic in topics for index in range(self.partitions_per_topic))
            member = describe_groups.DescribedGroupMember(
                member_id=name, member_metadata=encode_subscription(topics), member_assignment=assignment
            )
            groups.append(describe_groups.DescribedGroup(group_id=name, group_state="Stable", members=[member]))
        return describe_groups.DescribeGroupsResponse(groups=groups)

    def commits(self, request: Any) -> offset_fetch.OffsetFetchResponse:
        groups = []
        for name, topics in self.topics_by_group().items():
            offset = 0 if name == "stuck" else (self.seconds - self.seconds % COMMIT_SECONDS) * RECORDS_PER_SECOND
            partitions = [
                offset_fetch.OffsetFetchResponsePartitions(partition_index=index, committed_offset=offset)
                for index in range(self.partitions_per_topic)
            ]
            committed = [offset_fetch.OffsetFetchResponseTopics(name=topic, partitions=partitions) for topic in topics]
            groups.append(offset_fetch.OffsetFetchResponseGroup(group_id=name, topics=committed))
        return offset_fetch.OffsetFetchResponse(groups=groups)

    def records(self, request: Any) -> fetch.FetchResponse:
        topics = []
        for topic in request.topics:
            partitions = [
                fetch.PartitionData(partition_index=asked.partition, error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED)
                for asked in topic.partitions
            ]
            topics.append(fetch.FetchableTopicResponse(topic=topic.topic, partitions=partitions))
        return fetch.FetchResponse(responses=topics)


def simulate(broker: BusyBroker, monkeypatch: pytest.MonkeyPatch) -> None:
    """Let every connection lead to the broker, and let the monitor's pauses advance the broker's clock."""
    handlers = {
        ApiKey.METADATA: (broker.metadata, 11),
        ApiKey.LIST_OFFSETS: (broker.offsets, 7),
        ApiKey.LIST_GROUPS: (broker.groups, 4),
        ApiKey.DESCRIBE_GROUPS: (broker.members, 5),
        ApiKey.OFFSET_FETCH: (broker.commits, 9),
        ApiKey.FETCH: (broker.records, 12),
    }

    async def connect(connection: Connection) -> Connection:
        return connection

    async def ask(connection: Connection, request: Any, response: type, **options: Any) -> Any:
        if request.API_KEY not in handlers:
            raise RequestUnsupported(type(request).__name__)
        handler, version = handlers[request.API_KEY]
        connection._encode(request, version)  # Both directions go through the connection's caches.
        return connection._decode(response, version, b"".join(codec.encode(handler(request), version)), 0)

    def pause(watch: Watch) -> float:
        broker.seconds += int(PAUSE_SECONDS_MAX)
        return 0

    monkeypatch.setattr(Connection, "__aenter__", connect)
    monkeypatch.setattr(Connection, "lacks", lambda *_: True)
    monkeypatch.setattr(Connection, "ask", ask)
    monkeypatch.setattr(Watch, "pause_seconds", pause)
    monkeypatch.setattr("random.shuffle", list.sort)  # The same records are then fetched in every minute.
    clock = SimpleNamespace(monotonic=lambda: broker.seconds, time=lambda: STARTED_AT + broker.seconds)
    for module in ("ages", "budget", "skips", "snapshots", "monitor.polling"):
        monkeypatch.setattr(f"tinykraft_cluster.{module}.time", clock)


def measure(broker: BusyBroker, minutes: list[int], gauge: Callable[[Any], Any]) -> list[Any]:
    """Poll the simulated broker, and return what `gauge` makes of the monitor's generator after each number of minutes."""

    async def run() -> list[Any]:
        results = []
        async with aclosing(poll_groups("b:1", timeout_seconds=600)) as polls:
            for minute in minutes:
                while broker.seconds < minute * 60:
                    poll = await anext(polls)
                assert {watched.group.group_id for watched in poll.groups} == broker.topics_by_group().keys()
                results.append(gauge(polls))
        return results

    return asyncio.run(run())


def retained_by(polls: Any) -> Counter[str]:
    """Count by type the references from the generator's variables through all containers and objects of this package."""
    counts: Counter[str] = Counter()
    visited, pending = set(), list(polls.ag_frame.f_locals.values())
    while pending:
        value = pending.pop()
        counts[type(value).__name__] += 1
        is_container = isinstance(value, dict | list | tuple | set | frozenset) or type(value).__module__ == "collections"
        if id(value) not in visited and (is_container or type(value).__module__.startswith("tinykraft")):
            visited.add(id(value))
            pending += [*value, *value.values()] if isinstance(value, dict) else gc.get_referents(value)
    return counts


@pytest.mark.full
@pytest.mark.parametrize("has_offline_coordinator", [False, True])
def test_retained_objects_level_off(has_offline_coordinator: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(samples, "UNSEEN_GROUPS_MAX", 5)
    broker = BusyBroker(has_offline_coordinator=has_offline_coordinator)
    simulate(broker, monkeypatch)
    early, late = measure(broker, [8, 16], retained_by)
    assert early["Point"] >= POINTS_MAX * broker.partitions_per_topic  # The longest history is full.
    assert late - early == {}


def test_monitor_retains_only_the_latest_state_of_each_position(monkeypatch: pytest.MonkeyPatch) -> None:
    broker = BusyBroker()
    simulate(broker, monkeypatch)
    [retained] = measure(broker, [2], retained_by)
    position_count = 2 * broker.topic_count * broker.partitions_per_topic
    assert retained["Track"] == position_count
