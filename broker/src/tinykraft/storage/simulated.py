"""The simulated implementation of the storage port: a file system in memory that knows what would survive a power cut.

Every file has its content and the content that was fsynced; every directory its entries, the entries that were fsynced,
and the operations since. `crash(rng, "process")` keeps what was written; `crash(rng, "torn")` keeps what was fsynced and,
of the rest, a prefix of the bytes (sometimes followed by zeros or garbage) and a prefix of each directory's operations.
Handles and callbacks from before a crash are dead after it. `die_after` makes the node die during an operation: a write has
happened in part or as a whole, a replaced file still has its temporary name, an fsync has not returned.
The disk has no clock and no randomness of its own, so it is deterministic.

Only fsyncs and reads take time: each file or directory with unsynced changes takes `fsync_delay_ms`, one after the other in each
call. A lane (an independent queue of fsyncs) serves `FSYNCS_AT_ONCE` calls at a time. Reads take `read_delay_ms` when the bytes
are not in memory: written or read bytes stay in memory until `drop_caches`.

Writes within one file are never reordered, and fsynced bytes are never damaged; tests flip bits themselves. Windows' rules
for open files (see `port`) apply with `has_windows_rules`.
"""

import errno
import sys
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Literal, Protocol

from tinykraft.metrics import Summary
from tinykraft.storage.port import FSYNCS_AT_ONCE, File, FsyncError, Fsyncs, InUseError, Lane, OnDone, ReadError
from tinykraft.storage.simulated_files import SimulatedFile, SimulatedLock
from tinykraft.storage.simulated_nodes import Directory, Inode, Node, RandomSource

CrashMode = Literal["process", "torn"]


class NodeDied(BaseException):
    """Raised when the node dies within an operation. Only the simulation catches it, since it is not an `Exception`."""

    def __init__(self, storage: "SimulatedStorage") -> None:
        super().__init__()
        self.storage = storage


FSYNC_DELAY_MS, READ_DELAY_MS = 2, 1
OPEN_FILES_MAX = 512
# A call of `fsync_soon` that waits for others at least this long is counted in `event_counts`.
LONG_QUEUE_MS = 1000
STILL_OPEN = "the node itself still has the file open"


class Clock(Protocol):
    """The part of `tinykraft.clock.port.Clock` that is used here. This layer may not import it."""

    def monotonic_ms(self) -> int: ...

    def wall_ms(self) -> int: ...

    def call_at(self, deadline_ms: int, callback: Callable[[], None], /) -> object: ...


