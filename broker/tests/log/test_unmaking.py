"""Tests of truncating and deleting many partitions at once: the event loop is not blocked, and checkpoints stay correct.

`node.crash(seed)` is a power cut. `Disk().open()` returns a single log. The recovery point is the offset below which a log is
known to be on disk, and is not checked after a crash.
"""

from collections.abc import Callable, Sequence

import pytest
from tinykraft.log.checkpoints import read_offsets
from tinykraft.log.file_names import DELETE_DIRECTORY, DELETED
from tinykraft.log.log_manager import HIGH_WATERMARKS, RECOVERY_POINTS
from tinykraft.storage.simulated import SimulatedStorage

from .disk import Disk, append, records
from .test_log_manager import ROOT, Node, create


class CountingStorage(SimulatedStorage):
    """Counts blocking durable writes, removed directories, and those of them that a worker thread removed."""

    blocking = removed = by_worker = 0

    def write_atomically(self, path: str, data: bytes, *, durable: bool = True) -> None:
        self.blocking += durable
        super().write_atomically(path, data, durable=durable)

    def remove_tree(self, path: str) -> None:
        self.removed += 1
        super().remove_tree(path)

    def remove_soon(self, paths: Sequence[str], done: Callable[[OSError | None], None]) -> None:
        self.by_worker += sum(path.endswith(DELETE_DIRECTORY) for path in paths)
        super().remove_soon(paths, done)


def test_a_log_is_opened_while_files_of_its_segments_are_being_removed(monkeypatch: pytest.MonkeyPatch) -> None:
    """A worker thread may delete a file just after it was listed."""
    disk = Disk()
    append(disk.open(), 6)
    names = [*disk.names(), f"{7:020d}.log{DELETED}"]
    monkeypatch.setattr(disk.storage, "list_directory", lambda path: names)
    assert len(records(disk.open())) == 6


def test_truncating_and_deleting_many_partitions_does_not_block_the_loop() -> None:
    """There is no fsync per partition and no file removal on the loop, yet the checkpoints are correct."""
    node = Node()
    node.storage = disk = CountingStorage(node.clock)
    disk.make_directory("/node")
    logs = node.start()
    made = [create(logs, "t", index) for index in range(50)]
    for log in made:
        append(log, 6)
        append(log, 6)
    logs.flush_soon()
    node.settle()
    # Truncate 40 partitions and delete 10, without blocking work.
    disk.blocking = 0
    for log in made[:40]:
        assert log.truncate_to(6)
    for index in range(40, 50):
        logs.delete("t", index, 0)
    assert (disk.blocking, disk.removed) == (0, 0)
    # The first append after a truncation must correct the checkpoints on disk.
    for log in made[:40]:
        append(log)
        assert disk.blocking == 3, "each of the three checkpoint files is written once for all logs"
    points = read_offsets(disk, f"{ROOT}/{RECOVERY_POINTS}")
    assert points == {("t", index): 6 for index in range(40)}
    node.settle()
    assert disk.removed == disk.by_worker == 10


def test_corrected_high_watermark_checkpoint_covers_only_durable_records() -> None:
    """An append after a truncation rewrites the checkpoint, in which the other log must not claim its unsynced records."""
    node = Node()
    logs = node.start()
    grown, cut = create(logs, "grown"), create(logs, "cut")
    for log in (grown, cut):
        append(log, 6)
    logs.flush_soon()
    node.settle()
    append(grown, 6)
    logs.write_high_watermarks({("grown", 0): 12, ("cut", 0): 6})
    assert cut.truncate_to(0)
    append(cut)
    assert read_offsets(node.storage, f"{ROOT}/{HIGH_WATERMARKS}") == {("grown", 0): 6, ("cut", 0): 0}


@pytest.mark.ci
@pytest.mark.parametrize("seed", range(20))
def test_segments_written_after_a_truncation_are_checked_after_a_power_cut(seed: int) -> None:
    """The recovery point from before the truncation must not cover the new segments."""
    node = Node()
    logs = node.start()
    log = create(logs)
    for _ in range(60):
        append(log)
    logs.flush_soon()
    node.settle()
    log.truncate_to(3)
    for _ in range(57):
        append(log, epoch=7)
    assert len(log.segments) > 3
    node.crash(seed)
    again = create(node.start())
    assert [record.offset for record in records(again)] == list(range(again.log_end_offset))
