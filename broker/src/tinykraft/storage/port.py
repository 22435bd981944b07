"""Defines the storage interface: the operations on files and directories that the log needs, with explicit durability.

`append` returns after write(2), so its bytes survive a crash of the process but not of the machine. Only `fsync`, `fsync_soon`
and `write_atomically` make bytes durable. Paths are absolute strings, to which callers add names with "/".

Windows' rules apply on every platform. Callers close a `File` or release a `Lock` before they remove, rename or replace it or a
directory above it; `fsync_soon` and `read_soon` need not have finished. They survive an `InUseError` wherever that is safe.
"""

from collections.abc import Callable, Iterable, Sequence
from enum import Enum
from typing import NamedTuple, Protocol

from tinykraft.metrics import Summary

Buffer = bytes | bytearray | memoryview
# Called on the node's thread with the result of a call on another thread.
OnDone = Callable[[OSError | None], None]
# How many calls of `fsync_soon` in one lane are served at the same time.
FSYNCS_AT_ONCE = 16
PRIVATE_MODE = 0o700  # That of a directory which only its owner can enter.


class ReadError(OSError):
    """The disk failed to read bytes of one file: a bad sector. Earlier reads and other files are not affected."""


class FsyncError(OSError):
    """An fsync failed: bytes written since the last one may be lost. A second fsync would succeed without restoring them."""


class InUseError(PermissionError):
    """Another program, such as a virus scanner, holds a file, so a removal, rename or replacement was refused. Try it later."""


class Lane(Enum):
    """The queues of `fsync_soon`. Calls begin in the order of their lane, and may end in any order."""

    PARTITIONS = "partitions"
    # Raft votes and the metadata log. Behind the fsyncs of partitions they would be so late that the quorum loses its leader.
    QUORUM = "quorum"


class Fsyncs(NamedTuple):
    """The progress of one lane: while `waiting` is above 0 and `done` does not change, the disk does not respond."""

    # Calls of `fsync_soon` that are not finished.
    waiting: int
    # Files and directories that were fsynced, counted only up to the oldest that was not, so that one which hangs is noticed.
    done: int


class File(Protocol):
    """An open file that is appended to and read at positions."""

    path: str

    @property
    def size(self) -> int:
        """Bytes in the file."""

    def append(self, buffers: Sequence[Buffer]) -> int:
        """Append all buffers and return their position. On OSError (ENOSPC, EIO), a partial write is removed first."""

    def pread(self, length: int, position: int) -> bytes:
        """Read `length` bytes from `position`, or fewer at the end of the file. Raises ReadError if the disk fails."""

    def pread_cached(self, length: int, position: int) -> bytes:
        """As `pread`, but only up to the first byte that is not in memory: this never waits for the disk."""

    def cached_bytes(self, length: int, position: int) -> int:
        """How many bytes from `position` on are in memory, of at most `length`; possibly fewer than there are."""

    def fileno(self) -> int:
        """The descriptor, for a system call that reads the file itself."""

    def truncate(self, size: int) -> None:
        """Cut the file to `size` bytes."""

    def fsync(self) -> None:
        """Make the file durable, blocking; for start, shutdown and small files. Raises FsyncError if the disk fails."""

    def close(self) -> None:
        """Release the descriptor."""


class Lock(Protocol):
    """An exclusive claim on a directory, held until released or the process dies."""

    def release(self) -> None:
        """Release the claim."""


class Storage(Protocol):
    """The directories of one node.

    `open_files_max`: how many files the node may keep open, its share of the process's limit. `on_exhausted`: called when the
    process has no descriptor left; it closes some of those files and returns True, or False when there is none to close. The
    operation is then retried, or fails with EMFILE.
    """

    open_files_max: int
    on_exhausted: Callable[[], bool]

    def open(self, path: str) -> File:
        """Open for append and read, creating the file when it is absent."""

    def read(self, path: str) -> bytes:
        """Read a whole small file. Raises FileNotFoundError if it is absent, and ReadError if the disk fails."""

    def write_atomically(self, path: str, data: bytes, *, durable: bool = True) -> None:
        """Replace a small file as one step: temporary file, fsync, rename, fsync of the directory."""

    def exists(self, path: str) -> bool: ...

    def size(self, path: str) -> int:
        """Bytes in a file that need not be open; raises FileNotFoundError if absent."""

    def modified_ms(self, path: str) -> int:
        """When the file was last written, in milliseconds since the Unix epoch; raises FileNotFoundError if absent."""

    def list_directory(self, path: str) -> list[str]:
        """Return the sorted names in a directory. Raises FileNotFoundError if it is absent."""

    def make_directory(self, path: str, *, private: bool = False) -> None:
        """Create a directory with its parents, unless it exists. Only this user can enter a `private` one."""

    def rename(self, source: str, target: str) -> None:
        """Rename within one directory. This replaces an existing file, but never a directory."""

    def remove(self, path: str) -> None:
        """Remove a file. Raises FileNotFoundError if it is absent."""

    def remove_tree(self, path: str) -> None:
        """Remove a directory with its contents, if it exists."""

    def remove_soon(self, paths: Sequence[str], done: OnDone) -> None:
        """Remove files and directories with their contents on a worker thread; then `done`, with the first error.

        Absent paths count as removed. `close` drops removals that have not started.
        """

    def read_soon(self, file: File, length: int, position: int, done: OnDone) -> None:
        """Load bytes into the page cache on a worker thread; `done` gets None or a ReadError. The file may close at once."""

    def fsync_directory(self, path: str) -> None:
        """Make a directory's entries durable, blocking. Raises FsyncError if the disk reports an error."""

    def fsync_all(self, paths: Sequence[str]) -> None:
        """Make many files and directories durable, blocking, several at a time. Raises FsyncError that names one that failed."""

    def space(self, path: str) -> tuple[int, int]:
        """Total and available bytes of the volume that holds `path`."""

    def lock(self, path: str) -> Lock:
        """Claim the lock file `path`; raises BlockingIOError if another process holds it."""

    def fsync_soon(
        self,
        files: Iterable[File],
        done: OnDone,
        directories: Sequence[str] = (),
        *,
        lane: Lane = Lane.PARTITIONS,
    ) -> None:
        """fsync files, then directories, on a worker thread; then `done` on the node's thread, with the error if one failed.

        It covers all writes before the call. `files` may be a generator that closes each file before it yields the next. The
        error is an FsyncError, unless nothing was fsynced because a file or directory could not be opened.
        """

    def fsyncs(self, lane: Lane) -> Fsyncs:
        """The progress of `fsync_soon`."""

    def fsync_times(self, lane: Lane) -> Summary:
        """The duration of the fsyncs in milliseconds. One call that syncs many files counts once."""

    def close(self, *, finish: bool = True) -> None:
        """Finish pending calls of `fsync_soon`, unless `finish` is False, and end the workers; their callbacks may not run."""
