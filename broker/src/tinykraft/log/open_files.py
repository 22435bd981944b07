"""Caches the open files of logs within a limit, and limits how many logs fsync at the same time.

A thousand partitions have at least three files each, and most are idle. A file is opened when it is used, and evicted by the
second-chance (clock) algorithm, which costs the hot path one assignment. An fsync holds duplicates of its file descriptors until
it is done, so only some logs may fsync at once. Both limits exist because logs and connections share the process's file
descriptors (`Storage.open_files_max`).
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Protocol

from tinykraft.storage.port import Buffer, File, Lane, Storage

# How many logs of one lane (a queue of disk work) may fsync at the same time: one for every `FILES_PER_FLUSH` files that may be
# open, within these bounds.
FLUSHES_MIN, FLUSHES_MAX = 4, 256
FILES_PER_FLUSH = 16


class FlushQueue:
    """A semaphore for fsyncs. Urgent ones, for which clients wait, have a second FIFO queue; the two take turns."""

    def __init__(self, slots: int) -> None:
        self._slots = slots
        self._waiting: deque[Callable[[], None]] = deque()
        self._urgent: deque[Callable[[], None]] = deque()
        self._urgent_is_next = True
        self._slots_in_use = 0
        self._is_dispatching = False

    def ask(self, begin: Callable[[], None], *, urgent: bool = False) -> None:
        """Call `begin` when a slot is free. The slot is held until `end`."""
        (self._urgent if urgent else self._waiting).append(begin)
        self._give()

    def hurry(self, begin: Callable[[], None]) -> None:
        """Move a waiting fsync to the urgent queue."""
        if begin in self._waiting:
            self._waiting.remove(begin)
            self._urgent.append(begin)

    def end(self) -> None:
        self._slots_in_use -= 1
        self._give()

    def wait_for_others(self, begin: Callable[[], None]) -> bool:
        """Release a slot for lack of descriptors, and requeue `begin`. If no other slot is in use, only return False."""
        if self._slots_in_use == 1:
            return False
        self._slots_in_use -= 1
        self._waiting.appendleft(begin)
        return True

    def _give(self) -> None:
        # `begin` may call `end` before it returns. The flag prevents recursion, however many are waiting.
        if self._is_dispatching:
            return
        self._is_dispatching = True
        try:
            while (self._waiting or self._urgent) and self._slots_in_use < self._slots:
                self._slots_in_use += 1
                is_urgent = bool(self._urgent) and (self._urgent_is_next or not self._waiting)
                self._urgent_is_next = not is_urgent
                (self._urgent if is_urgent else self._waiting).popleft()()
        finally:
            self._is_dispatching = False


class Reads(Protocol):
    """A replacement for blocking reads of open files, which `cached_reads.CachedReads` implements."""

    def pread(self, file: File, length: int, position: int) -> bytes: ...


class OpenFiles:
    """A cache of at most `limit` open files, and the fsync slots of their logs. All of their disk work uses one `lane`."""

    def __init__(self, storage: Storage, limit: int | None = None, lane: Lane = Lane.PARTITIONS) -> None:
        self.storage = storage
        self.lane = lane
        self._limit = storage.open_files_max if limit is None else limit
        slots = min(FLUSHES_MAX, self._limit // FILES_PER_FLUSH)
        self.flush_queue = FlushQueue(max(FLUSHES_MIN, slots))
        self._open: dict[LogFile, None] = {}  # An ordered set, with the next candidate for eviction first.
        # A file that must not be evicted now, because its descriptor is being duplicated.
        self.kept: LogFile | None = None
        # While this is set, reads go through it and must not block on the disk.
        self.cached_reads: Reads | None = None

    def __len__(self) -> int:
        return len(self._open)

    def add(self, file: "LogFile") -> None:
        """Register a file that has just been opened, evicting others if the cache is full."""
        while len(self._open) >= self._limit and self.close_one():
            pass
        self._open[file] = None

    def close_one(self) -> bool:
        """Evict the oldest file that was not used since its last chance. Return False if none can be closed."""
        for _ in range(2 * len(self._open)):  # Two passes, because the first may only clear the `used` flags.
            oldest = next(iter(self._open))
            if not oldest.used and oldest is not self.kept:
                oldest.close()
                return True
            oldest.used = False
            self._open.pop(oldest)
            self._open[oldest] = None
        return False

    def close_below(self, directory: str) -> None:
        """Close what a log that failed to load has left open, so that its files can be removed or renamed."""
        for file in [file for file in self._open if file.path.startswith(f"{directory}/")]:
            file.close()

    def remove(self, file: "LogFile") -> None:
        self._open.pop(file, None)

    def one_by_one(self, files: Iterable["LogFile"]) -> Iterator[File]:
        """Open and yield each file. Only the current one is protected from eviction, so one free descriptor is enough."""
        try:
            for file in files:
                self.kept = file
                yield file.get()
        finally:
            self.kept = None

    @contextmanager
    def waiting(self) -> Iterator[None]:
        """Allow blocking reads inside the block, for work that reads too much to be restarted after each cache miss."""
        reads, self.cached_reads = self.cached_reads, None
        try:
            yield
        finally:
            self.cached_reads = reads


class LogFile:
    """A file of a log. Its path and size are always known; its descriptor is opened on demand and may be evicted."""

    __slots__ = ("_file", "_files", "_tail_is_dirty", "path", "size", "used", "version")

    def __init__(self, files: OpenFiles, path: str, *, exists: bool) -> None:
        self._files = files
        self._file: File | None = None
        self.path = path
        self.used = False
        # True if a failed append may have left bytes after `size`. It is tracked here because it must outlive the descriptor.
        self._tail_is_dirty = False
        # Incremented when the file is truncated or retired, so that a `FileSlice` can tell that it is stale.
        self.version = 0
        self.size = files.storage.size(path) if exists else 0

    @property
    def storage(self) -> Storage:
        return self._files.storage

    def get(self) -> File:
        """Return the open file, opening or creating it if needed."""
        if self._file is None:
            # Only a file that is used again after its opening gets a second chance at eviction.
            self.used = False
            self._file = self._files.storage.open(self.path)
            if not self._tail_is_dirty:
                self.size = self._file.size
            self._files.add(self)
        else:
            self.used = True
        return self._file

    def append(self, buffers: Sequence[Buffer]) -> int:
        """Append the buffers and return their position. After an OSError, none of them counts as part of the file."""
        file = self._file
        if file is None:
            file = self.get()
        else:
            self.used = True
        if self._tail_is_dirty:
            self.cut_dirty_tail()
        try:
            position = file.append(buffers)
        except OSError:
            self._tail_is_dirty = True
            raise
        self.size = file.size
        return position

    def cut_dirty_tail(self) -> None:
        """Truncate what a failed append has left. This must happen before the next append, and before the file is sealed."""
        if self._tail_is_dirty:
            self.truncate(self.size)

    def pread(self, length: int, position: int) -> bytes:
        file = self.get()
        if self._tail_is_dirty:
            length = max(0, min(length, self.size - position))
        reads = self._files.cached_reads
        return file.pread(length, position) if reads is None else reads.pread(file, length, position)

    def truncate(self, size: int) -> None:
        if size < self.size:
            self.version += 1
        self.get().truncate(size)
        self.size = size
        self._tail_is_dirty = False

    def close(self) -> None:
        """Release the file descriptor. The next use opens the file again."""
        if self._file is not None:
            self._file.close()
            self._file = None
            self._files.remove(self)

    def retire(self) -> None:
        """Close the file and invalidate its slices, because it is deleted or its log is closed."""
        self.version += 1
        self.close()

    def move(self, path: str) -> None:
        self.close()
        self._files.storage.rename(self.path, path)
        self.path = path
