"""Tests of `LogCleaner`, which compacts logs, on a simulated disk: what readers find afterwards, also after a crash.

The dirty part of a log is what has not been compacted yet, from `first_dirty_offset` on. `cleaner.clean` takes a function that
returns a partition's high watermark, and works in the background as the simulated clock advances. A `FileSlice` is a byte range
of a segment that is being sent to a consumer. `records(log)` reads all records back.
"""

import contextlib
import errno
import random
import uuid
from collections.abc import Sequence
from typing import Any
from unittest.mock import Mock

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.clock.slices import Slices
from tinykraft.log import cleaning
from tinykraft.log.cleaner import LogCleaner
from tinykraft.log.cleaning import DirtyPart, dirty_part
from tinykraft.log.failure import LogDirFailure
from tinykraft.log.file_slice import FileSlice, StaleSlice
from tinykraft.log.log_manager import LogManager
from tinykraft.log.partition_log import PartitionLog
from tinykraft.storage.simulated import NodeDied, SimulatedStorage
from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.record.batch import patch
from tinykraft_wire.record.builder import ControlType, build_batch, build_control_batch
from tinykraft_wire.record.records import Record

from .disk import Config, records

KEY = ("t", 0)
DAY_MS = 86_400_000
Change = tuple[bytes, bytes | None]  # A key and its value; None is a tombstone.


class Node:
    """A log directory with one compacted partition."""

    def __init__(self, config: Config | None = None) -> None:
        self.clock = SimulatedClock()
        self.storage = SimulatedStorage(self.clock)
        self.storage.make_directory("/data")
        self.storage.fsync_directory("/")
        self.config = config or Config(cleanup_policy="compact", segment_bytes=400)
        self.failures: list[LogDirFailure] = []
        self.is_under_replicated = False
        self.open()

    def open(self) -> None:
        self.logs = LogManager(self.storage, self.clock, "/data", self.failures.append)
        self.logs.claim()
        self.logs.open()
        self.log = self.logs.get_or_create(*KEY, uuid.UUID(int=5), self.config)
        # The set names topics that the cleaner skips.
        self.cleaner = LogCleaner(self.logs, Slices(self.clock), {"left-out"}, lambda key: self.is_under_replicated)

    def write(self, changes: Sequence[Change], **settings: Any) -> None:
        now = self.clock.wall_ms()
        for key, value in changes:
            self.log.append_as_leader(build_batch([Record(0, now, key, value)], **settings), 0, now)

    def clean(self) -> None:
        """Make everything durable, then compact it."""
        self.logs.flush_soon()
        self.settle()
        self.cleaner.clean(lambda key: self.log.log_end_offset)
        self.settle()

    def settle(self) -> None:
        self.clock.run_until(self.clock.now_ms + 2000)

    def crash(self, seed: int) -> None:
        """Cut the power for an odd seed, which loses unsynced data at random; only kill the process for an even one."""
        self.storage.crash(random.Random(seed), "torn" if seed % 2 else "process")


def state(log: PartitionLog) -> dict[bytes, bytes]:
    """Return the latest value of each key, as a consumer that reads the whole log would have it."""
    found: dict[bytes, bytes] = {}
    for record in records(log):
        assert record.key is not None
        if record.value is None:
            found.pop(record.key, None)
        else:
            found[record.key] = record.value
    return found


def changes(count: int, keys: int, seed: int = 1) -> list[Change]:
    """Return `count` random writes to `keys` different keys, about a tenth of them tombstones."""
    rng = random.Random(seed)
    return [(b"k%d" % rng.randrange(keys), b"v%d" % number if rng.random() < 0.9 else None) for number in range(count)]


def test_newest_value_of_each_key_keeps_its_offset() -> None:
    node = Node()
    node.write(changes(300, 10))
    before, end = records(node.log), node.log.log_end_offset
    active = node.log.active.base_offset
    node.clean()
    after = records(node.log)
    newest = {record.key: record.offset for record in before if record.offset < active}
    assert after == [record for record in before if record.offset >= active or record.offset == newest[record.key]]
    assert node.log.log_end_offset == end
    assert len(node.log.segments) < 10
    assert node.log.first_dirty_offset == active
    assert node.failures == []


@pytest.mark.ci
def test_repeated_compaction_keeps_one_record_per_key() -> None:
    node = Node()
    for seed in range(5):
        node.write(changes(200, 20, seed))
        known = state(node.log)
        node.clean()
        assert state(node.log) == known
        closed = [record for record in records(node.log) if record.offset < node.log.active.base_offset]
        assert len(closed) == len({record.key for record in closed}) <= 20


