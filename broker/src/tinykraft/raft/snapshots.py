"""Stores snapshots of the metadata in Kafka's checkpoint format, as `<offset, 20 digits>-<epoch, 10 digits>.checkpoint`.

The name has the snapshot's end offset (exclusive) and the epoch of its last record. The file holds record batches, numbered from
0: a SnapshotHeader control record, the records of the metadata image, and a SnapshotFooter. Each attempt writes its own file,
`…-<number>.checkpoint.part`, which is fsynced and then renamed, so a file with its final name is complete. This corresponds to
Kafka's ``RecordsSnapshotWriter`` and ``FileRawSnapshotWriter`` (KIP-630). If the quorum's voters are kept in the log (KIP-853),
the header's batch also has them.
"""

import contextlib
from collections.abc import Callable, Iterator, Sequence

from tinykraft_wire.protocol import codec, message
from tinykraft_wire.protocol.messages.raft_records import (
    KRaftVersionRecord,
    LeaderChangeMessage,
    SnapshotFooterRecord,
    SnapshotHeaderRecord,
    VotersRecord,
)
from tinykraft_wire.record.batch import CorruptBatch, check_crc, peek_size, read_header
from tinykraft_wire.record.builder import ControlType, build_batch, control_key
from tinykraft_wire.record.records import Record, iter_records

from tinykraft.log.properties import DirectoryError
from tinykraft.raft.messages import EpochEnd
from tinykraft.storage.port import Buffer, File, InUseError, Lane, Storage
from tinykraft.storage.replacing import put_in_place

SUFFIX = ".checkpoint"
PART = ".part"
OFFSET_DIGITS, EPOCH_DIGITS = 20, 10
READ_BYTES = 1 << 20
CONTROL_TYPES: dict[type[message.Record], ControlType] = {
    LeaderChangeMessage: ControlType.LEADER_CHANGE,
    SnapshotHeaderRecord: ControlType.SNAPSHOT_HEADER,
    SnapshotFooterRecord: ControlType.SNAPSHOT_FOOTER,
    KRaftVersionRecord: ControlType.KRAFT_VERSION,
    VotersRecord: ControlType.KRAFT_VOTERS,
}


class SnapshotStore:
    """The snapshots in the metadata log's directory; `ids` lists them oldest first. Opening it deletes unfinished files."""

    def __init__(self, storage: Storage, directory: str) -> None:
        self._storage = storage
        self._directory = directory
        self.ids: list[EpochEnd] = []  # A snapshot is identified by its epoch and end offset.
        self._begun = 0  # Counts the attempts, to number their temporary files.
        for name in storage.list_directory(directory):
            if name.endswith(SUFFIX + PART):
                storage.remove(f"{directory}/{name}")
            elif (found := _parse(name)) is not None:
                self.ids.append(found)
        self.ids.sort(key=lambda snapshot_id: (snapshot_id.end_offset, snapshot_id.epoch))

    @property
    def latest(self) -> EpochEnd | None:
        return self.ids[-1] if self.ids else None

    def path(self, snapshot: EpochEnd) -> str:
        name = f"{snapshot.end_offset:0{OFFSET_DIGITS}d}-{snapshot.epoch:0{EPOCH_DIGITS}d}{SUFFIX}"
        return f"{self._directory}/{name}"

    def size(self, snapshot: EpochEnd) -> int:
        return self._storage.size(self.path(snapshot))

    def made_ms(self, snapshot: EpochEnd) -> int:
        """Return the wall time at which the snapshot was written."""
        return self._storage.modified_ms(self.path(snapshot))

    def begin(self, snapshot: EpochEnd) -> File:
        """Create the temporary file for a new snapshot. Pass it to `finish` or `abandon` afterwards."""
        self._begun += 1
        return self._storage.open(f"{self.path(snapshot).removesuffix(SUFFIX)}-{self._begun}{SUFFIX}{PART}")

    def finish(self, snapshot: EpochEnd, file: File, done: Callable[[OSError | None], None]) -> None:
        """Fsync the temporary file and rename it to the snapshot's name, then call `done` with None or the error."""
        path = self.path(snapshot)

        def renamed(error: OSError | None) -> None:
            if error is not None:
                self._remove_unfinished(file)
            elif snapshot not in self.ids:
                self.ids.append(snapshot)
                self.ids.sort(key=lambda snapshot_id: (snapshot_id.end_offset, snapshot_id.epoch))
            done(error)

        put_in_place(self._storage, file, path, renamed, lane=Lane.QUORUM)  # The lane selects the quorum's own queue of fsyncs.

    def abandon(self, snapshot: EpochEnd, file: File) -> None:
        file.close()
        self._remove_unfinished(file)

    def _remove_unfinished(self, file: File) -> None:
        """Delete a temporary file, since failed attempts would fill the disk. If that fails, the next start deletes it."""
        with contextlib.suppress(OSError):
            self._storage.remove(file.path)

    def remove(self, snapshot: EpochEnd) -> None:
        self.ids.remove(snapshot)
        with contextlib.suppress(InUseError):  # The next start finds it again, as after a power cut.
            self._storage.remove(self.path(snapshot))

    def read(self, snapshot: EpochEnd, position: int, max_bytes: int) -> bytes:
        file = self._storage.open(self.path(snapshot))
        try:
            return file.pread(max_bytes, position)
        finally:
            file.close()

    def header(self, snapshot: EpochEnd) -> bytes:
        """Return the control batches before the first metadata record. Damage is left to `values`, which reports it."""
        found = b""
        with contextlib.suppress(CorruptBatch):
            for batch in read_batches(self._storage, self.path(snapshot)):
                if not read_header(batch).is_control:
                    break
                found += batch
        return found

    def values(self, snapshot: EpochEnd) -> Iterator[list[bytes]]:
        """Yield the record values, one list per batch. Raises DirectoryError if the file is damaged."""
        return read_values(self._storage, self.path(snapshot))


