"""Final checks of a chaos test: compares the ledger of acknowledged records with the log, the group's offsets and the replicas.

Each check returns a list of problems. The load and its ledger are in `chaos_load`.
"""

import itertools
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from confluent_kafka import Consumer, Message, TopicPartition
from crash.chaos_load import GROUP, PARTITIONS, TOPIC, Load, read_value
from tinykraft.testing.cluster import Cluster
from tinykraft_wire.record.batch import HEADER_SIZE, read_header
from waiting import wait_until

READ_TIMEOUT_SECONDS = 120.0
HIGH_WATERMARKS = "replication-offset-checkpoint"
SHOWN = 10
REPLICAS = 3
Logs = dict[str, dict[int, bytes]]


def everything(
    bootstrap_servers: str, topic: str = TOPIC, read: Callable[[Message], tuple[int, int]] = read_value
) -> list[dict[int, int]]:
    """Return offset -> record number for each partition of the topic. `read` parses a record's partition and number."""
    consumer = Consumer({"bootstrap.servers": bootstrap_servers, "group.id": "reader", "enable.auto.commit": False})
    partitions = [TopicPartition(topic, index, 0) for index in range(PARTITIONS)]
    ends = [consumer.get_watermark_offsets(partition, 30)[1] for partition in partitions]
    consumer.assign(partitions)
    found: list[dict[int, int]] = [{} for _ in range(PARTITIONS)]
    deadline = time.monotonic() + READ_TIMEOUT_SECONDS
    while sum(map(len, found)) < sum(ends):
        assert time.monotonic() < deadline, f"{list(map(len, found))} of {ends} records were read"
        for message in consumer.consume(5000, 0.2):
            assert message.error() is None, message.error()
            partition, number = read(message)
            found[partition][int(message.offset() or 0)] = number
    consumer.close()
    return found


def record_problems(load: Load, found: Sequence[dict[int, int]]) -> list[str]:
    """Check that every acknowledged record is stored exactly once, in order, at its acknowledged offset."""
    problems = []
    for partition, at in enumerate(found):
        if sorted(at) != list(range(len(at))):
            problems.append(f"partition {partition}: offsets have gaps")
        numbers = [at[offset] for offset in sorted(at)]
        lost = sorted(load.acknowledged[partition].keys() - set(numbers))
        if lost:
            problems.append(f"partition {partition}: {len(lost)} acknowledged records are lost: {lost[:SHOWN]}")
        if len(set(numbers)) != len(numbers):
            twice = sorted({number for number in numbers if numbers.count(number) > 1})[:SHOWN]
            problems.append(f"partition {partition}: {len(numbers) - len(set(numbers))} records are there twice: {twice}")
        bad = [later for earlier, later in itertools.pairwise(numbers) if later < earlier]
        if bad:
            problems.append(f"partition {partition}: out of order at {bad[:SHOWN]}")
        elsewhere = [
            number for number, offset in load.acknowledged[partition].items() if offset >= 0 and at.get(offset) != number
        ]
        if elsewhere:
            problems.append(f"partition {partition}: {len(elsewhere)} are not at the offset acknowledged: {elsewhere[:SHOWN]}")
        if load.read[partition] != at:
            problems.append(f"partition {partition}: the group read {len(load.read[partition])} of {len(at)} records, or others")
    return problems


def lags(bootstrap_servers: str) -> list[int]:
    """How far the group's commits are behind the end of each partition."""
    consumer = Consumer({"bootstrap.servers": bootstrap_servers, "group.id": GROUP})
    try:
        committed = consumer.committed([TopicPartition(TOPIC, index) for index in range(PARTITIONS)], 30)
        return [consumer.get_watermark_offsets(partition, 30)[1] - max(partition.offset, 0) for partition in committed]
    finally:
        consumer.close()


def settle(cluster: Cluster, load: Load) -> list[dict[int, int]]:
    """Stop producing, wait until everything is acknowledged, replicated and committed, and return the records."""
    load.stop_producing()
    cluster.wait_until_in_sync()
    found: list[dict[int, int]] = everything(cluster.bootstrap_servers)
    wait_until(lambda: load.committed == [len(records) for records in found], "the group has committed the ends")
    load.stop_reading()
    assert load.failed == []
    assert record_problems(load, found) == []
    assert lags(cluster.bootstrap_servers) == [0] * PARTITIONS
    # A follower learns the last high watermark with its next fetch, and saves it with its next checkpoint.
    wait_until(lambda: high_watermark_problems(cluster, found) == [], "every replica has noted the ends as its high watermarks")
    return found


# The directories, after all brokers were stopped.


def batches(directory: Path) -> dict[int, bytes]:
    """Base offset -> the bytes of each batch of one partition's directory."""
    found: dict[int, bytes] = {}
    for path in sorted(directory.glob("*.log")):
        data, position = path.read_bytes(), 0
        while position + HEADER_SIZE <= len(data):
            header = read_header(data, position)
            assert header.base_offset not in found, f"{path}: two batches at {header.base_offset}"
            found[header.base_offset] = data[position : position + header.size]
            position += header.size
        assert position == len(data), f"{path}: {len(data) - position} bytes after the last batch"
    return found


def high_watermarks(data: Path) -> dict[str, int]:
    """Partition directory -> high watermark."""
    lines = (data / HIGH_WATERMARKS).read_text().splitlines()[2:]
    return {f"{topic}-{index}": int(offset) for topic, index, offset in (line.split(" ") for line in lines)}


def high_watermark_problems(cluster: Cluster, found: Sequence[dict[int, int]]) -> list[str]:
    """Check that each replica's checkpointed high watermark covers all records."""
    marks = [high_watermarks(cluster.brokers[node_id].data) for node_id in cluster.broker_ids]
    ends = {f"{TOPIC}-{index}": len(records) for index, records in enumerate(found)}
    noted = {name: [checkpoint[name] for checkpoint in marks if name in checkpoint] for name in ends}
    return [
        f"{name}: high watermarks {noted[name]}, records {end}" for name, end in ends.items() if noted[name] != [end] * REPLICAS
    ]


def directory_problems(cluster: Cluster) -> list[str]:
    """Below the smallest high watermark the three logs of each partition are the same bytes."""
    marks = {node_id: high_watermarks(cluster.brokers[node_id].data) for node_id in cluster.broker_ids}
    problems = []
    for name in sorted(set().union(*marks.values())):
        holders = [node_id for node_id in marks if name in marks[node_id]]
        if len(holders) != REPLICAS:
            problems.append(f"{name}: the directories of the brokers {holders} hold it")
            continue
        mark = min(marks[node_id][name] for node_id in holders)
        logs = {node_id: batches(cluster.brokers[node_id].data / name) for node_id in holders}
        below = {node_id: {offset: data for offset, data in log.items() if offset < mark} for node_id, log in logs.items()}
        first = below[holders[0]]
        for node_id in holders[1:]:
            if below[node_id] != first:
                differ = sorted(at for at in below[node_id].keys() | first.keys() if below[node_id].get(at) != first.get(at))
                problems.append(f"{name}: brokers {holders[0]} and {node_id} differ below {mark} at {differ[:SHOWN]}")
    return problems
