"""Tests `Disk` and `LogView`, which read Kafka log segments incrementally and report appends, truncations and log restarts.

The simulation uses them to check each broker's files independently of the broker. `Disk.logs` has a `LogView` for each (topic id,
partition). `lab.append(0, 2, b"c")` writes the value c at offset 2 into the segment whose base offset is 0.

A log "restarts" when its old segments are gone and it goes on at a later offset, as on a follower that has fallen behind the
leader's log start.
"""

from uuid import UUID

import pytest
from simulation.replicas import Change, Disk
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.storage.port import File
from tinykraft.storage.simulated import SimulatedStorage
from tinykraft_wire.protocol.types import uuid_to_base64
from tinykraft_wire.record.builder import build_batch

TOPIC = UUID(int=7)
KEY = (TOPIC, 0)
DIRECTORY = "/data/t-0"


class Lab:
    """A simulated disk with one partition, which the tests write to directly."""

    def __init__(self) -> None:
        self.storage = SimulatedStorage(SimulatedClock())
        self.create_partition(TOPIC)
        self.disk = Disk(self.storage)

    def create_partition(self, topic_id: UUID) -> None:
        """Create the partition's directory for this topic id."""
        self.storage.make_directory(DIRECTORY)
        content = f"version: 0\ntopic_id: {uuid_to_base64(topic_id)}".encode()
        self.storage.write_atomically(f"{DIRECTORY}/partition.metadata", content)

    def segment(self, base: int) -> File:
        return self.storage.open(f"{DIRECTORY}/{base:020d}.log")

    def append(self, segment: int, offset: int, *values: bytes, epoch: int = 0) -> None:
        """Append one batch with these values at `offset`, to the segment whose base offset is `segment`."""
        data = build_batch([(None, value) for value in values], 1000, base_offset=offset, leader_epoch=epoch)
        self.segment(segment).append([data])

    def scan(self) -> list[tuple[list[int], int | None]]:
        """Scan the disk, and return for each changed log the base offsets of its new batches and its truncation offset.

        For example, [([2, 3], None)] is one log with new batches at offsets 2 and 3, and no truncation.
        """
        changes: list[Change] = []
        self.disk.scan(changes.append)
        return [([batch.base for batch in change.came], change.cut_to) for change in changes]


def test_scan_reports_each_appended_batch_once() -> None:
    lab = Lab()
    lab.append(0, 0, b"a", b"b")
    assert lab.scan() == [([0], None)]
    assert lab.scan() == []
    lab.append(0, 2, b"c", epoch=3)
    lab.append(3, 3, b"d")
    assert lab.scan() == [([2, 3], None)]
    log = lab.disk.logs[KEY]
    assert (log.start, log.end, log.records) == (0, 4, {0: b"a", 1: b"b", 2: b"c", 3: b"d"})
    assert [batch.epoch for batch in log.between(0, 4)] == [0, 3, 0]


def test_compaction_is_not_reported_as_truncation_but_truncating_a_compacted_log_is(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("simulation.replicas.WITH_GAPS", {"t"})  # Declares the topic as compacted.
    lab = Lab()
    for segment, offset in ((0, 0), (0, 1), (0, 2), (3, 3)):
        lab.append(segment, offset, b"%d" % offset)
    lab.scan()
    # Imitate compaction: rewrite the first segment with only offset 1.
    lab.segment(0).truncate(0)
    lab.append(0, 1, b"1")
    assert lab.scan() == []
    log = lab.disk.logs[KEY]
    assert (log.end, log.compactions, [batch.base for batch in log.between(0, 4)]) == (4, 1, [1, 3])
    lab.segment(3).truncate(0)
    assert lab.scan() == [([], 3)]


def test_truncation_is_reported_even_if_the_file_has_regrown_to_its_old_size() -> None:
    lab = Lab()
    lab.append(0, 0, b"a")
    size = lab.segment(0).size
    lab.append(0, 1, b"b")
    lab.scan()
    lab.segment(0).truncate(size)
    lab.append(0, 1, b"B", epoch=1)
    assert lab.scan() == [([1], 1)]
    assert lab.disk.logs[KEY].records == {0: b"a", 1: b"B"}


def test_new_segment_is_found_even_if_the_number_of_files_is_unchanged() -> None:
    lab = Lab()
    lab.storage.open(f"{DIRECTORY}/00000000000000000000.index")
    assert lab.scan() == []
    lab.storage.remove(f"{DIRECTORY}/00000000000000000000.index")
    lab.append(0, 0, b"a")
    assert lab.scan() == [([0], None)]
    lab.storage.open(f"{DIRECTORY}/00000000000000000000.index")
    assert lab.scan() == []
    lab.storage.remove(f"{DIRECTORY}/00000000000000000000.index")
    lab.append(1, 1, b"b")
    assert lab.scan() == [([1], None)]


def test_garbage_after_the_last_batch_is_ignored() -> None:
    lab = Lab()
    lab.append(0, 0, b"a")
    lab.segment(0).append([bytes(200)])
    assert lab.scan() == [([0], None)]
    assert lab.disk.logs[KEY].end == 1


def test_deleted_first_segment_advances_the_start_and_an_offset_gap_counts_as_a_restart() -> None:
    lab = Lab()
    lab.append(0, 0, b"a")
    lab.append(1, 1, b"b")
    lab.scan()
    lab.storage.remove(f"{DIRECTORY}/{0:020d}.log")
    lab.scan()
    log = lab.disk.logs[KEY]
    assert (log.start, log.end, log.restarts) == (1, 2, 0)
    lab.storage.remove(f"{DIRECTORY}/{1:020d}.log")
    lab.append(9, 9, b"z")
    assert lab.scan() == [([9], None)]
    assert (log.start, log.end, log.restarts) == (9, 10, 1)


def test_recreated_topic_replaces_the_old_log_with_an_empty_one() -> None:
    lab = Lab()
    lab.append(0, 0, b"a")
    lab.scan()
    lab.storage.rename(DIRECTORY, f"{DIRECTORY}.{TOPIC.hex}-delete")
    lab.create_partition(UUID(int=8))
    lab.scan()
    assert {key: log.end for key, log in lab.disk.logs.items()} == {(UUID(int=8), 0): 0}


@pytest.mark.parametrize(("marker_offset", "ended"), [(1, [(0, 0, False)]), (9, [])], ids=["no restart", "restart"])
def test_marker_ends_an_earlier_transaction_unless_the_log_has_restarted(marker_offset, ended):
    """An abort marker at offset 1 continues the log, and one at 9 restarts it.

    `LogView.ended` has the (base offset, leader epoch, committed) of each batch whose transaction has ended.
    """
    lab = Lab()
    producer = {"producer_id": 5, "producer_epoch": 0, "transactional": True, "leader_epoch": 0}
    lab.segment(0).append([build_batch([(None, b"a")], 1000, **producer)])
    lab.scan()
    lab.storage.remove(f"{DIRECTORY}/{0:020d}.log")
    # A control record whose key is all zeros is an abort marker.
    abort = build_batch([(bytes(4), bytes(6))], 1000, base_offset=marker_offset, control=True, **producer)
    lab.segment(marker_offset).append([abort])
    lab.scan()
    assert lab.disk.logs[KEY].ended == ended
