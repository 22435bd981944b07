"""Reads and writes `<offset>.txnindex`, the index of the transactions that one segment's markers abort, in Kafka's format.

A read_committed consumer is sent the entries for the records that it fetches, and drops the aborted records itself. Entries are
in the order of their markers. They stay on disk; only the newest, unwritten ones are in memory. A segment without an abort has no
such file. `aborted_checkpoint` detects a damaged index, and `producer_recovery` rebuilds it. This corresponds to Kafka's
``TransactionIndex`` and ``AbortedTxn``.
"""

import contextlib
import struct
from bisect import bisect_left
from collections.abc import Iterator

from tinykraft_wire.record.crc import crc32c

from tinykraft.log.index import PENDING_ENTRIES_MAX
from tinykraft.log.open_files import LogFile, OpenFiles
from tinykraft.log.transactions import AbortedTransaction

VERSION = 0
ENTRY = struct.Struct(">hqqqq")  # Version, producer id, first offset, last offset (the marker's), last stable offset.
WINDOW_ENTRIES = 512  # How many entries are read at a time.


class AbortedIndex:
    """The transaction index of one segment. Every method but `append` may raise OSError."""

    __slots__ = ("_checksum", "_pending", "changes", "durable_changes", "file")

    def __init__(self, files: OpenFiles, path: str, *, exists: bool) -> None:
        self.file = LogFile(files, path, exists=exists)
        self._pending = bytearray()  # The newest entries, which are not in the file yet.
        self._checksum: int | None = None if exists else 0  # The CRC of all entries; None until it is first needed.
        # The number of changes since the index was opened, and how many of them are fsynced. The caller of fsync sets the latter.
        self.changes = self.durable_changes = 0

    @property
    def count(self) -> int:
        return (self.file.size + len(self._pending)) // ENTRY.size

    @property
    def is_durable(self) -> bool:
        return self.durable_changes == self.changes

    def append(self, aborted: AbortedTransaction) -> None:
        """Add an entry. Its marker is already in the log, so on a full disk it stays buffered until the next flush."""
        entry = ENTRY.pack(VERSION, *aborted)
        self._pending += entry
        self.changes += 1
        if self._checksum is not None:
            self._checksum = crc32c(entry, self._checksum)
        if len(self._pending) >= PENDING_ENTRIES_MAX * ENTRY.size:
            with contextlib.suppress(OSError):
                self.flush()

    def flush(self) -> None:
        """Write the buffered entries to the file, without an fsync."""
        if self._pending:
            self.file.append([self._pending])
            self._pending.clear()

    def collect(self, start_offset: int, end_offset: int, found: list[AbortedTransaction]) -> bool:
        """Add the transactions that overlap the offset range to `found`. Return True if no later index can have another."""
        for window in self._windows(self._count_before(start_offset)):
            for _, producer_id, first_offset, last_offset, last_stable_offset in ENTRY.iter_unpack(window):
                if first_offset < end_offset:
                    found.append(AbortedTransaction(producer_id, first_offset, last_offset, last_stable_offset))
                if last_stable_offset >= end_offset:  # Every transaction that began in the range had ended by this marker.
                    return True
        return False

    def checksum(self) -> int:
        if self._checksum is None:
            checksum = 0
            for window in self._windows(0):
                checksum = crc32c(window, checksum)
            self._checksum = checksum
        return self._checksum

    def truncate(self, offset: int) -> None:
        """Remove the entries whose markers are at or after `offset`."""
        if (count := self._count_before(offset)) < self.count:
            self._keep(count * ENTRY.size)

    def reset(self) -> None:
        """Remove all entries, including an incomplete one at the end of the file."""
        self._keep(0)

    def _keep(self, size: int) -> None:
        """Truncate the index, file and buffer together, to `size` bytes."""
        del self._pending[max(0, size - self.file.size) :]
        if size < self.file.size:
            self.file.truncate(size)
        self._checksum = None if size else 0
        self.changes += 1

    def _count_before(self, offset: int) -> int:
        """Return how many markers lie before `offset`. The last entry is tried first, for consumers at the log's end."""
        count = self.count
        if not count or self._marker_offset(count - 1) < offset:
            return count
        return bisect_left(range(count - 1), offset, key=self._marker_offset)

    def _marker_offset(self, number: int) -> int:
        position = number * ENTRY.size
        if position >= self.file.size:
            entry = ENTRY.unpack_from(self._pending, position - self.file.size)
        else:
            entry = ENTRY.unpack(self.file.pread(ENTRY.size, position))
        return int(entry[3])

    def _windows(self, number: int) -> Iterator[bytes]:
        """Yield the bytes of the entries from entry `number` on, in chunks: first from the file, then from the buffer."""
        start, size, step = number * ENTRY.size, self.file.size, WINDOW_ENTRIES * ENTRY.size
        for position in range(start, size, step):
            yield self.file.pread(min(step, size - position), position)
        yield bytes(self._pending[max(0, start - size) :])
