"""Helpers for the tests of transactions in a log: a node with one partition, and a read_committed consumer."""

import random
import uuid
from collections.abc import Iterator

from tinykraft.clock.slices import Slices
from tinykraft.log.cleaner import LogCleaner
from tinykraft.log.partition_log import PartitionLog
from tinykraft.log.transactions import TxnMarker
from tinykraft.log.verification import VerificationGuard
from tinykraft.storage.simulated import CrashMode
from tinykraft_wire.record.batch import BatchHeader, iter_batches
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import Record, iter_records

from . import directory
from .disk import Config

KEY = ("t", 0)
DIRECTORY = f"{directory.ROOT}/t-0"


class Node(directory.Node):
    """The leader of one partition, on a simulated disk. Tests pass the high watermark explicitly."""

    def __init__(self, config: Config | None = None) -> None:
        super().__init__()
        self.config = config or Config(segment_bytes=600)
        self.is_under_replicated = False
        self.open()

    def open(self, *, cluster_has_transactions: bool = False) -> None:
        self.logs = self.start()
        with self.logs.first_opening(cluster_has_transactions=cluster_has_transactions):
            self.log = self.logs.get_or_create(*KEY, uuid.UUID(int=5), self.config)
        self.cleaner = LogCleaner(self.logs, Slices(self.clock), (), lambda key: self.is_under_replicated)

    def stop(self, high_watermark: int | None = None) -> None:
        self.logs.high_watermarks = {KEY: self.log.log_end_offset if high_watermark is None else high_watermark}
        self.logs.close(clean=True)
        self.die()

    def die(self, mode: CrashMode = "process", seed: int = 0) -> None:
        self.storage.crash(random.Random(seed), mode)

    def flush(self) -> None:
        self.logs.flush_soon()
        self.settle()

    def clean(self) -> None:
        """Compact all that is written."""
        if self.log.active.size:
            self.log.roll(self.clock.wall_ms())
        self.flush()
        self.cleaner.clean(lambda key: self.log.log_end_offset)
        self.settle()

    def write(
        self, producer_id: int, value: bytes = b"v", key: bytes = b"k", epoch: int = 0, guard: VerificationGuard | None = None
    ) -> int:
        """Append the producer's next record in a transaction, or without one for -1; its offset."""
        entry = self.log.producers.producers.get(producer_id)
        sequence = entry.last_sequence + 1 if entry is not None and entry.epoch == epoch else 0
        now = self.clock.wall_ms()
        batch = build_batch([(key, value)], now)
        if producer_id >= 0:
            batch = build_batch(
                [(key, value)], now, producer_id=producer_id, producer_epoch=epoch, base_sequence=sequence, transactional=True
            )
        return self.log.append_as_leader(batch, 0, now, guard).first_offset

    def end(self, producer_id: int, *, committed: bool, epoch: int = 0, coordinator_epoch: int = 0, version: int = 0) -> int:
        """Append the commit or abort marker of the producer, and return its offset."""
        marker = TxnMarker(producer_id, epoch, coordinator_epoch, committed, version)
        return self.log.append_marker(marker, 0, self.clock.wall_ms()).first_offset

    def files(self, suffix: str) -> list[str]:
        return [f"{DIRECTORY}/{name}" for name in self.storage.list_directory(DIRECTORY) if name.endswith(suffix)]


def batches(log: PartitionLog) -> Iterator[tuple[BatchHeader, memoryview]]:
    """All that its segments have, read without any index."""
    for segment in log.segments:
        yield from iter_batches(segment.log.pread(segment.size, 0))


def read_committed(log: PartitionLog, offset: int, upper_offset: int, max_bytes: int = 200) -> list[Record]:
    """Read as Kafka's consumer does, dropping aborted records with only the information in each response."""
    found: list[Record] = []
    while (sent := log.slice(offset, max_bytes, upper_offset, skip_empty=True)) is not None:
        due = sorted(log.aborted_in_slice(), key=lambda aborted: -aborted.first_offset)
        dropped: set[int] = set()
        for header, batch in iter_batches(sent if isinstance(sent, bytes) else sent.read()):
            while due and due[-1].first_offset <= header.last_offset:
                dropped.add(due.pop().producer_id)
            if header.is_control:
                dropped.discard(header.producer_id)
            elif header.producer_id not in dropped:
                found += iter_records(batch, header)
            offset = header.next_offset
    return found


def values(log: PartitionLog) -> list[bytes | None]:
    """Return the values of all committed records."""
    return [record.value for record in read_committed(log, log.log_start_offset, log.last_stable_offset(log.log_end_offset))]
