"""Represents a byte range of a segment file that goes into a response, and is read only while the response is sent.

Nothing is sent from a file that was truncated or deleted after the slice was made. The package `server` does the sending.
"""

from collections.abc import Callable

from tinykraft.log.open_files import LogFile
from tinykraft.storage.port import File, OnDone


class StaleSlice(Exception):
    """The slice's file was truncated or deleted after the slice was made."""


class FileSlice:
    """A byte range of a file that shrinks as it is sent. `on_unreadable(position, error)` is called after a read error."""

    __slots__ = ("_length", "_on_unreadable", "_version", "log_file", "position")

    def __init__(self, file: LogFile, position: int, length: int, on_unreadable: Callable[[int, OSError], None]) -> None:
        self.log_file = file
        self._version = file.version  # The file increments its version when it is truncated or deleted.
        self._length = length
        self._on_unreadable = on_unreadable
        self.position = position

    def __len__(self) -> int:
        return self._length

    def file(self) -> File:
        """Return the open file. Raises StaleSlice if it was truncated or deleted meanwhile."""
        if self.log_file.version != self._version:
            raise StaleSlice(f"{self.log_file.path} was truncated or deleted while it was being sent")
        return self.log_file.get()

    def part(self, begin: int, end: int) -> "FileSlice":
        """Return a range of the same file, counted from this slice's start.

        Call this before the event loop runs again: a part of a stale slice would not be stale itself.
        """
        return FileSlice(self.log_file, self.position + begin, end - begin, self._on_unreadable)

    def sent(self, count: int) -> None:
        self.position += count
        self._length -= count

    def read(self) -> bytes:
        """Read the whole slice, blocking on the disk, for callers inside the broker. Raises ReadError if that fails."""
        return self.file().pread(self._length, self.position)

    def read_cached(self) -> bytes | None:
        """Return the bytes if the page cache has them all. After an error this returns None too, and sending reports it."""
        try:
            data = self.file().pread_cached(self._length, self.position)
        except (OSError, StaleSlice):
            return None
        return data if len(data) == self._length else None

    def read_soon(self, count: int, done: OnDone) -> None:
        """Load the first `count` bytes into the page cache on a worker thread. Raises StaleSlice if the file has changed."""
        self.log_file.storage.read_soon(self.file(), count, self.position, done)

    def failed(self, error: OSError) -> None:
        self._on_unreadable(self.position, error)


# Record batches for a response: usually an unread range of their file, or bytes if they had to be read already.
Batches = FileSlice | bytes
