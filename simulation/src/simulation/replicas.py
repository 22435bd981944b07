"""Reads the logs on a simulated cluster's disks incrementally, in Kafka's file format, for the checks in `audit`.

A `LogView` is one replica of one partition; batches are read once, unless the log was truncated. `Disk.scan` reports new and
removed batches. A partly written last batch is ignored. A disk is read only while its broker runs, and so after recovery has
removed torn batches. Of a compacted log, the view has only the batches that compaction has left unchanged.
"""

import contextlib
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, NamedTuple
from uuid import UUID

from tinykraft.metadata.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from tinykraft.storage.simulated import SimulatedStorage
from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.types import uuid_from_base64
from tinykraft_wire.record.batch import BatchHeader, Buffer, crc_is_right, iter_batches
from tinykraft_wire.record.markers import read_marker
from tinykraft_wire.record.records import iter_records

from simulation.disk_view import IDENTITY, PARTITION_DIRECTORY, PartitionKey, follows
from simulation.world import DATA

COMPACTED = "compacted"  # this topic is not read here, because the module `compacted` checks it
LATEST = "latest"  # the compacted topic that transactions write to
WITH_GAPS = frozenset({CONSUMER_OFFSETS, TRANSACTION_STATE, LATEST})  # compacted topics, whose offsets have gaps
DECODED_MAX = 1024


class Batch(NamedTuple):
    """One batch: `crc` covers all of it but the offset and the epoch; `values` are those of its records."""

    base: int  # the first offset; `end` is the offset after the last record, and `epoch` the leader epoch
    end: int
    epoch: int
    crc: int
    values: tuple[bytes, ...]
    is_control: bool
    control_types: tuple[int, ...] = ()  # the type of each record of a control batch


@lru_cache(maxsize=DECODED_MAX)
def _decoded(header: BatchHeader, data: bytes) -> Batch:
    """Decode a batch. The result is cached, because all replicas of a partition have the same bytes."""
    records = list(iter_records(data, header))
    values = tuple(record.value or b"" for record in records)
    # A control record's key is a version and a type, of two bytes each.
    types = tuple(int.from_bytes((record.key or b"")[2:]) for record in records if header.is_control)
    return Batch(
        header.base_offset, header.next_offset, header.partition_leader_epoch, header.crc, values, header.is_control, types
    )


def batches_in(content: bytes) -> Iterator[Batch]:
    """The batches of a complete file, such as a snapshot of the metadata."""
    return (_decoded(header, bytes(data)) for header, data in iter_batches(content))


def _is_as_written(header: BatchHeader) -> bool:  # whether compaction has left the batch unchanged
    return header.records_count == header.last_offset_delta + 1 and header.delete_horizon_ms is None


@dataclass
class _Segment:
    file: Any  # the simulated file; its `cuts` counts its truncations
    cuts: int
    position: int = 0  # the number of bytes that were read

    def is_uncut(self, file: Any) -> bool:
        """Whether this is the same file, not truncated since."""
        return file is self.file and self.cuts == self.file.cuts


