"""Measures one broker's CPU time for work that depends on the number of requests and partitions, and not on their bytes.

One thread sends a request on every connection, and then reads all responses. It may be slower than a broker, so no rate is given.
"""

import time
from collections.abc import Iterable
from contextlib import ExitStack, closing

from tinykraft.cli.client.cluster import Cluster as Connections

from bench.broker.encoded_requests import full_batches, now_ms
from bench.broker.measurements import PARTITIONS
from bench.harness.brokers import Broker
from bench.harness.events import events
from bench.harness.senders import BatchSender, CommitSender, Sender
from bench.harness.usage import cpu_seconds
from bench.report.table import Figures

# The topic that each function is given must have this many partitions.
TOPIC_PARTITIONS = 200
RECORDS_PER_PARTITION = 10
WIDE_PRODUCERS = 3
SMALL_PRODUCERS = 200
GROUPS = 20
OFFSETS_PER_COMMIT = 10


def many_partitions(broker: Broker, topic: str, seconds: float) -> Figures:
    """Measure requests that have a small batch for each partition of the topic."""
    batch = _batch_of(RECORDS_PER_PARTITION)
    senders = (BatchSender(broker.bootstrap_servers, topic, range(TOPIC_PARTITIONS), batch) for _ in range(WIDE_PRODUCERS))
    cost = _cpu_seconds_per_request(broker, senders, seconds)
    return {f"CPU of a request to {TOPIC_PARTITIONS} partitions, ms": cost * 1e3}


def small_producers(broker: Broker, topic: str, seconds: float) -> Figures:
    """Measure many connections that each send one record and wait for its acknowledgement."""
    batch = _batch_of(1)
    senders = (BatchSender(broker.bootstrap_servers, topic, [number % PARTITIONS], batch) for number in range(SMALL_PRODUCERS))
    cost = _cpu_seconds_per_request(broker, senders, seconds)
    return {f"CPU of a single record from {SMALL_PRODUCERS} producers, µs": cost * 1e6}


def offset_commits(broker: Broker, topic: str, seconds: float) -> Figures:
    """Measure several groups that each commit their offsets and wait for the response."""
    groups = [f"committing-{number}" for number in range(GROUPS)]
    with Connections(broker.bootstrap_servers, "bench") as connections:
        # The first search for a coordinator creates the topic of the offsets.
        connections.coordinator_node(groups[0])
    senders = (CommitSender(broker.bootstrap_servers, group, topic, range(OFFSETS_PER_COMMIT)) for group in groups)
    cost = _cpu_seconds_per_request(broker, senders, seconds)
    return {f"CPU of a commit of {OFFSETS_PER_COMMIT} offsets, µs": cost * 1e6}


def _batch_of(count: int) -> bytes:
    (batch,) = full_batches(events(count, key_count=count), "plain", now_ms())
    return batch.encoded


def _cpu_seconds_per_request(broker: Broker, new_senders: Iterable[Sender], seconds: float) -> float:
    with ExitStack() as stack:
        senders = []
        for sender in new_senders:
            senders.append(stack.enter_context(closing(sender)))
            sender.wait_until_served()
        requests = 0
        cpu_before = cpu_seconds(broker.pids)
        deadline = time.monotonic() + seconds
        while not requests or time.monotonic() < deadline:
            for sender in senders:
                sender.send()
            for sender in senders:
                sender.receive()
            requests += len(senders)
        return (cpu_seconds(broker.pids) - cpu_before) / requests