def test_tombstone_is_removed_after_delete_retention_ms() -> None:
    node = Node()
    node.write([(b"gone", b"v"), (b"gone", None), *changes(50, 3)])
    node.clean()
    assert [record.value for record in records(node.log) if record.key == b"gone"] == [None]
    node.clock.run_until(node.clock.now_ms + DAY_MS - 10_000)
    node.write(changes(50, 3))
    node.clean()
    assert [record.value for record in records(node.log) if record.key == b"gone"] == [None]
    node.clock.run_until(node.clock.now_ms + 10_000)
    node.write(changes(100, 3))
    node.clean()
    assert [record.value for record in records(node.log) if record.key == b"gone"] == []


def test_a_tombstone_stays_until_every_replica_is_back() -> None:
    node = Node(Config(cleanup_policy="compact", segment_bytes=400, min_cleanable_dirty_ratio=0.01))
    node.write([(b"gone", b"v"), (b"gone", None)])
    for is_under_replicated, expected in ((True, [None]), (True, [None]), (False, [])):
        node.is_under_replicated = is_under_replicated
        node.write(changes(50, 3))
        node.clean()
        assert [record.value for record in records(node.log) if record.key == b"gone"] == expected
        node.clock.run_until(node.clock.now_ms + DAY_MS)


@pytest.mark.ci
@pytest.mark.parametrize("seed", range(60))
def test_crash_at_any_step_of_compaction_loses_nothing(seed: int) -> None:
    node = Node()
    node.write(changes(120, 10, seed))
    node.clean()
    node.write(changes(120, 10, seed + 1))
    node.logs.flush_soon()
    node.settle()
    known, end = state(node.log), node.log.log_end_offset
    node.storage.die_after(seed, random.Random(seed))  # The node dies after `seed` more disk operations.
    node.cleaner.clean(lambda key: end)
    with contextlib.suppress(NodeDied):
        node.settle()
    node.crash(seed)
    node.open()
    assert (state(node.log), node.log.log_end_offset) == (known, end)
    assert {name.rpartition(".")[2] for name in node.storage.list_directory("/data/t-0")} <= {
        "log",
        "index",
        "timeindex",
        "snapshot",
        "metadata",
        "leader-epoch-checkpoint",
    }
    node.clean()
    assert (state(node.log), node.log.log_end_offset, node.failures) == (known, end, [])


def test_producer_sequence_survives_compaction_of_its_records() -> None:
    node = Node()
    node.write([(b"a", b"1")], producer_id=7, producer_epoch=0, base_sequence=0)
    node.write([(b"a", b"2")], producer_id=7, producer_epoch=0, base_sequence=1)
    node.write([(b"a", b"3"), *changes(50, 3)])
    node.clean()
    assert [record.value for record in records(node.log) if record.key == b"a"] == [b"3"]
    for name in node.storage.list_directory("/data/t-0"):
        if name.endswith(".snapshot"):
            node.storage.remove(f"/data/t-0/{name}")
    node.crash(0)
    node.open()
    with pytest.raises(KafkaError, match="the last one was 1"):
        node.write([(b"a", b"5")], producer_id=7, producer_epoch=0, base_sequence=3)
    node.write([(b"a", b"4")], producer_id=7, producer_epoch=0, base_sequence=2)


def test_slice_of_a_replaced_segment_is_readable_until_the_file_is_deleted() -> None:
    node = Node()
    node.write(changes(100, 3))
    sent = node.log.slice(10, 300, node.log.log_end_offset)
    assert isinstance(sent, FileSlice)
    before = node.log.read(10, 300, node.log.log_end_offset)
    node.clean()
    assert [sent.read()] == before
    node.clock.run_until(node.clock.now_ms + node.config.file_delete_delay_ms)
    with pytest.raises(StaleSlice):
        sent.read()


def test_compaction_is_abandoned_if_the_log_is_truncated_meanwhile() -> None:
    node = Node()
    node.write(changes(100, 3))
    node.logs.flush_soon()
    node.settle()
    names = node.storage.list_directory("/data/t-0")
    node.cleaner.clean(lambda key: node.log.log_end_offset)
    node.log.truncate_to(node.log.log_end_offset - 1)
    before = records(node.log)
    node.cleaner.clean(lambda key: 0)
    node.clock.run_until(node.clock.now_ms + 1)
    assert records(node.log) == before
    assert node.storage.list_directory("/data/t-0") == names


