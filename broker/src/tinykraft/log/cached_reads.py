"""Reads of logs that never wait for the disk on the node's thread.

What is not in memory a worker reads, and whoever needed it begins again. So a client that reads from the start of a large log
delays nobody else. Leaves out: the records of an answer, which are not read here at all (`file_slice`).
"""

from collections.abc import Callable
from typing import TypeVar

from tinykraft.log.open_files import OpenFiles
from tinykraft.storage.port import File

# A worker reads at least this much around what is missing: a search in an index needs what is near.
AROUND_BYTES = 1 << 18
T = TypeVar("T")


class NotCached(Exception):
    """These bytes of a file are not in memory."""

    def __init__(self, file: File, length: int, position: int) -> None:
        super().__init__(file.path)
        self.file, self.length, self.position = file, length, position


class CachedReads:
    """The reads of one request."""

    __slots__ = ("_files", "_read")

    def __init__(self, files: OpenFiles) -> None:
        self._files = files
        # What a worker has read since `run` was called, by path, length and position; with the error when the disk failed.
        self._read: dict[tuple[str, int, int], OSError | None] = {}

    @property
    def waited(self) -> bool:
        """Whether the disk was waited for since `run` was called."""
        return bool(self._read)

    def run(self, look: Callable[[], T], found: Callable[[T], None]) -> None:
        """Hand what `look` returns to `found`: at once, or when everything that it reads is in memory.

        `look` may be called many times, so it must change nothing.
        """
        self._read.clear()
        self._try(look, found)

    def _try(self, look: Callable[[], T], found: Callable[[T], None]) -> None:
        self._files.cached_reads = self
        try:
            result = look()
        except NotCached as missing:
            self._wait_for(missing, lambda: self._try(look, found))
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
            # There is no descriptor for the worker: then it is read here.
            done(None)

    def pread(self, file: File, length: int, position: int) -> bytes:
        """What is in memory. NotCached when a byte is missing, ReadError when the disk has failed to read it."""
        if self._read:
            key = (file.path, length, position)
            failure = self._read.get(key)
            if failure is not None:
                raise failure
            if key in self._read:
                # It was read a moment ago. Some file systems keep nothing in the page cache.
                return file.pread(length, position)
        data = file.pread_cached(length, position)
        if len(data) < length and len(data) < file.size - position:
            raise NotCached(file, length, position)
        return data
