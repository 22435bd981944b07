"""Measures the brokers' CPU time for work that depends on the number of requests and partitions, and not on their bytes.

One thread sends a request on every connection, and then reads all responses. It may be slower than a broker, so no rate is given.
"""

import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, closing

from tinykraft.cli.client.cluster import Cluster as Connections

from bench.broker.encoded_requests import full_batches, leader_addresses, now_ms
from bench.broker.measurements import PARTITIONS
from bench.harness.brokers import Broker
from bench.harness.events import events
from bench.harness.jit import cpu_seconds_without_jit
from bench.harness.senders import BatchSender, CommitSender, Sender
from bench.report.table import Figures

# The topic that each function is given must have this many partitions.
TOPIC_PARTITIONS = 200
RECORDS_PER_PARTITION = 10
WIDE_PRODUCERS = 3
SMALL_PRODUCERS = 200
GROUPS = 20
OFFSETS_PER_COMMIT = 10


def many_partitions(broker: Broker, topic: str, seconds: float) -> Figures:
    """Measure writes that have a small batch for each partition of the topic. A write is one request to each leader."""
    by_leader = partitions_by_leader(broker, topic, TOPIC_PARTITIONS)
    targets = list(by_leader.items()) * WIDE_PRODUCERS
    batch = batch_of(RECORDS_PER_PARTITION)
    senders = (BatchSender(address, topic, partitions, batch) for address, partitions in targets)
    cost = _cpu_seconds_per_request(broker, senders, seconds) * len(by_leader)
    return {f"CPU of a request to {TOPIC_PARTITIONS} partitions, ms": cost * 1e3}


def small_producers(broker: Broker, topic: str, seconds: float) -> Figures:
    """Measure many connections that each send one record and wait for its acknowledgement."""
    leaders = leader_addresses(broker, topic)
    partitions = [number % PARTITIONS for number in range(SMALL_PRODUCERS)]
    batch = batch_of(1)
    senders = (BatchSender(leaders[partition], topic, [partition], batch) for partition in partitions)
    cost = _cpu_seconds_per_request(broker, senders, seconds)
    return {f"CPU of a single record from {SMALL_PRODUCERS} producers, µs": cost * 1e6}


def offset_commits(broker: Broker, topic: str, seconds: float) -> Figures:
    """Measure several groups that each commit their offsets and wait for the response."""
    senders = committers(broker, topic, GROUPS, range(OFFSETS_PER_COMMIT))
    cost = _cpu_seconds_per_request(broker, senders, seconds)
    return {f"CPU of a commit of {OFFSETS_PER_COMMIT} offsets, µs": cost * 1e6}


def partitions_by_leader(broker: Broker, topic: str, count: int) -> dict[str, list[int]]:
    """Group the first `count` partitions of a topic by the host:port of their leaders."""
    by_leader: dict[str, list[int]] = {}
    for partition, address in sorted(leader_addresses(broker, topic).items())[:count]:
        by_leader.setdefault(address, []).append(partition)
    return by_leader


def committers(broker: Broker, topic: str, count: int, partitions: range) -> Iterator[Sender]:
    """Yield a sender for each of `count` groups, which commits the offsets of these partitions."""
    groups = [f"committing-{number}" for number in range(count)]
    with Connections(broker.bootstrap_servers, "bench") as connections:
        coordinators = {group: connections.coordinator_node(group) for group in groups}
    for group, node in coordinators.items():
        yield CommitSender(f"{node.host}:{node.port}", group, topic, partitions)


def exchange(senders: list[Sender]) -> None:
    """Send a request on every connection, and then wait for all responses."""
    for sender in senders:
        sender.send()
    for sender in senders:
        sender.receive()


def batch_of(count: int) -> bytes:
    (batch,) = full_batches(events(count, key_count=count), "plain", now_ms())
    return batch.encoded


def _cpu_seconds_per_request(broker: Broker, new_senders: Iterable[Sender], seconds: float) -> float:
    with ExitStack() as stack:
        senders = []
        for sender in new_senders:
            senders.append(stack.enter_context(closing(sender)))
            sender.wait_until_served()
        requests = 0
        cpu_before = cpu_seconds_without_jit(broker.pids)
        deadline = time.monotonic() + seconds
        while not requests or time.monotonic() < deadline:
            exchange(senders)
            requests += len(senders)
        return (cpu_seconds_without_jit(broker.pids) - cpu_before) / requests