class SimulatedStorage:
    """The disk of one simulated node. It outlives the node: crash it, then start a new node on it.

    Faults: `capacity_bytes` (appends beyond it are partly written, cut off again, and end in ENOSPC), `fail_fsync`
    (every fsync fails with `fsync_errno` and makes nothing durable), `fail_writes` (every write fails with EIO), `fail_reads` (of
    some bytes of a file), `delay_fsyncs` (as if others were queued before them), `descriptors_max` (how many files may be open:
    EMFILE beyond that, also when `fsync_soon` duplicates one), `hold_files`. `event_counts` counts the effects of the last four.
    """

    has_windows_rules = False  # The simulation's hosts and the broker's unit tests set it.

    def __init__(self, clock: Clock, *, capacity_bytes: int | None = None, fsync_delay_ms: int = FSYNC_DELAY_MS) -> None:
        self._clock = clock
        self.fsync_delay_ms = fsync_delay_ms
        # By lane: when each of its threads will be done, and the progress.
        self._fsyncs_end_ms = {lane: [0] * FSYNCS_AT_ONCE for lane in Lane}
        self._fsyncs = dict.fromkeys(Lane, Fsyncs(0, 0))
        self._fsync_times = {lane: Summary() for lane in Lane}
        self.open_files_max = OPEN_FILES_MAX
        self.on_exhausted: Callable[[], bool] = lambda: False
        self.descriptors_max: int | None = None
        self.descriptors = 0
        self.event_counts: Counter[str] = Counter()  # how often each notable event happened, by its description
        self._root = Directory()
        self.capacity_bytes = capacity_bytes
        self.used_bytes = 0
        self.read_delay_ms = READ_DELAY_MS
        self.fail_fsync = False
        self.fsync_errno = errno.EIO
        self.fail_writes = False
        self.ignores_case = False  # as NTFS and APFS do by default
        self._held: set[Inode] = set()  # the files that another program has open
        self.incarnation = 0  # grows with each crash; files and callbacks of an earlier incarnation are dead
        self.changes = 0  # the number of changes, by which the simulation's checks tell whether to look again
        # How many more operations the node survives. `_death_rng` decides how much of the fatal one happens.
        self._operations_left: int | None = None
        # Whether the node has died within an operation, until its crash is carried out.
        self.is_interrupted = False
        self._death_rng: RandomSource | None = None
        self.locks: dict[str, SimulatedLock] = {}

    def _need_descriptor(self, path: str) -> None:
        """Ensure that a descriptor is free; log files are closed when there is none."""
        while self.descriptors_max is not None and self.descriptors >= self.descriptors_max:
            self.event_counts["no descriptor"] += 1
            if not self.on_exhausted():
                raise OSError(errno.EMFILE, "too many open files in the simulation", path)

    def _need_closed(self, node: Node | None, path: str) -> None:
        """Refuse to remove, rename or replace an open file, or a directory with one below it."""
        if self.has_windows_rules and any(inode.handles for inode in _inodes(node)):
            self.event_counts[STILL_OPEN] += 1
            raise PermissionError(errno.EACCES, STILL_OPEN, path)
        if self._held.intersection(_inodes(node)):
            self.event_counts["file in use"] += 1
            raise InUseError(errno.EACCES, "held by a simulated scanner", path)

    def open(self, path: str) -> SimulatedFile:
        self._need_descriptor(path)
        directory, name = self._parent(path)
        node = directory.entries.get(name)
        if node is None:
            self.operate()
            node = Inode()
            node.modified_ms = self._clock.wall_ms()
            directory.change((name, node))
        if isinstance(node, Directory):
            raise IsADirectoryError(errno.EISDIR, "is a directory", path)
        self.descriptors += 1
        return SimulatedFile(self, path, node)

    def read(self, path: str) -> bytes:
        self._need_descriptor(path)
        inode = self._file(path)
        inode.keep_in_memory(0, len(inode.content))
        return self.read_from(inode, 0, len(inode.content), path)

    def read_from(self, inode: Inode, start: int, end: int, path: str) -> bytes:
        """Return bytes of a file, or raise ReadError if one of them is on a bad sector."""
        bad, end = inode.unreadable, min(end, len(inode.content))
        if max(start, bad.start) < min(end, bad.stop):
            self.event_counts["read error"] += 1
            raise ReadError(errno.EIO, "simulated read error", path)
        return bytes(inode.content[start:end])

    def write_atomically(self, path: str, data: bytes, *, durable: bool = True) -> None:
        self._need_descriptor(path)
        directory, name = self._parent(path)
        inode = Inode()
        directory.change((name + ".tmp", inode))
        try:
            self.write(inode, data, path)
            if durable:
                self.operate()
                self.check_fsync(path, OSError)
                inode.sync()
            self._need_closed(directory.entries.get(name), path)
        except OSError:
            self.used_bytes -= len(inode.content)
            directory.change((name + ".tmp", None))
            raise
        self.operate()
        replaced = directory.entries.get(name)
        self.used_bytes -= len(replaced.content) if isinstance(replaced, Inode) else 0
        directory.change((name + ".tmp", None), (name, inode))
        if durable:
            self.operate()
            directory.sync()

    def write(self, inode: Inode, data: bytes, path: str) -> None:
        if self._is_last_operation():
            assert self._death_rng is not None
            # Part of the write has happened, or all of it, but the caller never learns that.
            inode.content += data if self._death_rng.randrange(3) == 0 else data[: self._death_rng.randrange(len(data) + 1)]
        self.operate()
        if self.fail_writes:
            raise OSError(errno.EIO, "simulated write error", path)
        if self.capacity_bytes is not None and self.used_bytes + len(data) > self.capacity_bytes:
            size = len(inode.content)
            inode.content += data[: max(0, self.capacity_bytes - self.used_bytes)]
            inode.cut(size)
            raise OSError(errno.ENOSPC, "no space left on the simulated disk", path)
        inode.content += data
        inode.modified_ms = self._clock.wall_ms()
        self.used_bytes += len(data)

    def exists(self, path: str) -> bool:
        return self._find(path) is not None

    def size(self, path: str) -> int:
        return len(self._file(path).content)

    def modified_ms(self, path: str) -> int:
        return self._file(path).modified_ms

    def list_directory(self, path: str) -> list[str]:
        self._need_descriptor(path)
        return sorted(self._directory(path).entries)

    def make_directory(self, path: str, *, private: bool = False) -> None:
        node = self._root
        for name in _split(path):
            child = node.entries.get(self._spelling(node, name))
            if child is None:
                self.operate()
                child = Directory()
                node.change((name, child))
            if not isinstance(child, Directory):
                raise FileExistsError(errno.EEXIST, "is a file", path)
            node = child

    def rename(self, source: str, target: str) -> None:
        directory, name = self._parent(source)
        target_directory, target_name = self._parent(target)
        node = directory.entries.get(name)
        if node is None:
            raise FileNotFoundError(errno.ENOENT, "no such file", source)
        if directory is not target_directory:
            raise OSError(errno.EXDEV, "the simulated disk renames within one directory", source)
        if isinstance(replaced := directory.entries.get(target_name), Directory) and self.has_windows_rules:
            raise PermissionError(errno.EACCES, "a rename cannot replace a directory", target)
        self._need_closed(node, source)
        self._need_closed(replaced, target)
        self.operate()
        self.used_bytes -= _bytes(replaced)
        directory.change((name, None), (target_name, node))

    def remove(self, path: str) -> None:
        directory, name = self._parent(path)
        self._need_closed(directory.entries.get(name), path)
        self.operate()
        self.used_bytes -= len(self._file(path).content)
        directory.change((name, None))

    def remove_tree(self, path: str) -> None:
        node = self._find(path)
        if node is not None:
            self._need_closed(node, path)
            self.operate()
            self.used_bytes -= _bytes(node)
            directory, name = self._parent(path)
            directory.change((name, None))

    def remove_soon(self, paths: Sequence[str], done: OnDone) -> None:
        incarnation = self.incarnation

        def remove() -> None:
            if self.incarnation == incarnation:
                failure = None
                for path in paths:
                    try:
                        self.remove_tree(path)
                    except PermissionError as error:
                        failure = failure or error
                done(failure)

        self._clock.call_at(self._clock.monotonic_ms(), remove)

    def read_soon(self, file: File, length: int, position: int, done: OnDone) -> None:
        if not isinstance(file, SimulatedFile):
            raise TypeError(f"{file.path} was not opened by this storage")
        incarnation, inode, path = self.incarnation, file.inode, file.path

        def finish() -> None:
            if self.incarnation != incarnation:
                return
            self.event_counts["read from the disk"] += 1
            failure = None
            try:
                self.read_from(inode, position, position + length, path)
            except ReadError as error:
                failure = error.with_traceback(None)
            else:
                inode.keep_in_memory(position, position + length)
            done(failure)

        self._clock.call_at(self._clock.monotonic_ms() + self.read_delay_ms, finish)

    def fsync_directory(self, path: str) -> None:
        self._need_descriptor(path)
        self.operate()
        self.check_fsync(path)
        self._directory(path).sync()

    def fsync_all(self, paths: Sequence[str]) -> None:
        for path in paths:
            self._need_descriptor(path)
            self.operate()
            self.check_fsync(path)
            node = self._find(path)
            if node is None:
                raise FileNotFoundError(errno.ENOENT, "no such file or directory", path)
            node.sync()

    def space(self, path: str) -> tuple[int, int]:
        self._directory(path)
        total = 1 << 40 if self.capacity_bytes is None else self.capacity_bytes
        return total, max(0, total - self.used_bytes)

    def lock(self, path: str) -> SimulatedLock:
        if path in self.locks:
            raise BlockingIOError(errno.EWOULDBLOCK, "locked by another node", path)
        lock = self.locks[path] = SimulatedLock(self, self.open(path))
        return lock

    def fsync_soon(
        self,
        files: Iterable[File],
        done: OnDone,
        directories: Sequence[str] = (),
        *,
        lane: Lane = Lane.PARTITIONS,
    ) -> None:
        """Make all earlier writes durable after a simulated delay, queued behind the earlier calls of the lane."""
        self.operate()
        incarnation = self.incarnation
        synced: list[tuple[Inode, int]] = []
        found: list[Directory] = []
        first = ""  # the path of the first file, for the error message
        try:
            for file in files:
                if not isinstance(file, SimulatedFile):
                    raise TypeError(f"{file.path} was not opened by this storage")
                first = first or file.path
                self._need_descriptor(file.path)
                synced.append((file.inode, file.size))
                self.descriptors += 1
            for path in directories:
                self._need_descriptor(path)
                found.append(self._directory(path))
                self.descriptors += 1
        except OSError as error:
            self.descriptors -= len(synced) + len(found)
            failure = error.with_traceback(None)  # The frames hold `files`, and with them an open one.
            self._clock.call_at(self._clock.monotonic_ms(), lambda: done(failure) if self.incarnation == incarnation else None)
            return

        def finish() -> None:
            if self.incarnation != incarnation:
                return
            self.descriptors -= len(synced) + len(found)
            waiting, count = self._fsyncs[lane]
            self._fsyncs[lane] = Fsyncs(waiting - 1, count + len(synced) + len(found))
            if self.fail_fsync:
                done(FsyncError(self.fsync_errno, "simulated fsync error", first))
                return
            for inode, size in synced:
                inode.sync(size)
            for directory in found:
                directory.sync()
            self._fsync_times[lane].observe(self.fsync_delay_ms)
            done(None)

        waiting, count = self._fsyncs[lane]
        self._fsyncs[lane] = Fsyncs(waiting + 1, count)
        dirty = sum(inode.is_dirty for inode, _ in synced) + sum(bool(directory.operations) for directory in found)
        self._clock.call_at(self._occupy_thread(lane, max(1, dirty) * self.fsync_delay_ms), finish)

    def _occupy_thread(self, lane: Lane, duration_ms: int) -> int:
        """Give work to the lane's thread that is free first, and return when that work ends."""
        ends_ms, now_ms = self._fsyncs_end_ms[lane], self._clock.monotonic_ms()
        thread = ends_ms.index(min(ends_ms))
        self.event_counts["fsync behind a long queue"] += ends_ms[thread] >= now_ms + LONG_QUEUE_MS
        ends_ms[thread] = max(ends_ms[thread], now_ms) + duration_ms
        return ends_ms[thread]

    def fsyncs(self, lane: Lane) -> Fsyncs:
        return self._fsyncs[lane]

    def fsync_times(self, lane: Lane) -> Summary:
        return self._fsync_times[lane]

    def check_fsync(self, path: str, kind: type[OSError] = FsyncError) -> None:
        if self.fail_fsync:
            raise kind(self.fsync_errno, "simulated fsync error", path)

    # Fault injection.

    def fail_reads(self, path: str, start: int = 0, stop: int | None = None) -> None:
        """Make these bytes of a file unreadable until they are rewritten; without `stop` also those appended later."""
        self._file(path).unreadable = range(start, sys.maxsize if stop is None else stop)

    def hold_files(self, paths: Iterable[str]) -> None:
        """Let another program hold exactly these files open, until the next call."""
        self._held = set(map(self._file, paths))

    def heal_reads(self) -> None:
        for inode in _inodes(self._root):
            inode.unreadable = range(0)

    def drop_caches(self) -> None:
        for inode in _inodes(self._root):
            inode.forget_pages()

    def delay_fsyncs(self, duration_ms: int, lane: Lane = Lane.PARTITIONS) -> None:
        """Make the queue of this lane longer by `duration_ms`."""
        now_ms = self._clock.monotonic_ms()
        self._fsyncs_end_ms[lane] = [max(end_ms, now_ms) + duration_ms for end_ms in self._fsyncs_end_ms[lane]]

    @property
    def queued_fsyncs_ms(self) -> int:
        return max(0, max(map(max, self._fsyncs_end_ms.values())) - self._clock.monotonic_ms())

    # Crashes.

    def die_after(self, operations: int, rng: RandomSource) -> None:
        """Let the node survive this many further operations that change something, and die in the next one (`NodeDied`)."""
        self._operations_left, self._death_rng = operations, rng

    def live_on(self) -> None:
        """Cancel `die_after`."""
        self._operations_left = None

    def _is_last_operation(self) -> bool:
        return self._operations_left == 0

    def operate(self) -> None:
        """Count an operation that changes the disk, and raise NodeDied if it is the fatal one of `die_after`. Call it first."""
        self.changes += 1
        if self._operations_left is None:
            return
        if self._is_last_operation():
            self._operations_left, self.is_interrupted = None, True
            raise NodeDied(self)
        self._operations_left -= 1

    def files(self, *, surviving: bool = False) -> dict[str, bytes]:
        """All files by path. `surviving`: only files with durable names, with their durable bytes, as any crash leaves them."""
        found: dict[str, bytes] = {}
        waiting: list[tuple[str, Node]] = [("", self._root)]
        while waiting:
            path, node = waiting.pop()
            if isinstance(node, Inode):
                found[path] = node.survives() if surviving else bytes(node.content)
            else:
                entries = node.survives() if surviving else node.entries
                waiting += [(f"{path}/{name}", child) for name, child in entries.items()]
        return dict(sorted(found.items()))

    def inside(self, path: str) -> Mapping[str, "Node"]:
        """Return a directory's live entries, for the simulation's checks to inspect. Empty if it does not exist."""
        node = self._find(path)
        return node.entries if isinstance(node, Directory) else {}

    def crash(self, rng: RandomSource, mode: CrashMode = "process") -> None:
        """The node dies: locks are released, open files and pending callbacks are dead. `torn`: the power fails, too."""
        self.incarnation += 1
        self.changes += 1
        self._operations_left, self.is_interrupted = None, False
        self._fsyncs = {lane: Fsyncs(0, fsyncs.done) for lane, fsyncs in self._fsyncs.items()}
        # The other descriptors of the process are closed as well.
        self.descriptors, self.descriptors_max = 0, None
        self.on_exhausted = lambda: False
        self.locks.clear()
        if mode == "torn":
            self._root.tear(rng)
        for inode in _inodes(self._root):
            inode.handles = 0
        self.used_bytes = _bytes(self._root)

    def close(self, *, finish: bool = True) -> None:
        """Do nothing, since there are no worker threads."""

    def _find(self, path: str) -> "Node | None":
        node: Node | None = self._root
        for name in _split(path):
            if not isinstance(node, Directory):
                return None
            node = node.entries.get(self._spelling(node, name))
        return node

    def _file(self, path: str) -> Inode:
        node = self._find(path)
        if not isinstance(node, Inode):
            raise FileNotFoundError(errno.ENOENT, "no such file", path)
        return node

    def _directory(self, path: str) -> Directory:
        node = self._find(path)
        if not isinstance(node, Directory):
            raise FileNotFoundError(errno.ENOENT, "no such directory", path)
        return node

    def _parent(self, path: str) -> tuple[Directory, str]:
        head, _, name = path.replace("\\", "/").rstrip("/").rpartition("/")
        directory = self._directory(head)
        return directory, self._spelling(directory, name)

    def _spelling(self, directory: Directory, name: str) -> str:  # as the directory has the name, if case is ignored
        return next((entry for entry in directory.entries if entry.lower() == name.lower()), name) if self.ignores_case else name


def _split(path: str) -> list[str]:
    return [name for name in path.replace("\\", "/").split("/") if name]


def _inodes(node: Node | None) -> Iterator[Inode]:
    if isinstance(node, Inode):
        yield node
    elif node is not None:
        for child in node.entries.values():
            yield from _inodes(child)


def _bytes(node: Node | None) -> int:
    return sum(len(inode.content) for inode in _inodes(node))
