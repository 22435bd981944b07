"""Part of a segment that a response will have: it is read when it is sent, and not before.

Invariant: nothing is sent from a file that was cut or removed since the slice was made. Leaves out: how they are sent (`server`).
"""

from collections.abc import Callable

from tinykraft.log.open_files import LogFile
from tinykraft.storage.port import File, OnDone


class StaleSlice(Exception):
    """The file was cut or removed since."""


class FileSlice:
    """See the module. It becomes shorter as it is sent. `on_unreadable(position, error)`: the disk fails to read from there."""

    __slots__ = ("_file", "_length", "_on_unreadable", "_version", "position")

    def __init__(self, file: LogFile, position: int, length: int, on_unreadable: Callable[[int, OSError], None]) -> None:
        self._file = file
        self._version = file.version
        self._length = length
        self._on_unreadable = on_unreadable
        self.position = position

    def __len__(self) -> int:
        return self._length

    def file(self) -> File:
        """The open file. StaleSlice when it no longer has these bytes."""
        if self._file.version != self._version:
            raise StaleSlice(f"{self._file.path} was truncated or deleted while it was being sent")
        return self._file.get()

    def part(self, begin: int, end: int) -> "FileSlice":
        """Some of its bytes; for the turn of the loop in which it was made."""
        return FileSlice(self._file, self.position + begin, end - begin, self._on_unreadable)

    def sent(self, count: int) -> None:
        """The first bytes are on their way."""
        self.position += count
        self._length -= count

    def read(self) -> bytes:
        """All of it, waiting for the disk; for callers within this node. ReadError."""
        return self.file().pread(self._length, self.position)

    def read_soon(self, count: int, done: OnDone) -> None:
        """Bring the first bytes into memory, off the node's thread. StaleSlice."""
        self._file.storage.read_soon(self.file(), count, self.position, done)

    def failed(self, error: OSError) -> None:
        """The disk failed to read the next bytes."""
        self._on_unreadable(self.position, error)


# Whole batches for a response: as a rule they are still in their file.
Batches = FileSlice | bytes
