"""Measures produce throughput with a client that does no work per record, so that the broker is the limit.

confluent-kafka needs more CPU time for a record than either broker does. This client encodes one Produce request for each
partition in advance, and sends it again and again. Megabytes are those of the values before compression.
"""

import time
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass

from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft_wire.record import compression
from tinykraft_wire.record.builder import RecordBatchBuilder

from bench.broker.failover import poll_until
from bench.broker.measurements import PARTITIONS, PRODUCER, create_topic, delete_topic
from bench.harness.brokers import Broker
from bench.harness.events import VALUE_BYTES, Event, events
from bench.harness.jit import cpu_seconds_without_jit
from bench.harness.senders import BatchSender
from bench.report.table import Figures

CODECS = {"plain": compression.NONE, "lz4": compression.LZ4, "zstd": compression.ZSTD}
BATCH_BYTES = PRODUCER["batch.size"]
# A record's framing inside a batch takes about this much.
RECORD_OVERHEAD_BYTES = 12


@dataclass(frozen=True)
class Batch:
    """An encoded batch, and the total size of its values before compression."""

    encoded: bytes
    value_bytes: int


def produce_events(broker: Broker, topic: str, codec: str, total_bytes: int) -> Figures:
    """Measure throughput and CPU time for JSON events with keys. `codec` is a key of `CODECS`."""
    count = BATCH_BYTES // VALUE_BYTES
    batch = next(full_batches(events(count, key_count=count), codec, now_ms()))
    return _repeat(broker, topic, batch, total_bytes, f"produce 100 B events, {codec}")


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def full_batches(records: Iterable[Event], codec: str, timestamp_ms: int) -> Iterator[Batch]:
    """Pack records into batches that are as large, before compression, as those of the other producers."""
    builder = RecordBatchBuilder(codec=CODECS[codec])
    value_bytes = 0
    for record in records:
        if builder.size + len(record.value) + RECORD_OVERHEAD_BYTES > BATCH_BYTES:
            yield Batch(builder.build(), value_bytes)
            builder = RecordBatchBuilder(codec=CODECS[codec])
            value_bytes = 0
        builder.append(timestamp_ms, *record)
        value_bytes += len(record.value)
    yield Batch(builder.build(), value_bytes)


def _repeat(broker: Broker, topic: str, batch: Batch, total_bytes: int, name: str) -> Figures:
    """Send a batch to a new topic until that has `total_bytes` of values, and return the figures that begin with `name`.

    Each partition has its own connection, because Apache Kafka handles one request of a connection at a time.
    """
    create_topic(broker, topic)
    requests = max(1, total_bytes // batch.value_bytes // PARTITIONS)
    with ExitStack() as stack, ThreadPoolExecutor(PARTITIONS) as pool:
        senders = []
        for partition, address in leader_addresses(broker, topic).items():
            sender = stack.enter_context(closing(BatchSender(address, topic, [partition], batch.encoded)))
            sender.wait_until_served()
            senders.append(sender)
        cpu_before = cpu_seconds_without_jit(broker.pids)
        began = time.monotonic()
        list(pool.map(lambda sender: sender.send_pipelined(requests), senders))
        seconds = time.monotonic() - began
        cpu_used = cpu_seconds_without_jit(broker.pids) - cpu_before
    delete_topic(broker, topic)
    gigabytes = len(senders) * requests * batch.value_bytes / 1e9
    return {f"{name}, MB/s": gigabytes * 1000 / seconds, f"{name}, CPU-s per GB": cpu_used / gigabytes}


def leader_addresses(broker: Broker, topic: str) -> dict[int, str]:
    """Return the host:port of each partition's leader."""
    with Connections(broker.bootstrap_servers, "bench") as connections:
        metadata = poll_until(lambda: connections.metadata([topic]), lambda found: bool(found.topics[0].partitions))
    addresses = {node.node_id: f"{node.host}:{node.port}" for node in metadata.brokers}
    return {partition.partition_index: addresses[partition.leader_id] for partition in metadata.topics[0].partitions}
