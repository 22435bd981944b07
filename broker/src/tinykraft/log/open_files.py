"""How many files of logs are open at a time: each is opened when it is used and closed again when too many are.

A thousand partitions have three files each, and most of them sleep. The order of closing is first in, first out, with a
second chance for what was used meanwhile, so that the hot path pays one assignment. An fsync needs duplicates of its
descriptors until it is done, so only some logs have theirs done at a time (`FlushQueue`). Both bounds hold together: what a
process may open is shared with its connections (`Storage.open_files_max`).
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Protocol

from tinykraft.storage.port import Buffer, File, Lane, Storage

# How many logs of a lane have an fsync under way. More would not make the disk faster.
FLUSHES_AT_ONCE = 4


class FlushQueue:
    """Who may fsync: some at a time, the others in the order in which they asked.

    Urgent ones, for which requests wait, have their own queue and every other turn: neither kind can starve the other.
    """

    def __init__(self) -> None:
        self._waiting: deque[Callable[[], None]] = deque()
        self._urgent: deque[Callable[[], None]] = deque()
        self._urgent_is_next = True
        self._under_way = 0
        self._giving = False

    def ask(self, begin: Callable[[], None], *, urgent: bool = False) -> None:
        """Call `begin` when it is this one's turn, which lasts until `end`."""
        (self._urgent if urgent else self._waiting).append(begin)
        self._give()

    def hurry(self, begin: Callable[[], None]) -> None:
        """One that has asked is urgent now."""
        if begin in self._waiting:
            self._waiting.remove(begin)
            self._urgent.append(begin)

    def end(self) -> None:
        self._under_way -= 1
        self._give()

    def wait_for_others(self, begin: Callable[[], None]) -> bool:
        """End a turn that found no descriptor, and take it again when another one has ended; False when this is the only one."""
        if self._under_way == 1:
            return False
        self._under_way -= 1
        self._waiting.appendleft(begin)
        return True

    def _give(self) -> None:
        # A turn may end before `begin` returns: no recursion, however many wait.
        if self._giving:
            return
        self._giving = True
        try:
            while (self._waiting or self._urgent) and self._under_way < FLUSHES_AT_ONCE:
                self._under_way += 1
                is_urgent = bool(self._urgent) and (self._urgent_is_next or not self._waiting)
                self._urgent_is_next = not is_urgent
                (self._urgent if is_urgent else self._waiting).popleft()()
        finally:
            self._giving = False


class Reads(Protocol):
    """Another way to read open files than to wait for the disk (`cached_reads`)."""

    def pread(self, file: File, length: int, position: int) -> bytes: ...


class OpenFiles:
    """The files that are open now, at most `limit`, and the fsyncs of their logs, all in one lane."""

    def __init__(self, storage: Storage, limit: int | None = None, lane: Lane = Lane.PARTITIONS) -> None:
        self.storage = storage
        self.lane = lane
        self.flush_queue = FlushQueue()
        self._limit = storage.open_files_max if limit is None else limit
        self._open: dict[LogFile, None] = {}
        # Stays open for now: its descriptor is being duplicated.
        self.kept: LogFile | None = None
        # Set while nothing may wait for the disk.
        self.cached_reads: Reads | None = None

    def __len__(self) -> int:
        return len(self._open)

    def add(self, file: "LogFile") -> None:
        """Called by a file that has just been opened."""
        while len(self._open) >= self._limit and self.close_one():
            pass
        self._open[file] = None

    def close_one(self) -> bool:
        """Close the file that was not used for longest; False when there is none to close."""
        for _ in range(2 * len(self._open)):
            oldest = next(iter(self._open))
            if not oldest.used and oldest is not self.kept:
                oldest.close()
                return True
            oldest.used = False
            self._open.pop(oldest)
            self._open[oldest] = None
        return False

    def remove(self, file: "LogFile") -> None:
        self._open.pop(file, None)

    def one_by_one(self, files: Iterable["LogFile"]) -> Iterator[File]:
        """Open files, each until the next is asked for, so that many need one descriptor."""
        try:
            for one in files:
                self.kept = one
                yield one.get()
        finally:
            self.kept = None

    @contextmanager
    def waiting(self) -> Iterator[None]:
        """Wait for the disk after all: what follows reads too much to begin again."""
        reads, self.cached_reads = self.cached_reads, None
        try:
            yield
        finally:
            self.cached_reads = reads


class LogFile:
    """A file of a log: its path and size are always known, its descriptor is there while it is used."""

    __slots__ = ("_file", "_files", "_tail_is_dirty", "path", "size", "used", "version")

    def __init__(self, files: OpenFiles, path: str, *, exists: bool) -> None:
        self._files = files
        self._file: File | None = None
        self.path = path
        self.used = False
        # An append failed, and part of it may still stand behind `size`. The file itself forgets that when it is closed.
        self._tail_is_dirty = False
        # Grows when bytes that were there are no longer: who remembers a place in the file looks here first.
        self.version = 0
        self.size = files.storage.size(path) if exists else 0

    @property
    def storage(self) -> Storage:
        return self._files.storage

    def get(self) -> File:
        """The open file."""
        if self._file is None:
            # One use is no habit: what is used again before its turn to be closed stays open.
            self.used = False
            self._file = self._files.storage.open(self.path)
            if not self._tail_is_dirty:
                self.size = self._file.size
            self._files.add(self)
        else:
            self.used = True
        return self._file

    def append(self, buffers: Sequence[Buffer]) -> int:
        """Where the buffers went. On OSError nothing of them stays."""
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
        """Remove what a failed append has left behind; before anything is appended, and before the file gets no more appends."""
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
        """Give the descriptor back; the next use opens the file again."""
        if self._file is not None:
            self._file.close()
            self._file = None
            self._files.remove(self)

    def retire(self) -> None:
        """Close it for good: it is removed, or its log is closed."""
        self.version += 1
        self.close()

    def move(self, path: str) -> None:
        """Rename the file."""
        self.close()
        self._files.storage.rename(self.path, path)
        self.path = path
