"""Runs log reads without blocking the event loop on the disk, except in rare cases such as the rebuild of an index.

A read first tries the page cache alone. On a miss, a worker thread reads the missing bytes into the page cache, and the read
starts again. So a client that reads from the start of a large log delays nobody else. This covers indexes and batch headers; the
records of a response are read only while they are sent (`file_slice`).
"""

from collections.abc import Callable
from functools import partial
from typing import TypeVar

from tinykraft.log.open_files import OpenFiles
from tinykraft.storage.port import File

# The worker reads the aligned block of this size around a miss, because a search in an index needs the neighbouring entries.
AROUND_BYTES = 1 << 18
T = TypeVar("T")


class NotCached(Exception):
    def __init__(self, file: File, length: int, position: int) -> None:
        super().__init__(file.path)
        self.file, self.length, self.position = file, length, position


class CachedReads:
    """Runs the log reads of one request, and restarts them after each miss of the page cache."""

    __slots__ = ("_files", "_read")

    def __init__(self, files: OpenFiles) -> None:
        self._files = files
        # What the worker has read since `run` was called, by path, length and position, with the error if the read failed.
        self._read: dict[tuple[str, int, int], OSError | None] = {}

    @property
    def waited(self) -> bool:
        """Whether the disk was waited for since `run` was called."""
        return bool(self._read)

    def run(self, look: Callable[[], T], found: Callable[[T], None], *, is_retry: bool = False) -> None:
        """Call `look`, which reads the log, and pass its result to `found`: at once, or when all that it reads is cached.

        `look` is run again after each cache miss, so it must have no side effects. Only that repetition passes `is_retry`.
        """
        if not is_retry:
            self._read.clear()
        self._files.cached_reads = self  # While this is set, every read of a log file goes through `pread` below.
        try:
            result = look()
        except NotCached as missing:
            self._wait_for(missing, partial(self.run, look, found, is_retry=True))
            return
        finally:
            self._files.cached_reads = None
        found(result)

    def _wait_for(self, missing: NotCached, again: Callable[[], None]) -> None:
        key = (missing.file.path, missing.length, missing.position)

        def done(error: OSError | None) -> None:
            self._read[key] = error
            again()

        start = missing.position - missing.position % AROUND_BYTES
        length = max(AROUND_BYTES, missing.position + missing.length - start)
        try:
            self._files.storage.read_soon(missing.file, length, start, done)
        except OSError:
            # There is no file descriptor for the worker, so the next attempt reads on this thread.
            done(None)

    def pread(self, file: File, length: int, position: int) -> bytes:
        """Read from the page cache. Raises NotCached on a miss, and ReadError if the worker failed to read these bytes."""
        if self._read:
            key = (file.path, length, position)
            failure = self._read.get(key)
            if failure is not None:
                raise failure
            if key in self._read:
                # The worker has just read this. Some file systems do not use the page cache, so do not rely on it again.
                return file.pread(length, position)
        data = file.pread_cached(length, position)  # Never blocks: returns fewer bytes if the rest is not cached.
        if len(data) < length and len(data) < file.size - position:
            raise NotCached(file, length, position)
        return data
