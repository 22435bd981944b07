"""Test helpers for one partition's log: a simulated disk to open it on, and functions that build, append and read batches."""

import random
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from tinykraft.clock.simulated import WALL_START_MS, SimulatedClock
from tinykraft.log.failure import LogDirFailure
from tinykraft.log.open_files import OpenFiles
from tinykraft.log.partition_log import AppendInfo, PartitionLog
from tinykraft.storage.simulated import CrashMode, SimulatedStorage
from tinykraft_wire.record.batch import BatchHeader, iter_batches
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import Record, iter_records

DIRECTORY = "/data/t-0"


@dataclass
class Config:
    """The settings of a log, with small sizes so that segments roll after a few batches."""

    segment_bytes: int = 1500
    segment_ms: int = 2**63 - 1
    segment_index_bytes: int = 10 * 2**20
    index_interval_bytes: int = 256
    max_message_bytes: int = 2**20
    segment_jitter_ms: int = 0
    compression_type: str = "producer"
    compression_gzip_level: int = -1
    compression_lz4_level: int = 9
    compression_zstd_level: int = 3
    message_timestamp_type: str = "CreateTime"
    message_timestamp_before_max_ms: int = 2**63 - 1
    message_timestamp_after_max_ms: int = 2**63 - 1
    retention_ms: int = -1
    retention_bytes: int = -1
    file_delete_delay_ms: int = 60_000
    cleanup_policy: str = "delete"
    delete_retention_ms: int = 86_400_000
    min_cleanable_dirty_ratio: float = 0.5
    min_compaction_lag_ms: int = 0
    max_compaction_lag_ms: int = 2**63 - 1
    checks_every_record: bool = False


@dataclass
class Disk:
    """A simulated disk with one partition directory. `failures` collects the fatal errors that logs report."""

    clock: SimulatedClock = field(default_factory=SimulatedClock)
    failures: list[LogDirFailure] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.storage = SimulatedStorage(self.clock)
        self.files = OpenFiles(self.storage)
        self.storage.make_directory(DIRECTORY)
        for path in ("/", "/data"):
            self.storage.fsync_directory(path)

    def open(
        self, config: Config | None = None, *, recovery_point: int = 0, clean: bool = False, start_offset: int = 0
    ) -> PartitionLog:
        """Open the directory's `PartitionLog`."""
        return PartitionLog(
            self.files,
            DIRECTORY,
            config or Config(),
            recovery_point=recovery_point,
            start_offset=start_offset,
            clean=clean,
            now_ms=self.clock.wall_ms(),
            call_later=lambda delay_ms, call: self.clock.call_at(self.clock.now_ms + delay_ms, call),
            on_failure=self.failures.append,
        )

    def crash(self, seed: int = 0, mode: CrashMode = "process") -> None:
        """Simulate a crash, which invalidates the open files. The mode "torn" is a power cut."""
        self.storage.crash(random.Random(seed), mode)
        self.files = OpenFiles(self.storage)

    def settle(self) -> None:
        """Run the clock until pending fsyncs and other background work have finished."""
        self.clock.run_until(self.clock.now_ms + 1000)

    def names(self) -> list[str]:
        return self.storage.list_directory(DIRECTORY)

    def overwrite(self, name: str, data: bytes) -> None:
        file = self.storage.open(f"{DIRECTORY}/{name}")
        file.truncate(0)
        file.append([data])
        file.close()

    def read(self, name: str) -> bytes:
        return self.storage.read(f"{DIRECTORY}/{name}")


def batch(count: int = 1, *, value: bytes = b"v" * 50, timestamp: int = WALL_START_MS, step: int = 1, **settings: Any) -> bytes:
    """A batch of records whose timestamps grow by `step`; `settings` are those of `build_batch` (producer_id, …)."""
    records = [Record(0, timestamp + number * step, b"%d" % number, value) for number in range(count)]
    return build_batch(records, **settings)


def append(log: PartitionLog, count: int = 1, *, epoch: int = 0, **settings: Any) -> AppendInfo:
    """Append one batch of records, as a leader does for a client."""
    return log.append_as_leader(batch(count, **settings), epoch, WALL_START_MS)


def headers(log: PartitionLog, offset: int | None = None, max_bytes: int = 1 << 20) -> Iterator[BatchHeader]:
    """Yield the headers of all batches from `offset` on, reading as a consumer does."""
    position = log.log_start_offset if offset is None else offset
    while position < log.log_end_offset:
        buffers = log.read(position, max_bytes, log.log_end_offset)
        if not buffers:
            return
        for buffer in buffers:
            for header, _ in iter_batches(buffer):
                yield header
                position = header.next_offset


def records(log: PartitionLog) -> list[Record]:
    """Every record of a log."""
    found: list[Record] = []
    position = log.log_start_offset
    while position < log.log_end_offset:
        buffers = log.read(position, 1 << 20, log.log_end_offset)
        if not buffers:
            break
        for buffer in buffers:
            for header, content in iter_batches(buffer):
                found += iter_records(content, header)
                position = header.next_offset
    return found


def index_entries(log: PartitionLog) -> list[tuple[list[tuple[int, int]], list[tuple[int, int]]]]:
    """(offset index, time index) of every segment, pending entries included."""
    return [
        (
            [segment.offset_index.entry(number) for number in range(segment.offset_index.count)],
            [segment.time_index.entry(number) for number in range(segment.time_index.count)],
        )
        for segment in log.segments
    ]