@dataclass
class LogView:
    """One replica. `batches` by base offset, in their order; `start` and `end` are offsets."""

    topic: str
    directory: object  # the simulated directory, kept to notice when another one replaces it
    batches: dict[int, Batch] = field(default_factory=dict)
    records: dict[int, bytes] = field(default_factory=dict)  # the values by offset
    start: int = 0
    end: int = 0
    restarts: int = 0  # how often the broker discarded the log, and continued it at a higher offset
    compactions: int = 0  # how often compaction has taken batches out of it
    # Batches of transactions whose marker was read, until the audit takes them: base offset, leader epoch, whether committed.
    ended: list[tuple[int, int, bool]] = field(default_factory=list)
    # By producer id: the base offsets and leader epochs of the batches that wait for a marker.
    _open_batches: dict[int, list[tuple[int, int]]] = field(default_factory=dict)
    _segments: dict[int, _Segment] = field(default_factory=dict)  # by base offset
    _files: dict[str, Any] = field(default_factory=dict)  # the entries of the directory at the last check

    @property
    def has_gaps(self) -> bool:
        return self.topic in WITH_GAPS

    def scan(self, inside: Mapping[str, Any]) -> tuple[list[Batch], int | None]:
        """Read the directory's entries (`inside`). Returns the new batches, and the offset of the first truncated one or None."""
        if self._is_up_to_date(inside):
            return [], None
        self._files = dict(inside)
        files = sorted((int(name.removesuffix(".log")), file) for name, file in inside.items() if name.endswith(".log"))
        old_batches = self._forget(dict(files))  # the batches that are read again, to find out which of them have changed
        read_batches: list[Batch] = []  # all batches read in this call
        for base, file in files:
            segment = self._segments.get(base)
            if segment is None:
                if self.has_gaps:
                    self.end = max(self.end, base)
                elif base != self.end:
                    # The segment does not continue the known log, so the view starts anew. Either this is the first read, or the
                    # broker has discarded its log to continue after a snapshot or at the leader's start offset.
                    self.restarts += self.end > 0
                    self.batches, self.records, old_batches = {}, {}, {}
                    self.end = base
                    # The markers of open transactions may be among the skipped records, so forget these transactions.
                    self._open_batches = {}
                segment = self._segments[base] = _Segment(file, file.cuts)
            self._read(segment, read_batches)
        self.begin_at(min((base for base, _ in files), default=self.end))
        missing_bases = [base for base, batch in old_batches.items() if self.batches.get(base) != batch]
        if self.has_gaps:
            # A missing batch was truncated if another has its offset or the log ends before it. Otherwise compaction removed it.
            truncated_bases = [base for base in missing_bases if base in self.batches or base >= self.end]
            self.compactions += missing_bases != truncated_bases
            missing_bases = truncated_bases
        return [batch for batch in read_batches if old_batches.get(batch.base) != batch], min(missing_bases, default=None)

    def begin_at(self, start: int) -> None:
        """Forget the records below a new log start offset, although they may still be on disk."""
        if start > self.start:
            # If the offset is inside a batch, keep that whole batch.
            start = next((batch.base for batch in self.batches.values() if batch.base < start < batch.end), start)
            self.batches = {base: batch for base, batch in self.batches.items() if base >= start}
            self.records = {offset: value for offset, value in self.records.items() if offset >= start}
            self.start = start

    def _is_up_to_date(self, inside: Mapping[str, Any]) -> bool:
        """Whether the directory has the same files as at the last scan, and no segment has grown or been truncated."""
        if inside != self._files:
            return False
        return all(
            segment.position == len(segment.file.content) and segment.cuts == segment.file.cuts
            for segment in self._segments.values()
        )

    def _forget(self, files: Mapping[int, Any]) -> dict[int, Batch]:
        """Forget all segments from the first replaced or truncated one on, to read them again. Returns their batches."""
        for base in list(self._segments):
            if base not in files and all(other > base for other in files):
                del self._segments[base]  # deleted at the start of the log, which is no truncation
        stale_bases = [base for base, segment in self._segments.items() if not segment.is_uncut(files.get(base))]
        if not stale_bases:
            return {}
        first_stale = min(stale_bases)
        for base in [base for base in self._segments if base >= first_stale]:
            del self._segments[base]
        old_batches = {base: batch for base, batch in self.batches.items() if base >= first_stale}
        self.batches = {base: batch for base, batch in self.batches.items() if base < first_stale}
        self.records = {offset: value for offset, value in self.records.items() if offset < first_stale}
        for producer_id, batches in self._open_batches.items():
            self._open_batches[producer_id] = [(base, epoch) for base, epoch in batches if base < first_stale]
        self.end = min(first_stale, self.end)
        return old_batches

    def between(self, start: int, end: int) -> Iterator[Batch]:
        """The batches from the base offset `start` up to `end`."""
        if self.has_gaps:
            yield from (batch for batch in self.batches.values() if start <= batch.base < end)
            return
        while start < end and (batch := self.batches.get(start)) is not None:
            yield batch
            start = batch.end

    def _read(self, segment: _Segment, read_batches: list[Batch]) -> None:
        """Read a segment's new batches into the view, and append them to `read_batches`."""
        content = segment.file.content
        if segment.position == len(content):
            return
        # A torn write may leave any bytes, so the log ends at the first ones that are not a valid batch.
        with contextlib.suppress(KafkaError):
            for header, data in iter_batches(bytes(content[segment.position :])):
                if not follows(header, self.end, with_gaps=self.has_gaps) or not crc_is_right(data, header):
                    break
                self.end = header.next_offset
                segment.position += header.size
                if header.is_transactional:
                    self._follow_transaction(header, data)
                if self.has_gaps and not _is_as_written(header):
                    continue
                batch = _decoded(header, bytes(data))
                self.batches[batch.base] = batch
                if not batch.is_control:
                    self.records.update(enumerate(batch.values, batch.base))
                read_batches.append(batch)

    def _follow_transaction(self, header: BatchHeader, data: Buffer) -> None:
        if header.is_control and (marker := read_marker(data, header)) is not None:
            self.ended += [(base, epoch, marker.committed) for base, epoch in self._open_batches.pop(header.producer_id, ())]
        elif not header.is_control and header.records_count:
            self._open_batches.setdefault(header.producer_id, []).append((header.base_offset, header.partition_leader_epoch))


