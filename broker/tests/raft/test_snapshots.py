"""Tests of Raft snapshot files: Kafka's checkpoint format, atomic creation, reading, and rejection of damaged files.

A snapshot is identified by its `EpochEnd(epoch, end offset)`. It is written to a `.part` file, which is renamed after the fsync.
"""

import random

import pytest
from tinykraft.log.properties import DirectoryError
from tinykraft.raft.messages import EpochEnd
from tinykraft.raft.snapshots import SnapshotStore, SnapshotWriter
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.messages.raft_records import SnapshotFooterRecord, SnapshotHeaderRecord
from tinykraft_wire.record.batch import check_crc, iter_batches
from tinykraft_wire.record.builder import ControlType, control_type
from tinykraft_wire.record.records import iter_records

from .quorum import DIRECTORY, Voter

SNAPSHOT = EpochEnd(7, 123)


def written(voter: Voter, batches: list[list[bytes]], snapshot: EpochEnd = SNAPSHOT, *, settle: int = 100) -> SnapshotStore:
    """Write a snapshot and let `settle` ms pass. The default is enough for its fsync; less may leave it unfinished."""
    store = SnapshotStore(voter.storage, DIRECTORY)
    file = store.begin(snapshot)
    writer = SnapshotWriter(file, snapshot, last_contained_ms=55, now_ms=66)
    for batch in batches:
        writer.append(batch)
    writer.finish()
    results: list[OSError | None] = []
    store.finish(snapshot, file, results.append)
    voter.settle(settle)
    assert results == ([None] if settle == 100 else results)
    return store


def test_file_name_and_content_have_kafkas_format() -> None:
    voter = Voter()
    store = written(voter, [[b"a", b"b"], [b"c"]])
    assert store.path(SNAPSHOT) == f"{DIRECTORY}/00000000000000000123-0000000007.checkpoint"
    data = voter.storage.read(store.path(SNAPSHOT))
    assert len(data) == store.size(SNAPSHOT)
    found = []
    for header, batch in iter_batches(data):
        check_crc(batch, header)
        assert (header.partition_leader_epoch, header.base_timestamp) == (7, 66)
        for record in iter_records(batch, header):
            found.append((record.offset, control_type(record.key) if header.is_control else record.value))
    assert found == [(0, ControlType.SNAPSHOT_HEADER), (1, b"a"), (2, b"b"), (3, b"c"), (4, ControlType.SNAPSHOT_FOOTER)]
    first, *_, last = iter_batches(data)
    (header_record,), (footer_record,) = iter_records(first[1]), iter_records(last[1])
    assert codec.decode(SnapshotHeaderRecord, 0, header_record.value or b"", 0).last_contained_log_timestamp == 55
    assert codec.decode(SnapshotFooterRecord, 0, footer_record.value or b"", 0).version == 0


def test_snapshot_can_be_read_as_batches_and_as_byte_ranges() -> None:
    voter = Voter()
    batches = [[b"x" * 3000] * 200 for _ in range(5)]
    store = written(voter, batches)
    assert list(store.values(SNAPSHOT)) == batches
    data = voter.storage.read(store.path(SNAPSHOT))
    assert store.read(SNAPSHOT, 10, 100) == data[10:110]
    assert store.read(SNAPSHOT, len(data) - 5, 100) == data[-5:]


@pytest.mark.ci
@pytest.mark.parametrize("settle", range(6))
def test_snapshot_is_complete_or_absent_after_a_power_cut(settle: int) -> None:
    for seed in range(20):
        voter = Voter()
        written(voter, [[b"a"]], settle=settle)
        voter.storage.crash(random.Random(seed), "torn")
        store = SnapshotStore(voter.storage, DIRECTORY)
        assert store.ids in ([], [SNAPSHOT])
        if store.ids:
            assert list(store.values(SNAPSHOT)) == [[b"a"]]
        assert not [name for name in voter.storage.list_directory(DIRECTORY) if name.endswith(".part")]


def test_snapshots_are_listed_oldest_first_after_a_restart() -> None:
    voter = Voter()
    for snapshot in (EpochEnd(2, 50), EpochEnd(1, 9), EpochEnd(3, 200)):
        written(voter, [[b"a"]], snapshot)
    voter.storage.open(f"{DIRECTORY}/00000000000000000007.checkpoint")
    store = SnapshotStore(voter.storage, DIRECTORY)
    assert store.ids == [EpochEnd(1, 9), EpochEnd(2, 50), EpochEnd(3, 200)]
    assert store.latest == EpochEnd(3, 200)
    store.remove(EpochEnd(1, 9))
    assert SnapshotStore(voter.storage, DIRECTORY).ids == [EpochEnd(2, 50), EpochEnd(3, 200)]


# Positions of the byte to flip. 16 is the magic byte of the first batch, and the others are covered by a CRC.
@pytest.mark.parametrize("position", [-3, 70, 100, 16])
def test_damaged_snapshot_is_rejected_with_its_name(position: int) -> None:
    voter = Voter()
    store = written(voter, [[b"a" * 50]])
    data = bytearray(voter.storage.read(store.path(SNAPSHOT)))
    data[position] ^= 0xFF
    file = voter.storage.open(store.path(SNAPSHOT))
    file.truncate(0)
    file.append([data])
    with pytest.raises(DirectoryError, match=r"00000000000000000123-0000000007\.checkpoint is damaged"):
        list(store.values(SNAPSHOT))
    file.truncate(len(data) - 4)
    with pytest.raises(DirectoryError, match="is damaged"):
        list(store.values(SNAPSHOT))


def test_abandoned_snapshot_leaves_no_file() -> None:
    voter = Voter()
    store = SnapshotStore(voter.storage, DIRECTORY)
    file = store.begin(SNAPSHOT)
    file.append([b"abc"])
    store.abandon(SNAPSHOT, file)
    assert store.ids == []
    assert not [name for name in voter.storage.list_directory(DIRECTORY) if "checkpoint" in name and "epoch" not in name]


def test_two_concurrent_writers_of_one_snapshot_do_not_interfere() -> None:
    """A follower may download a snapshot again while its first download still waits for the fsync."""
    voter = Voter()
    store = SnapshotStore(voter.storage, DIRECTORY)
    results: list[OSError | None] = []
    files = [store.begin(SNAPSHOT) for _ in range(2)]
    writers = [SnapshotWriter(file, SNAPSHOT, last_contained_ms=55, now_ms=66) for file in files]
    writers[0].append([b"a", b"b"])
    writers[0].finish()
    store.finish(SNAPSHOT, files[0], results.append)
    voter.settle()
    assert (results, list(store.values(SNAPSHOT))) == ([None], [[b"a", b"b"]])
    writers[1].append([b"a", b"b"])
    writers[1].finish()
    store.finish(SNAPSHOT, files[1], results.append)
    voter.settle()
    assert (results, list(store.values(SNAPSHOT)), store.ids) == ([None, None], [[b"a", b"b"]], [SNAPSHOT])
    assert not [name for name in voter.storage.list_directory(DIRECTORY) if name.endswith(".part")]


def test_a_held_snapshot_is_forgotten_now_and_found_again_by_the_next_start() -> None:
    voter = Voter()
    store = written(voter, [[b"a"]])
    voter.storage.hold_files([store.path(SNAPSHOT)])
    store.remove(SNAPSHOT)
    assert (store.ids, SnapshotStore(voter.storage, DIRECTORY).ids) == ([], [SNAPSHOT])