def part_of(node: Node, high_watermark: int | None = None) -> DirtyPart | None:
    end = node.log.log_end_offset if high_watermark is None else high_watermark
    return dirty_part(node.log, end, node.clock.wall_ms())


def test_dirty_part_is_durable_committed_and_above_the_minimum_ratio() -> None:
    node = Node()
    node.write(changes(100, 3))
    assert part_of(node) is None, "nothing has been fsynced yet"
    node.logs.flush_soon()
    node.settle()
    part = part_of(node)
    assert part is not None
    assert (part.start_offset, part.end_offset, part.ratio) == (0, node.log.active.base_offset, 1)
    second, third = (segment.base_offset for segment in node.log.segments[1:3])
    committed = part_of(node, third - 1)
    assert committed is not None
    assert committed.end_offset == second, "uncommitted records may still be truncated, so they are not compacted"
    node.log.first_dirty_offset = node.log.segments[-3].base_offset
    assert part_of(node) is None, "the dirty part is below min.cleanable.dirty.ratio"
    node.config.min_cleanable_dirty_ratio = 0.01
    assert part_of(node) is not None


def test_min_and_max_compaction_lag_delay_and_force_compaction() -> None:
    node = Node(Config(cleanup_policy="compact", segment_bytes=400, min_compaction_lag_ms=60_000))
    node.write(changes(100, 3))
    node.logs.flush_soon()
    node.settle()
    assert part_of(node) is None
    node.clock.run_until(node.clock.now_ms + 60_000)
    assert part_of(node) is not None
    node.log.first_dirty_offset = node.log.segments[-3].base_offset
    assert part_of(node) is None
    node.config.max_compaction_lag_ms = 60_000
    part = part_of(node)
    assert part is not None
    assert part.is_overdue


def test_cleaner_checkpoint_has_kafkas_format_and_survives_a_restart() -> None:
    node = Node()
    node.write(changes(100, 3))
    node.clean()
    known = node.log.first_dirty_offset
    assert node.storage.read("/data/cleaner-offset-checkpoint") == b"0\n1\nt 0 %d\n" % known
    node.crash(0)
    node.open()
    assert node.log.first_dirty_offset == known


def test_a_damaged_log_is_left_alone_for_a_while(caplog: pytest.LogCaptureFixture) -> None:
    node = Node()
    node.write(changes(100, 3))
    names = {name for name in node.storage.list_directory("/data/t-0") if name.endswith(".log")}
    file = node.storage.open(f"/data/t-0/{0:020d}.log")
    file.inode.content[100] ^= 1  # Flip a bit in the first segment.
    for _ in range(2):
        node.clean()
    assert [record.getMessage() for record in caplog.records if "cannot be compacted: record batch is corrupt" in record.message]
    assert len(caplog.records) == 1
    assert {name for name in node.storage.list_directory("/data/t-0") if ".log" in name} == names


def test_unreadable_segment_does_not_fail_the_directory() -> None:
    node = Node(Config(cleanup_policy="compact", segment_bytes=400, max_compaction_lag_ms=3_600_000))
    node.write(changes(100, 3))
    node.logs.flush_soon()
    node.settle()
    node.crash(0)
    node.open()
    node.storage.fail_reads(node.log.segments[2].log.path)
    node.cleaner.clean(lambda key: node.log.log_end_offset)
    assert node.failures == []


def test_largest_delete_retention_keeps_tombstones_forever() -> None:
    node = Node(Config(cleanup_policy="compact", segment_bytes=400, delete_retention_ms=2**63 - 1))
    node.write([(b"gone", b"v"), (b"gone", None), *changes(50, 3)])
    node.clean()
    assert [record.value for record in records(node.log) if record.key == b"gone"] == [None]
    assert node.log.first_dirty_offset == node.log.active.base_offset


def test_compaction_is_abandoned_if_the_cleanup_policy_changes() -> None:
    node = Node()
    node.write(changes(400, 5))
    node.logs.flush_soon()
    node.settle()
    before = records(node.log)
    node.cleaner.clean(lambda key: node.log.log_end_offset)
    node.log.configure(Config(cleanup_policy="delete", segment_bytes=400))
    node.settle()
    assert records(node.log) == before