class Change(NamedTuple):
    """The changes in one log since the last read. `came` lists the appended batches."""

    key: PartitionKey
    log: LogView
    came: list[Batch]
    cut_to: int | None  # the offset of the first truncated batch


def topic_id_of(directory: Any) -> UUID | None:
    """The id in a directory's `partition.metadata`, if that file is complete."""
    file = directory.entries.get("partition.metadata")
    id_match = IDENTITY.fullmatch(bytes(file.content).decode(errors="replace").strip()) if file is not None else None
    return uuid_from_base64(id_match[1]) if id_match is not None else None


class Disk:
    """All logs on the disk of one host, by topic id and index."""

    def __init__(self, storage: SimulatedStorage) -> None:
        self._storage = storage
        self.logs: dict[PartitionKey, LogView] = {}
        self._directories: dict[str, tuple[object, PartitionKey]] = {}  # by name: the directory and its partition
        self._scanned_at = -1  # the disk's change counter at the last complete scan

    def scan(self, on_change: Callable[[Change], None], only: str | None = None) -> None:
        """Read new data, and call `on_change` for every log that changed. `only` limits the scan to one topic."""
        if self._scanned_at == self._storage.changes:
            return
        self._scanned_at = self._storage.changes if only is None else -1
        directories: Mapping[str, Any] = self._storage.inside(DATA)
        self._forget_gone(directories)
        for name, directory in list(directories.items()):
            if only is not None and not name.startswith(only):
                continue
            entry = self._directories.get(name)
            if entry is None or entry[0] is not directory:
                entry = self._identify(name, directory)
                if entry is None:
                    continue
            _, key = entry
            log = self.logs.get(key)
            if log is None or log.directory is not directory:
                log = self.logs[key] = LogView(name.rpartition("-")[0], directory)
            came, cut_to = log.scan(directory.entries)
            if came or cut_to is not None or log.ended:
                on_change(Change(key, log, came, cut_to))

    def _forget_gone(self, directories: Mapping[str, Any]) -> None:
        """Forget directories that were renamed for deletion, or replaced."""
        for name in [name for name, (directory, _) in self._directories.items() if directories.get(name) is not directory]:
            _, key = self._directories.pop(name)
            self.logs.pop(key, None)

    def _identify(self, name: str, directory: Any) -> tuple[object, PartitionKey] | None:  # the directory and its partition
        if not PARTITION_DIRECTORY.fullmatch(name) or name.startswith(f"{COMPACTED}-"):
            return None
        if (topic_id := topic_id_of(directory)) is None:
            return None
        entry = self._directories[name] = (directory, (topic_id, int(name.rpartition("-")[2])))
        return entry
