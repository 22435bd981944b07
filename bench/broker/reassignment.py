"""Measures partition reassignment: moving replicas with and without a throttle, rebalancing, and planning a rebalance.

Both sides are driven by the same requests and by the same `tinykraft rebalance`.
"""

import random
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from operator import attrgetter
from pathlib import Path

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from tinykraft.cli.balancing import planner
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.failures import check
from tinykraft_wire.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
    ReassignablePartition,
    ReassignableTopic,
)
from tinykraft_wire.protocol.messages.describe_log_dirs import (
    DescribableLogDirTopic,
    DescribeLogDirsRequest,
    DescribeLogDirsResponse,
)

from bench.broker.failover import poll_until
from bench.broker.measurements import IDLE_SETTLE_SECONDS, PARTITIONS, PRODUCER, TIMEOUT_SECONDS, delete_topic, send
from bench.broker.readers import SteadyWriter
from bench.harness.brokers import Broker
from bench.harness.memory import drop_page_cache, resident_free_memory
from bench.harness.usage import resident_mb
from bench.report.table import Figures

RECORD_BYTES = 1000
THROTTLE_BYTES_PER_SECOND = 10_000_000
# The racks of the six brokers among nine nodes. Before the rebalance, the first three brokers have all replicas.
RACKS = ("a", "b", "c") * 2
REBALANCED_PARTITIONS = 31
PLANNED_TOPICS, PLANNED_PARTITIONS = 100, 100
Assignment = Sequence[list[int]]


def fill_for_moves(broker: Broker, topic: str, total_bytes: int) -> None:
    _fill(broker, topic, [[1], [2], [3]], total_bytes)


def move(broker: Broker, topic: str, number: int, total_bytes: int) -> Figures:
    """Each of three brokers passes its partition to the next one, while a steady writer uses another topic on all three."""
    with Connections(broker.bootstrap_servers, "bench") as connections:
        target = [[node_id % 3 + 1] for (node_id,) in _assignment(connections, topic)]
    writer = SteadyWriter(broker, f"beside-{topic}-{number}")
    with resident_free_memory(2 * total_bytes), ThreadPoolExecutor(1) as pool:
        drop_page_cache()
        moving = pool.submit(_seconds_to_move, broker, topic, target)
        p99 = writer.p99_ms_until([moving])
    size = f"{total_bytes / 1e9:g} GB"
    return {f"{size} moved, s": moving.result(), f"acknowledged p99 while {size} move, ms": p99}


def throttled_move(broker: Broker, topic: str, total_bytes: int) -> Figures:
    """Three partitions go from broker 1 to broker 2, with the same throttle on the leader and on the follower."""
    _fill(broker, topic, [[1]] * PARTITIONS, total_bytes)
    size = _stored_bytes(broker, topic, [[1]] * PARTITIONS)
    # The rates stay, and have no effect once the topic is deleted.
    for side, node_id in (("leader", "1"), ("follower", "2")):
        rate = f"{side}.replication.throttled.rate={THROTTLE_BYTES_PER_SECOND}"
        _tinykraft(broker, "configs", "--alter", "--broker", node_id, "--add-config", rate)
        _tinykraft(broker, "configs", "--alter", "--topic", topic, "--add-config", f"{side}.replication.throttled.replicas=*")
    measured = size / _seconds_to_move(broker, topic, [[2]] * PARTITIONS)
    delete_topic(broker, topic)
    return {
        "throttle of 10 MB/s, MB/s": measured / 1e6,
        "throttle of 10 MB/s, deviation, %": abs(measured / THROTTLE_BYTES_PER_SECOND - 1) * 100,
    }


def idle_memory(broker: Broker) -> Figures:
    time.sleep(IDLE_SETTLE_SECONDS)
    return {f"memory of {len(broker.pids)} idle nodes, MB": resident_mb(broker.pids)}


