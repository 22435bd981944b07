"""Tests `Watch`, which takes repeated snapshots of real brokers: connection reuse, caching, and brokers that die or hang.

A watch queries rarely changing values every SELDOM_SECONDS. It waits SOFT_TIMEOUT_SECONDS for a slow broker, and may then use
that broker's responses of the last RECENT_SECONDS.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from tinykraft.testing import BrokerProcess
from tinykraft.testing import Cluster as Brokers
from tinykraft_cluster import queries, snapshots
from tinykraft_cluster.cache import IdentityCache
from tinykraft_cluster.changes import BrokerStopped, changes
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.conversation import ask_once
from tinykraft_cluster.snapshots import NoResponse, Watch
from tinykraft_cluster.values import Cluster
from tinykraft_wire.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
    ReassignablePartition,
    ReassignableTopic,
)
from waiting import TIMEOUT_SECONDS


async def poll_until(watch: Watch, holds: Callable[[Cluster], object]) -> Cluster:
    async with asyncio.timeout(TIMEOUT_SECONDS):
        while not holds(found := await watch.snapshot()):
            pass
        return found


def watching(bootstrap_servers: str, scenario: Callable[[Watch], Awaitable[None]], answer_seconds: float) -> None:
    """Run the scenario with a new watch, whose response timeout is `answer_seconds`."""

    async def run() -> None:
        async with Watch(bootstrap_servers, answer_seconds) as watch:
            await scenario(watch)

    asyncio.run(run())


def test_connections_and_unchanged_values_are_reused_between_snapshots(
    kafka_broker: BrokerProcess, kafka_topic: Callable[..., str], monkeypatch: pytest.MonkeyPatch
) -> None:
    topic, opened = kafka_topic(partitions=2), []
    made = Connection.connection_made

    def counted(self: Connection, transport: Any) -> None:
        opened.append(self)
        made(self, transport)

    monkeypatch.setattr(Connection, "connection_made", counted)

    async def scenario(watch: Watch) -> None:
        # Poll until two snapshots in a row share one object; consumers left by earlier tests may still be committing.
        seen: list[Cluster] = []
        same = await poll_until(watch, lambda found: (seen and found.partitions is seen[-1].partitions) or seen.append(found))
        producer = Producer({"bootstrap.servers": kafka_broker.bootstrap_servers})
        producer.produce(topic, b"x", partition=1)
        assert producer.flush(TIMEOUT_SECONDS) == 0
        after = await poll_until(watch, lambda found: found.partitions[topic, 1].log_end == 1)
        assert after.partitions[topic, 0] == same.partitions[topic, 0]
        # The second connection is for the quorum queries.
        assert len(opened) == 2

    watching(kafka_broker.bootstrap_servers, scenario, TIMEOUT_SECONDS)


def test_log_start_offset_is_refreshed_periodically(
    kafka_broker: BrokerProcess, kafka_topic: Callable[..., str], monkeypatch: pytest.MonkeyPatch
) -> None:
    topic, address = kafka_topic(partitions=1), {"bootstrap.servers": kafka_broker.bootstrap_servers}
    producer, admin = Producer({**address}), AdminClient({**address})
    producer.produce(topic, b"x")
    assert producer.flush(TIMEOUT_SECONDS) == 0

    async def scenario(watch: Watch) -> None:
        await poll_until(watch, lambda found: found.partitions[topic, 0].log_start == 0)
        for deleted in admin.delete_records([TopicPartition(topic, 0, 1)]).values():
            deleted.result(TIMEOUT_SECONDS)
        await poll_until(watch, lambda found: found.partitions[topic, 0].log_start == 1)

    monkeypatch.setattr(snapshots, "SELDOM_SECONDS", 0.1)
    watching(kafka_broker.bootstrap_servers, scenario, TIMEOUT_SECONDS)


def test_broker_that_is_known_to_hang_is_not_waited_for(kafka_broker: BrokerProcess, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first query times out, which marks the broker as hanging. The second never returns, and must not delay the snapshot."""

    async def timed_out(*arguments: object) -> None:
        raise NoResponse("silence", hangs=True)

    async def scenario(watch: Watch) -> None:
        for query in (timed_out, lambda *arguments: asyncio.Event().wait()):
            monkeypatch.setattr(queries, "groups", query)
            await poll_until(watch, lambda found: all(broker.hangs for broker in found.brokers.values()))

    for name in ("SOFT_TIMEOUT_SECONDS", "RECENT_SECONDS"):
        monkeypatch.setattr(snapshots, name, 10 * TIMEOUT_SECONDS)
    watching(kafka_broker.bootstrap_servers, scenario, 10 * TIMEOUT_SECONDS)


