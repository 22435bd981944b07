"""Tests of the checks in `chaos_check`: each kind of damage, planted in a correct ledger or directory, must be reported.

The chaos tests end with these checks. A `Load` is their ledger: for each partition, which of the numbered records were
acknowledged and read at which offsets. `record_problems` compares it with the records found in the log, given as {offset: record
number} for each partition. The other two checks read the brokers' files. No broker runs here.
"""

from collections.abc import Callable
from pathlib import Path

import pytest
from crash.chaos_check import directory_problems, high_watermark_problems, record_problems
from crash.chaos_load import PARTITIONS, TOPIC, Load
from tinykraft.testing.cluster import Cluster
from tinykraft_wire.record.builder import build_batch

pytestmark = pytest.mark.quick
RECORDS = 5


@pytest.fixture
def load() -> Load:
    """Return a ledger in which record n was acknowledged and read at offset n. The load is never started."""
    made = Load("127.0.0.1:1")
    made.acknowledged = [{number: number for number in range(RECORDS)} for _ in range(PARTITIONS)]
    made.read = [{number: number for number in range(RECORDS)} for _ in range(PARTITIONS)]
    return made


def test_correct_ledger_has_no_problems(load: Load) -> None:
    assert record_problems(load, [dict(records) for records in load.read]) == []


@pytest.mark.parametrize(
    ("damage", "word"),
    [
        (lambda log: log.pop(4), "lost"),
        (lambda log: log.update({5: 2}), "twice"),
        (lambda log: log.update({1: 2, 2: 1}), "out of order"),
        (lambda log: log.update({0: 1, 1: 0}), "not at the offset acknowledged"),
        (lambda log: log.update({7: 5}), "gaps"),
        (lambda log: log.update({5: 5}), "the group read 5 of 6"),
    ],
)
def test_damaged_records_are_reported(load: Load, damage: Callable[[dict[int, int]], object], word: str) -> None:
    found = [dict(records) for records in load.read]
    damage(found[1])
    problems = record_problems(load, found)
    assert any(word in problem and problem.startswith("partition 1") for problem in problems), problems


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    """Return a cluster that is never started, with equal logs on all brokers and high watermarks that cover all records."""
    made = Cluster(3, directory=tmp_path)
    for node_id in made.ids:
        marks = [f"{TOPIC} {index} {RECORDS}" for index in range(PARTITIONS)]
        for index in range(PARTITIONS):
            write_log(made, node_id, index, [b"%d" % number for number in range(RECORDS)])
        # Kafka's file of high watermarks: its version, the number of entries, and "topic partition offset" lines.
        (made.brokers[node_id].data / "replication-offset-checkpoint").write_text("\n".join(["0", str(len(marks)), *marks, ""]))
    return made


def write_log(cluster: Cluster, node_id: int, partition: int, values: list[bytes]) -> None:
    directory = cluster.brokers[node_id].data / f"{TOPIC}-{partition}"
    directory.mkdir(parents=True, exist_ok=True)
    batches = [build_batch([(None, value)], 0, base_offset=offset) for offset, value in enumerate(values)]
    (directory / f"{0:020}.log").write_bytes(b"".join(batches))


def test_equal_directories_have_no_problems(cluster: Cluster) -> None:
    write_log(cluster, 3, 2, [b"0", b"1", b"2", b"3", b"4", b"beyond the high watermark"])
    assert directory_problems(cluster) == []


def test_replicas_with_different_bytes_are_reported(cluster: Cluster) -> None:
    write_log(cluster, 3, 2, [b"0", b"1", b"other", b"3", b"4"])
    assert directory_problems(cluster) == [f"{TOPIC}-2: brokers 1 and 3 differ below 5 at [2]"]


def test_a_missing_batch_is_found(cluster: Cluster) -> None:
    write_log(cluster, 2, 0, [b"0", b"1", b"2", b"3"])
    assert directory_problems(cluster) == [f"{TOPIC}-0: brokers 1 and 2 differ below 5 at [4]"]


def test_a_missing_replica_is_found(cluster: Cluster, load: Load) -> None:
    checkpoint = cluster.brokers[2].data / "replication-offset-checkpoint"
    checkpoint.write_text(checkpoint.read_text().replace(f"{TOPIC} 1 {RECORDS}\n", ""))
    assert directory_problems(cluster) == [f"{TOPIC}-1: the directories of the brokers [1, 3] hold it"]
    assert high_watermark_problems(cluster, load.read) == [f"{TOPIC}-1: high watermarks [5, 5], records 5"]


def test_replica_with_a_stale_high_watermark_is_reported(cluster: Cluster, load: Load) -> None:
    assert high_watermark_problems(cluster, load.read) == []
    checkpoint = cluster.brokers[2].data / "replication-offset-checkpoint"
    checkpoint.write_text(checkpoint.read_text().replace(f"{TOPIC} 1 {RECORDS}", f"{TOPIC} 1 {RECORDS - 1}"))
    assert high_watermark_problems(cluster, load.read) == [f"{TOPIC}-1: high watermarks [5, 4, 5], records 5"]
