"""Measures how long replicas take to move to other brokers, and how much that delays a writer."""

import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from operator import attrgetter

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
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
from bench.broker.measurements import PRODUCER, TIMEOUT_SECONDS, send
from bench.broker.steady_writer import SteadyWriter
from bench.harness.brokers import Broker
from bench.harness.memory import drop_page_cache, resident_free_memory
from bench.report.table import Figures

RECORD_BYTES = 1000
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
