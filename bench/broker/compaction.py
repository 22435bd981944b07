"""Measures one broker's CPU time for compacting a segment in which each key occurs five times.

The segment is written and closed first. The measurement lasts from the change of the topic's cleanup.policy until the log has
shrunk. Gigabytes are those of the values before compression and compaction.
"""

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import cache

from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft_wire.protocol.messages.produce import ProduceResponse
from tinykraft_wire.record.builder import build_batch

from bench.broker.encoded_requests import Batch, full_batches, now_ms
from bench.broker.failover import poll_until
from bench.broker.measurements import CONSUMER, TIMEOUT_SECONDS, create_topic, delete_topic
from bench.broker.reassignment import replica_bytes
from bench.harness.brokers import Broker, client_settings
from bench.harness.events import VALUE_BYTES, events
from bench.harness.jit import cpu_seconds_without_jit
from bench.harness.senders import PRODUCE_VERSION, produce_request
from bench.report.table import Figures

CODECS = ("plain", "lz4")
RECORDS_PER_KEY = 5
# Up to this many keys, both brokers need one pass, so the log shrinks only once.
KEYS_MAX = 200_000
SEGMENT_MS = 3_600_000
CLEANER_BACKOFF_MS = 100
NODE_ID = 1


def compact(broker: Broker, topic: str, total_bytes: int) -> Figures:
    """Compact up to `total_bytes` of values with each codec. Raises RuntimeError unless one record of each key remains."""
    key_count = min(KEYS_MAX, total_bytes // VALUE_BYTES // RECORDS_PER_KEY)
    admin = AdminClient({**client_settings(broker), "log_level": 0})
    figures: Figures = {}
    with _short_cleaner_backoff(admin):
        for codec in CODECS:
            name = f"{topic}-{codec}"
            batches = _old_batches(key_count, codec)
            _write_closed_segment(broker, name, batches)
            cpu_used = _cpu_seconds_to_compact(broker, admin, name)
            _check_remaining_keys(broker, name, key_count)
            delete_topic(broker, name)
            gigabytes = sum(batch.value_bytes for batch in batches) / 1e9
            figures[f"compaction, {codec}, CPU-s per GB"] = cpu_used / gigabytes
    return figures


@contextmanager
def _short_cleaner_backoff(admin: AdminClient) -> Iterator[None]:
    """Make the cleaner look for work often. By default, up to 15 seconds of an idle broker's CPU time would be counted too."""
    _configure(admin, ResourceType.BROKER, str(NODE_ID), "log.cleaner.backoff.ms", str(CLEANER_BACKOFF_MS))
    try:
        yield
    finally:
        _configure(admin, ResourceType.BROKER, str(NODE_ID), "log.cleaner.backoff.ms", None)


def _configure(admin: AdminClient, kind: ResourceType, name: str, setting: str, value: str | None) -> None:
    """Change a setting of a broker or a topic. None restores its default."""
    operation = AlterConfigOpType.DELETE if value is None else AlterConfigOpType.SET
    resource = ConfigResource(kind, name, incremental_configs=[ConfigEntry(setting, value, incremental_operation=operation)])
    admin.incremental_alter_configs([resource])[resource].result(TIMEOUT_SECONDS)


@cache
def _old_batches(key_count: int, codec: str) -> list[Batch]:
    """Return batches that are older than segment.ms. They are cached because encoding takes longer than compacting."""
    records = events(key_count * RECORDS_PER_KEY, key_count)
    return list(full_batches(records, codec, now_ms() - 2 * SEGMENT_MS))


def _write_closed_segment(broker: Broker, topic: str, old_batches: list[Batch]) -> None:
    create_topic(broker, topic, partitions=1, settings={"segment.ms": str(SEGMENT_MS)})
    with Connections(broker.bootstrap_servers, "bench") as connections:
        for batch in old_batches:
            _append(connections, topic, batch.encoded)
        # No broker compacts the active segment. A record with the current time starts a new one.
        _append(connections, topic, build_batch([(b"last", b"")], now_ms()))
    # Writing the segment to the disk is not a cost of compaction.
    os.sync()


def _append(connections: Connections, topic: str, batch: bytes) -> None:
    """Append a batch, and retry while the new partition has no leader."""
    request = produce_request(topic, [0], batch)

    def is_appended() -> bool:
        response = connections.node(NODE_ID).ask(request, ProduceResponse, version_max=PRODUCE_VERSION)
        return not response.responses[0].partition_responses[0].error_code

    poll_until(is_appended, bool)


def _cpu_seconds_to_compact(broker: Broker, admin: AdminClient, topic: str) -> float:
    with Connections(broker.bootstrap_servers, "bench") as connections:
        size_before = replica_bytes(connections, NODE_ID, topic, 0)
        cpu_before = cpu_seconds_without_jit(broker.pids)
        _configure(admin, ResourceType.TOPIC, topic, "cleanup.policy", "compact")
        poll_until(lambda: replica_bytes(connections, NODE_ID, topic, 0), lambda size: size < size_before)
        return cpu_seconds_without_jit(broker.pids) - cpu_before


def _check_remaining_keys(broker: Broker, topic: str, key_count: int) -> None:
    with closing(Consumer(client_settings(broker) | CONSUMER)) as consumer:
        consumer.assign([TopicPartition(topic, 0, 0)])
        # The last one is the record in the active segment.
        expected = key_count + 1
        keys = [message.key() for message in consumer.consume(expected, timeout=TIMEOUT_SECONDS)]
    if len(set(keys)) != expected or keys[-1] != b"last":
        raise RuntimeError(f"{broker.name}: compaction has not left exactly one record for each of {key_count} keys")