def read_values(storage: Storage, path: str) -> Iterator[list[bytes]]:
    """Yield the record values of a snapshot file, one list per data batch. Raises DirectoryError if the file is damaged."""
    file = storage.open(path)
    try:
        for batch in _batches(file):
            header = read_header(batch)
            check_crc(batch, header)
            if not header.is_control:
                yield [record.value or b"" for record in iter_records(batch, header)]
    except CorruptBatch as error:
        raise DirectoryError(
            f"the snapshot {file.path} is damaged ({error}); remove it when the other controllers have it, or restore it"
        ) from error
    finally:
        file.close()


def read_batches(storage: Storage, path: str) -> Iterator[memoryview]:
    """Yield the batches of a snapshot or log segment without checking CRCs. Raises CorruptBatch at an incomplete batch."""
    file = storage.open(path)
    try:
        yield from _batches(file)
    finally:
        file.close()


def _batches(file: File) -> Iterator[memoryview]:
    """Yield the file's batches through a read window, which is refilled whenever the next batch does not fit into it."""
    position, window = 0, memoryview(b"")
    while position + len(window) < file.size or window:
        size = peek_size(window)
        if size is None or size > len(window):
            window = memoryview(file.pread(max(READ_BYTES, size or 0), position))
            size = peek_size(window)
            if size is None or not 0 < size <= len(window):
                raise CorruptBatch(f"no whole batch at position {position}")
        yield window[:size]
        position += size
        window = window[size:]


def control_batch(records: Sequence[message.Record], now_ms: int, base_offset: int, epoch: int) -> bytes:
    """Build one batch of Raft's control records, for a snapshot or the log. `now_ms` is wall time."""
    pairs = [(control_key(CONTROL_TYPES[type(record)]), b"".join(codec.encode(record, 0))) for record in records]
    return build_batch(pairs, now_ms, base_offset=base_offset, leader_epoch=epoch, control=True)


class SnapshotWriter:
    """Writes a snapshot file: the header at once, a batch for each `append`, and the footer at `finish`. Times are wall times."""

    def __init__(
        self, file: File, snapshot: EpochEnd, last_contained_ms: int, now_ms: int, quorum_records: Sequence[message.Record] = ()
    ) -> None:
        self._file = file
        self._epoch = snapshot.epoch
        self._now_ms = now_ms
        self._next_offset = 0
        self._control(SnapshotHeaderRecord(last_contained_log_timestamp=last_contained_ms), *quorum_records)

    def append(self, values: Sequence[bytes]) -> None:
        records = [Record(0, self._now_ms, None, value) for value in values]
        self._write(build_batch(records, base_offset=self._next_offset, leader_epoch=self._epoch), len(values))

    def finish(self) -> None:
        self._control(SnapshotFooterRecord())

    def _control(self, *records: message.Record) -> None:
        self._write(control_batch(records, self._now_ms, self._next_offset, self._epoch), len(records))

    def _write(self, batch: Buffer, count: int) -> None:
        self._file.append([batch])
        self._next_offset += count


def _parse(name: str) -> EpochEnd | None:
    stem = name.removesuffix(SUFFIX)
    offset, _, epoch = stem.partition("-")
    is_snapshot = name.endswith(SUFFIX) and len(offset) == OFFSET_DIGITS and len(epoch) == EPOCH_DIGITS
    return EpochEnd(int(epoch), int(offset)) if is_snapshot and offset.isdigit() and epoch.isdigit() else None