def end_of_metadata(found: Cluster) -> int:
    """Return the end offset of the metadata log, or 0 if the quorum is unknown."""
    return max((voter.log_end for voter in found.quorum.voters), default=0) if found.quorum is not None else 0


@pytest.mark.full
def test_hanging_broker_does_not_delay_snapshots(kafka_cluster: Brokers) -> None:
    """The response timeout is longer than the test, and the other brokers' changes are seen meanwhile."""

    async def scenario(watch: Watch) -> None:
        before = await watch.snapshot()
        assert before.quorum is not None
        hanging = next(node_id for node_id in kafka_cluster.ids if node_id != before.controller)
        kafka_cluster.pause(hanging)
        try:
            end = end_of_metadata(before)
            after = await poll_until(watch, lambda found: end_of_metadata(found) > end)
            assert after.brokers[hanging].answers
        finally:
            kafka_cluster.resume(hanging)

    watching(kafka_cluster.bootstrap_servers, scenario, 10 * TIMEOUT_SECONDS)


@pytest.mark.full
def test_dead_broker_sets_disturbed_and_is_reported_as_stopped(kafka_cluster: Brokers) -> None:
    """`disturbed` is an asyncio event that is set when a broker closes its connection."""

    async def scenario(watch: Watch) -> None:
        before = await poll_until(watch, lambda found: found.alive == (1, 2, 3))
        kafka_cluster.kill(2)
        await asyncio.wait_for(watch.disturbed.wait(), TIMEOUT_SECONDS)
        after = await poll_until(watch, lambda found: found.alive == (1, 3))
        (stop,) = [change for change in changes(before, after) if isinstance(change, BrokerStopped)]
        assert (stop.node_id, stop.hangs) == (2, False)
        await poll_until(watch, lambda found: all(partition.leader in (1, 3) for partition in found.partitions.values()))
        kafka_cluster.start(2)
        await poll_until(watch, lambda found: found.alive == (1, 2, 3))

    watching(kafka_cluster.bootstrap_servers, scenario, TIMEOUT_SECONDS)


@pytest.mark.ci
def test_identity_cache_evicts_the_least_recently_used_result() -> None:
    """`cache.of(function, argument)` is a cached call, keyed by the argument's identity."""
    cache, made = IdentityCache(kept_max=2), []

    def double(part: list[int]) -> list[int]:
        made.append(part)
        return part * 2

    list_1, list_2, list_3 = [1], [2], [3]
    first = cache.of(double, list_1)
    cache.of(double, list_2)
    assert cache.of(double, list_1) is first
    cache.of(double, list_3)
    assert cache.of(double, list_1) is first
    cache.of(double, list_2)
    assert made == [list_1, list_2, list_3, list_2]


@pytest.mark.full
def test_racks_a_separate_controller_and_a_reassignment_are_seen() -> None:
    """The new replica is on a stopped broker, so the reassignment lasts until that is started."""

    async def scenario(watch: Watch) -> None:
        found = await poll_until(watch, lambda found: ("orders", 0) in found.partitions and found.quorum)
        assert {broker.rack for broker in found.brokers.values()} == {"a", "b"} and found.controller not in found.brokers
        topic = ReassignableTopic(name="orders", partitions=[ReassignablePartition(partition_index=0, replicas=[new])])
        request = AlterPartitionReassignmentsRequest(topics=[topic])
        address = found.brokers[old].host, found.brokers[old].port
        await ask_once(address, lambda connection: connection.ask(request, AlterPartitionReassignmentsResponse), TIMEOUT_SECONDS)
        moving = (await poll_until(watch, lambda found: found.partitions["orders", 0].is_moving)).partitions["orders", 0]
        assert (moving.adding, moving.removing) == ((new,), (old,))
        cluster.start(new)
        found = await poll_until(watch, lambda found: found.partitions["orders", 0].replicas == (new,))
        assert not found.partitions["orders", 0].is_moving

    with Brokers(2, controllers=1, racks=["a", "b"]) as cluster:
        old, new = cluster.broker_ids
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers})
        admin.create_topics([NewTopic("orders", 1, replica_assignment=[[old]])])["orders"].result(TIMEOUT_SECONDS)
        cluster.kill(new)
        watching(cluster.bootstrap_servers, scenario, TIMEOUT_SECONDS)


def test_cache_evicts_only_the_results_that_were_not_used():
    cache = IdentityCache()
    used, unused = cache.of(list, "used"), cache.of(list, "unused")
    cache.evict_unused()
    cache.of(list, "used")
    cache.evict_unused()
    assert cache.of(list, "used") is used
    assert cache.of(list, "unused") is not unused