def test_slice_keeps_its_bytes_across_repeated_compactions() -> None:
    """The slice must stay valid however often its segment is replaced."""
    node = Node(Config(cleanup_policy="compact", segment_bytes=4000, min_cleanable_dirty_ratio=0.01))
    repeated = [(b"a%d" % (number % 3), b"z" * 50) for number in range(60)]
    node.write([*repeated[:10], *((b"u%d" % number, b"x" * (40 + number)) for number in range(40)), *repeated])
    sent = node.log.slice(20, 600, node.log.log_end_offset)
    assert isinstance(sent, FileSlice)
    promised = sent.read()
    for _ in range(3):
        node.clean()
        node.write(repeated)
        assert sent.read() == promised


def follow(node: Node, batch: bytes) -> None:
    """Append a batch as a follower does, without the validation of a leader."""
    node.log.append_as_follower(b"".join(map(bytes, patch(batch, node.log.log_end_offset, 0))))


def test_a_tombstone_of_a_transaction_counts_when_its_marker_is_in_a_later_segment() -> None:
    node = Node(Config(cleanup_policy="compact", segment_bytes=400, min_cleanable_dirty_ratio=0.01))
    now = node.clock.wall_ms()
    node.write([(b"secret", b"old"), *changes(12, 3)])
    node.log.roll(now)
    settings: dict[str, Any] = {"producer_id": 9, "producer_epoch": 0, "transactional": True}
    follow(node, build_batch([Record(0, now, b"secret", None)], base_sequence=0, **settings))
    node.log.roll(now)
    follow(node, build_control_batch(ControlType.COMMIT, bytes(6), now, **settings))
    for seed in range(3):
        node.clean()
        assert [record.value for record in records(node.log) if record.key == b"secret"][-1:] in ([None], [])
        node.clock.run_until(node.clock.now_ms + DAY_MS + 10_000)
        node.write(changes(60, 3, seed))
    assert not [record for record in records(node.log) if record.key == b"secret"]


def test_leader_epochs_keep_their_start_offsets_after_compaction_and_a_crash() -> None:
    """This holds even if compaction removed their first records and the stored recovery point is older."""
    node = Node(Config(cleanup_policy="compact", segment_bytes=1000, min_cleanable_dirty_ratio=0.01))
    now = node.clock.wall_ms()
    for epoch in range(1, 5):
        kept = [(b"x%d" % (10 * epoch + number), b"v" * 20) for number in range(5)]
        for key, value in [*([(b"k%d" % (number % 3), b"v" * 20) for number in range(40)] if epoch > 1 else []), *kept]:
            node.log.append_as_leader(build_batch([Record(0, now, key, value)]), epoch, now)
    node.log.flush_soon(lambda error: None)
    node.settle()
    known, count = list(node.log.epochs.entries), len(node.log.segments)
    node.cleaner.clean(lambda key: node.log.log_end_offset)
    while len(node.log.segments) == count:
        node.clock.run_until(node.clock.now_ms + 1)
    node.crash(0)
    node.open()
    assert node.log.epochs.entries == known


def with_old_values() -> Node:
    """Return a node with ten values of the same key."""
    node = Node()
    node.write([(b"k", b"%d" % number * 40) for number in range(10)])
    return node


def test_batches_larger_than_the_read_window_are_compacted_too(monkeypatch: pytest.MonkeyPatch) -> None:
    usual, narrow = with_old_values(), with_old_values()
    usual.clean()
    monkeypatch.setattr(cleaning, "WINDOW_BYTES", 70)
    narrow.clean()
    assert records(narrow.log) == records(usual.log)
    assert len(records(narrow.log)) < 10


def test_a_round_that_finds_the_disk_full_keeps_the_records_and_removes_its_files() -> None:
    node = with_old_values()
    node.logs.flush_soon()
    node.settle()
    before = node.storage.list_directory("/data/t-0")
    node.storage.fail_fsync, node.storage.fsync_errno = True, errno.ENOSPC
    node.cleaner.clean(lambda key: node.log.log_end_offset)
    node.settle()
    assert (len(records(node.log)), node.storage.list_directory("/data/t-0"), node.failures) == (10, before, [])


def test_log_is_reopened_with_its_newest_values_after_a_failed_segment_swap() -> None:
    node, torn = with_old_values(), []
    node.logs.on_torn = torn.append
    # Replacing the old segments by the compacted one fails halfway; `on_torn` reports such a log.
    node.log.remove_later = Mock(side_effect=OSError(errno.EMFILE, "Too many open files"))
    node.clean()
    assert (torn, node.failures) == ([KEY], [])
    node.logs.close_torn(KEY, 10)  # 10 is the high watermark.
    assert state(node.logs.get_or_create(*KEY, uuid.UUID(int=5), node.config)) == {b"k": b"9" * 40}
