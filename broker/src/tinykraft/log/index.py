"""Implements a segment's two sparse indexes, in the format of Kafka's ``OffsetIndex`` and ``TimeIndex``.

`OffsetIndex` maps the last offset of a batch to its position in the file. `TimeIndex` maps the largest timestamp so far, which
strictly increases, to the last offset of the batch that had it. The files grow by appends and are never preallocated. Entries
stay on disk, and only the newest, unwritten ones are in memory, so a thousand partitions cost almost nothing. A crash can leave
an index behind its log or ahead of it, so recovery rebuilds it from the log when in doubt.
"""

import struct

from tinykraft.log.open_files import LogFile, OpenFiles

OFFSET_ENTRY = struct.Struct(">ii")  # Column 0: relative offset. Column 1: byte position in the segment.
TIME_ENTRY = struct.Struct(">qi")  # Column 0: timestamp. Column 1: relative offset.
RELATIVE_OFFSET_MAX = 2**31 - 1
PENDING_ENTRIES_MAX = 64  # This many entries are buffered in memory and then written together.


class _Index:
    """A file of fixed-size entries, each with two increasing numbers. The newest entries are buffered in memory."""

    __slots__ = ("_entry", "_pending", "base_offset", "count", "file")

    def __init__(self, entry: struct.Struct, files: OpenFiles, path: str, base_offset: int, *, exists: bool) -> None:
        self._entry = entry
        self.file = LogFile(files, path, exists=exists)
        self.base_offset = base_offset
        self.count = self.file.size // entry.size
        self._pending = bytearray()

    @property
    def size_bytes(self) -> int:
        return self.count * self._entry.size

    def entry(self, number: int) -> tuple[int, int]:
        """Return the two numbers of an entry as they are stored, with a relative offset."""
        offset = number * self._entry.size - self.file.size  # The position in the buffer; negative if the entry is in the file.
        if offset >= 0:
            first, second = self._entry.unpack_from(self._pending, offset)
        else:
            first, second = self._entry.unpack(self.file.pread(self._entry.size, number * self._entry.size))
        return first, second

    def _add(self, first: int, second: int) -> None:
        self._pending += self._entry.pack(first, second)
        self.count += 1
        if len(self._pending) >= PENDING_ENTRIES_MAX * self._entry.size:
            try:
                self.flush()
            except OSError:
                # The entries stay buffered. A roll, a flush or the close reports the error if it happens again.
                return

    def flush(self) -> None:
        """Write the buffered entries to the file, without an fsync."""
        if self._pending:
            self.file.append([self._pending])
            self._pending.clear()

    def _count_up_to(self, column: int, target: int) -> int:
        """Return the number of entries whose `column` is at most `target`, by binary search."""
        low, high = 0, self.count
        if high and self.entry(high - 1)[column] <= target:
            return high
        while low < high:
            middle = (low + high) // 2
            if self.entry(middle)[column] <= target:
                low = middle + 1
            else:
                high = middle
        return low

    def _keep(self, count: int) -> None:
        """Truncate the index to its first `count` entries."""
        if count >= self.count:
            return
        size = count * self._entry.size
        on_disk = self.file.size
        del self._pending[max(0, size - on_disk) :]
        if size < on_disk:
            self.file.truncate(size)
        self.count = count

    def reset(self) -> None:
        """Remove all entries, including an incomplete one at the end of the file."""
        self._pending.clear()
        if self.file.size:
            self.file.truncate(0)
        self.count = 0

    def _is_whole(self) -> bool:
        return self.file.size % self._entry.size == 0


class OffsetIndex(_Index):
    """Maps offsets to file positions. Offsets are stored relative to the segment's base offset."""

    __slots__ = ()

    def __init__(self, files: OpenFiles, path: str, base_offset: int, *, exists: bool) -> None:
        super().__init__(OFFSET_ENTRY, files, path, base_offset, exists=exists)

    def is_sound(self, log_size: int) -> bool:
        """Return whether the index is plausible for a log of that size, judging only by its length and last entry."""
        if not self._is_whole() or not self.count:
            return self._is_whole()
        relative, position = self.entry(self.count - 1)
        return relative >= 0 and 0 < position < log_size

    def append(self, last_offset: int, position: int) -> None:
        self._add(last_offset - self.base_offset, position)

    def entry_before(self, offset: int) -> tuple[int, int]:
        """Return (last offset, position) of the last indexed batch that ends at or before `offset`, or (-1, 0)."""
        found = self._count_up_to(0, offset - self.base_offset)
        return self._absolute(found - 1) if found else (-1, 0)

    def position_before(self, position: int) -> int:
        """Return the position of the last indexed batch that begins at or before `position`, or 0."""
        found = self._count_up_to(1, position)
        return self.entry(found - 1)[1] if found else 0

    def offset_from(self, position: int) -> int | None:
        """Return the last offset of the first indexed batch that begins at or after `position`, or None.

        Like Kafka's ``fetchUpperBoundOffset``, it passes over the index's first entry if that begins exactly there.
        """
        before = self._count_up_to(1, position - 1) or self._count_up_to(1, position)
        return self._absolute(before)[0] if before < self.count else None

    @property
    def last_entry(self) -> tuple[int, int]:
        """The (last offset, position) of the newest indexed batch, or (-1, 0) if there is none."""
        return self._absolute(self.count - 1) if self.count else (-1, 0)

    def _absolute(self, number: int) -> tuple[int, int]:
        relative, position = self.entry(number)
        return self.base_offset + relative, position

    def truncate(self, offset: int) -> None:
        """Remove the entries of batches that end at or after `offset`."""
        self._keep(self._count_up_to(0, offset - self.base_offset - 1))


class TimeIndex(_Index):
    """Maps timestamps to offsets. Offsets are stored relative to the segment's base offset."""

    __slots__ = ("_last",)

    def __init__(self, files: OpenFiles, path: str, base_offset: int, *, exists: bool) -> None:
        super().__init__(TIME_ENTRY, files, path, base_offset, exists=exists)
        self._last: tuple[int, int] | None = None  # Caches `last_entry`.

    def is_sound(self) -> bool:
        """Return whether the index is plausible, judging only by its length and its first and last entries."""
        if not self._is_whole() or not self.count:
            return self._is_whole()
        timestamp, relative = self.entry(self.count - 1)
        return relative >= 0 and timestamp >= self.entry(0)[0]

    @property
    def last_entry(self) -> tuple[int, int]:
        """The (timestamp, offset) of the newest entry, or (-1, base offset) if there is none."""
        if self._last is None:
            timestamp, relative = self.entry(self.count - 1) if self.count else (-1, 0)
            self._last = timestamp, self.base_offset + relative
        return self._last

    def maybe_append(self, timestamp: int, last_offset: int) -> bool:
        """Add an entry if its timestamp is larger than the last one's. Return whether it was added."""
        if timestamp <= self.last_entry[0]:
            return False
        self._add(timestamp, last_offset - self.base_offset)
        self._last = timestamp, last_offset
        return True

    def lookup(self, timestamp: int) -> int:
        """Return the offset at which to start a search: every batch that ends before it is older than `timestamp`."""
        found = self._count_up_to(0, timestamp)
        return self.base_offset + self.entry(found - 1)[1] if found else self.base_offset

    def truncate(self, offset: int) -> None:
        """Remove the entries of batches that end at or after `offset`."""
        self._keep(self._count_up_to(1, offset - self.base_offset - 1))
        self._last = None

    def reset(self) -> None:
        super().reset()
        self._last = None