def rebalance(broker: Broker, topic: str) -> Figures:
    """Spread a topic from three brokers over six. It must be the cluster's only topic."""
    before = [[(index + place) % 3 + 1 for place in range(3)] for index in range(REBALANCED_PARTITIONS)]
    _create(broker, topic, before)
    _tinykraft(broker, "rebalance")
    with Connections(broker.bootstrap_servers, "bench") as connections:
        after = poll_until(lambda: _assignment(connections, topic), lambda found: all(len(replicas) == 3 for replicas in found))
    if any(len({RACKS[node_id - 1] for node_id in replicas}) < 3 for replicas in after):
        raise RuntimeError(f"{broker.name}: a partition has lost a rack: {after}")
    held = Counter(node_id for replicas in after for node_id in replicas)
    counts = [held[node_id] for node_id in range(1, len(RACKS) + 1)]
    moves = sum(len(set(new) - set(old)) for old, new in zip(before, after, strict=True))
    # Each of the three empty brokers needs at least the smaller half of its rack's replicas.
    minimum = 3 * (REBALANCED_PARTITIONS // 2)
    return {
        "rebalance, difference of the brokers' replica counts": max(counts) - min(counts),
        "rebalance, moves above the minimum, %": (moves / minimum - 1) * 100,
    }


def planning_time() -> Figures:
    """Time the planner alone, for partitions of random sizes in three racks that each grow from three brokers to four."""
    rng = random.Random(0)
    brokers = [planner.Broker(node_id, RACKS[node_id % 3]) for node_id in range(12)]
    partitions = [
        planner.Partition(
            f"topic-{topic}", index, tuple(rack + 3 * rng.randrange(3) for rack in rng.sample(range(3), 3)), rng.randrange(10**9)
        )
        for topic in range(PLANNED_TOPICS)
        for index in range(PLANNED_PARTITIONS)
    ]
    began = time.monotonic()
    if not planner.plan(brokers, partitions):
        raise RuntimeError("the plan leaves the new brokers empty")
    return {f"plan for {len(partitions):,} partitions, s": time.monotonic() - began}


def _create(broker: Broker, topic: str, assignment: Assignment) -> None:
    admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers, "log_level": 0})
    new = NewTopic(topic, len(assignment), replica_assignment=assignment, config={"min.insync.replicas": "1"})
    admin.create_topics([new])[topic].result(TIMEOUT_SECONDS)
    for address in broker.bootstrap_servers.split(","):
        with Connections(address, "bench") as connections:
            poll_until(lambda: _assignment(connections, topic), bool)


def _fill(broker: Broker, topic: str, assignment: Assignment, total_bytes: int) -> None:
    _create(broker, topic, assignment)
    producer = Producer({"bootstrap.servers": broker.bootstrap_servers, **PRODUCER, "delivery.report.only.error": True})
    send(producer, topic, RECORD_BYTES, total_bytes // RECORD_BYTES, lambda *_: None)
    if (stored := _stored_bytes(broker, topic, assignment)) < total_bytes:
        raise RuntimeError(f"{broker.name}: only {stored} of {total_bytes} bytes were written")


def _seconds_to_move(broker: Broker, topic: str, target: Assignment) -> float:
    """Reassign the topic, and return the seconds until the metadata shows `target`. Raises RuntimeError if data is lost."""
    partitions = [ReassignablePartition(partition_index=index, replicas=replicas) for index, replicas in enumerate(target)]
    request = AlterPartitionReassignmentsRequest(topics=[ReassignableTopic(name=topic, partitions=partitions)])
    with Connections(broker.bootstrap_servers, "bench") as connections:
        size = _stored_bytes(broker, topic, _assignment(connections, topic))
        began = time.monotonic()
        response = connections.any().ask(request, AlterPartitionReassignmentsResponse)
        for part in (response, *(partition for result in response.responses for partition in result.partitions)):
            check(part.error_code, topic, part.error_message)
        poll_until(lambda: _assignment(connections, topic), lambda found: found == target)
        seconds = time.monotonic() - began
    if (arrived := _stored_bytes(broker, topic, target)) != size:
        raise RuntimeError(f"{broker.name}: {arrived} of {size} bytes have arrived")
    return seconds


def _assignment(connections: Connections, topic: str) -> Assignment:
    partitions = connections.metadata([topic]).topics[0].partitions
    return [list(partition.replica_nodes) for partition in sorted(partitions, key=attrgetter("partition_index"))]


def _stored_bytes(broker: Broker, topic: str, assignment: Assignment) -> int:
    """Return the total log size of the first replica of each partition."""
    with Connections(broker.bootstrap_servers, "bench") as connections:
        return sum(replica_bytes(connections, replicas[0], topic, index) for index, replicas in enumerate(assignment))


def replica_bytes(connections: Connections, node_id: int, topic: str, index: int) -> int:
    """Return the size of a partition's log on one broker."""
    request = DescribeLogDirsRequest(topics=[DescribableLogDirTopic(topic=topic, partitions=[index])])
    (directory,) = connections.node(node_id).ask(request, DescribeLogDirsResponse).results
    return sum(partition.partition_size for stored in directory.topics for partition in stored.partitions)


def _tinykraft(broker: Broker, *arguments: str) -> None:
    command = [Path(sys.executable).with_name("tinykraft"), *arguments, "--bootstrap-server", broker.bootstrap_servers]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
    if done.returncode:
        raise RuntimeError(f"{broker.name}: {done.stderr.strip()[-200:]}")
