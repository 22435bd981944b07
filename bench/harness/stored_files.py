"""Writes large logs straight into the directory of a stopped broker, which is far faster than producing them."""

import struct
import sys
import time
from array import array
from collections.abc import Iterable
from pathlib import Path

from tinykraft.coordinator.ports import KeyValue
from tinykraft.coordinator.runtime import partition_of
from tinykraft.log import producer_snapshot
from tinykraft.log.file_names import LOG, OFFSET_INDEX, PARTITION_METADATA, SNAPSHOT, TIME_INDEX, segment_path
from tinykraft.log.index import OFFSET_ENTRY, TIME_ENTRY
from tinykraft.log.producer_state import ProducedBatch, ProducerEntry, ProducerState
from tinykraft_wire.record.builder import build_batch

PRODUCERS = 100_000
# Far above the ids that the broker gives out.
FIRST_PRODUCER_ID = 1 << 40
# Just below the default of segment.bytes, so that the segment is still the active one.
SEGMENT_BYTES = (1 << 30) - (1 << 20)
# The defaults of index.interval.bytes, and of the partitions of an internal topic.
INDEX_INTERVAL_BYTES, INTERNAL_PARTITIONS = 4096, 50
RECORDS_PER_BATCH = 100
OFFSET_BYTES = struct.calcsize(">q")


def now_ms() -> int:
    return int(time.time() * 1000)


class SmallBatches:
    """Builds a full segment of one-record batches from `PRODUCERS` idempotent producers, each with its own key.

    The producers repeat their sequence number, so no checksum has to be computed twice; only a leader's append checks sequences.
    """

    def __init__(self) -> None:
        self._timestamp = now_ms()
        self._round = bytearray().join(
            build_batch(
                [(b"%06d" % number, b"v" * 24)],
                self._timestamp,
                leader_epoch=0,
                producer_id=FIRST_PRODUCER_ID + number,
                producer_epoch=0,
                base_sequence=0,
            )
            for number in range(PRODUCERS)
        )
        self._batch_bytes = len(self._round) // PRODUCERS
        self.count = SEGMENT_BYTES // self._batch_bytes

    def write(self, directory: Path, count: int) -> None:
        """Replace a partition's log by `count` batches, with the indexes and producer snapshot of a clean shutdown."""
        _empty(directory)
        with _file(directory, 0, LOG).open("wb") as file:
            for first in range(0, count, PRODUCERS):
                offsets = array("q", range(first, first + PRODUCERS))
                if sys.byteorder == "little":
                    offsets.byteswap()
                packed = offsets.tobytes()
                for place in range(OFFSET_BYTES):
                    self._round[place :: self._batch_bytes] = packed[place::OFFSET_BYTES]
                file.write(self._round[: (count - first) * self._batch_bytes])
        every = INDEX_INTERVAL_BYTES // self._batch_bytes + 1
        entries = (OFFSET_ENTRY.pack(offset, offset * self._batch_bytes) for offset in range(every, count, every))
        _file(directory, 0, OFFSET_INDEX).write_bytes(b"".join(entries))
        _file(directory, 0, TIME_INDEX).write_bytes(TIME_ENTRY.pack(self._timestamp, 0))
        (directory / "leader-epoch-checkpoint").write_text("0\n1\n0 0\n")
        state = ProducerState()
        for offset in range(count - PRODUCERS, count):
            entry = ProducerEntry(0, last_timestamp=self._timestamp)
            entry.batches.append(ProducedBatch(0, offset, 0, self._timestamp))
            state.add(FIRST_PRODUCER_ID + offset % PRODUCERS, entry)
        _file(directory, count, SNAPSHOT).write_bytes(producer_snapshot.encode(state))


def write_segments(directory: Path, count: int) -> None:
    """Replace a partition's log by `count` segments of one record each."""
    _empty(directory)
    for offset in range(count):
        _file(directory, offset, LOG).write_bytes(build_batch([(b"k", b"v")], now_ms(), base_offset=offset, leader_epoch=0))


def write_internal_topic(data: Path, topic: str, records: Iterable[tuple[str, list[KeyValue]]]) -> None:
    """Replace the logs of an internal topic. Each list of records comes with the group or the transactional id that owns it."""
    partitions: list[list[KeyValue]] = [[] for _ in range(INTERNAL_PARTITIONS)]
    for owner, owned in records:
        partitions[partition_of(owner, INTERNAL_PARTITIONS)] += owned
    for index, found in enumerate(partitions):
        directory = data / f"{topic}-{index}"
        _empty(directory)
        batches = (
            build_batch(found[first : first + RECORDS_PER_BATCH], now_ms(), base_offset=first, leader_epoch=0)
            for first in range(0, len(found), RECORDS_PER_BATCH)
        )
        _file(directory, 0, LOG).write_bytes(b"".join(batches))


def _empty(directory: Path) -> None:
    for path in directory.iterdir():
        if path.name != PARTITION_METADATA:
            path.unlink()


def _file(directory: Path, offset: int, kind: str) -> Path:
    return Path(segment_path(str(directory), offset, kind))
