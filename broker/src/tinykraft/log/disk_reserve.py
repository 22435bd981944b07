"""Detects a full disk, and keeps a ballast file (the reserve) whose space is released for writes that must succeed even then.

A node that cannot append to its metadata log never learns of a topic deletion or reassignment that would free its disk. So for
such a write the reserve file is truncated, and afterwards grown again as far as possible. The event loop does not run in between,
so producers never get the space (docs/adr/0017).

The file's content has no meaning, and it may be deleted at any time. I/O errors on it are ignored, since the logs report a failed
disk. `log_manager` frees space while the disk is full, and `replication` moves leadership to other replicas.
"""

import contextlib
import hashlib
import logging
import posixpath
from collections.abc import Callable, Iterator
from functools import cache

from tinykraft.clock.port import Clock, Timer, next_tick_ms
from tinykraft.log.failure import NO_SPACE
from tinykraft.storage.port import Storage

log = logging.getLogger("tinykraft.log")
RESERVE_FILE = ".disk_reserve"
BLOCK_BYTES = 4096
# The reserve is 1/100 of the size of all logs, within these bounds. An idle metadata log grows by about 12 MB a day.
RESERVE_SHARE = 100
MIN_BYTES, MAX_BYTES = 2**20, 64 * 2**20
ESSENTIAL_BYTES = MIN_BYTES // 2  # Only essential writes may use this part: the metadata log's, and those that free space.
# What a write may need beyond its own bytes: indexes, small files and directory entries.
OVERHEAD_BYTES = 64 * 1024
# A full disk has space again when this much fits beside the largest write that it has refused.
HEADROOM_BYTES = 2**20
CHECK_MS = 500  # How often the disk is checked.
RESIZE_MS = 60_000  # How often the reserve's target size is recomputed.


@cache
def _filler() -> bytes:
    """Return bytes that a compressing file system cannot shrink. Such file systems compress up to 128 KiB at a time."""
    return hashlib.shake_128().digest(128 * 1024)


class DiskReserve:
    """The reserve of one log directory. It does nothing before `start` and after `stop`.

    `stored_bytes()` returns the size of all logs. `on_full` is called when the disk has become full, and every `CHECK_MS` while
    it stays so.
    """

    def __init__(
        self, storage: Storage, clock: Clock, directory: str, *, stored_bytes: Callable[[], int], on_full: Callable[[], None]
    ) -> None:
        self._storage = storage
        self._clock = clock
        self._directory = directory
        self._path = posixpath.join(directory, RESERVE_FILE)
        self._stored_bytes = stored_bytes
        self._on_full = on_full
        self._timer: Timer | None = None
        self._wanted_bytes = MIN_BYTES
        self._resize_at_ms = 0
        self._refused_bytes = 0
        self.is_full = False

    def start(self) -> None:
        # The logs are not open yet, so the size from the previous run holds until they are.
        self._wanted_bytes = min(max(MIN_BYTES, self._size()), MAX_BYTES)
        self._resize_at_ms = self._clock.monotonic_ms() + RESIZE_MS
        self._check()

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer, self.is_full = None, False

    def refused(self, error: OSError, size: int = 0) -> None:
        """Note that a write of `size` bytes has failed. The disk counts as full if it failed for lack of space."""
        if error.errno in NO_SPACE and self._timer is not None:  # The timer is set only between `start` and `stop`.
            self._refused_bytes = max(self._refused_bytes, size)
            if not self.is_full:
                self._become_full()
                self._check_at(self._clock.monotonic_ms())

    @contextlib.contextmanager
    def lend(self, size: int = 0, *, is_essential: bool = True) -> Iterator[None]:
        """If the disk is full, make room for a write of `size` bytes until the end of the `with` block, as far as possible."""
        before = self._size() if self.is_full else 0
        kept = max(before - size - OVERHEAD_BYTES, 0 if is_essential else ESSENTIAL_BYTES)
        if kept >= before:
            yield
            return
        self._resize(kept)
        try:
            yield
        finally:
            self._resize(before)

    def _become_full(self) -> None:
        self.is_full = True
        log.error(
            "the disk of %s is full: replicas with space take over its partitions, and the others reject writes. "
            "Delete topics or records, move replicas away, or enlarge the disk",
            self._directory,
        )

    def _check_at(self, due_ms: int) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = self._clock.call_at(due_ms, self._check)

    def _check(self) -> None:
        """Decide whether the disk is full, and refill the reserve.

        Only a write proves either state: the free bytes leave out the blocks that root may use, and know nothing of quotas.
        """
        self._check_at(next_tick_ms(self._clock, CHECK_MS))
        if not self.is_full:
            self._adjust_size()
            if self._free_bytes() < BLOCK_BYTES and not self._has_room_for(BLOCK_BYTES):
                self._become_full()
        else:
            self._resize(max(self._wanted_bytes, self._size()))
            needed = self._refused_bytes + HEADROOM_BYTES
            if not 0 < self._free_bytes() < needed and self._has_room_for(needed):  # 0 may mean unknown, so try a write.
                self.is_full, self._refused_bytes = False, 0
                log.info("the disk of %s has space again", self._directory)
        if self.is_full:
            self._on_full()

    def _adjust_size(self) -> None:
        """Follow the size of the logs. The file grows in steps, so that no turn of the event loop writes much."""
        if (now_ms := self._clock.monotonic_ms()) >= self._resize_at_ms:
            self._resize_at_ms = now_ms + RESIZE_MS
            self._wanted_bytes = min(max(MIN_BYTES, self._stored_bytes() // RESERVE_SHARE), MAX_BYTES)
        if (size := self._size()) != self._wanted_bytes:
            self._resize(min(self._wanted_bytes, size + MIN_BYTES))

    def _has_room_for(self, size: int) -> bool:
        before = self._size()
        error = self._resize(before + size)
        self._resize(before)
        # Another error, such as a lack of file descriptors, says nothing about the space.
        return error is None or (error.errno not in NO_SPACE and not self.is_full)

    def _resize(self, size: int) -> OSError | None:
        """Cut the file to `size` bytes, or grow it as far towards `size` as the disk allows. Return any error."""
        try:
            with contextlib.closing(self._storage.open(self._path)) as file:
                if file.size > size:
                    file.truncate(size)
                filler = _filler()
                while file.size < size:
                    try:
                        file.append([filler[: size - file.size]])
                    except OSError as error:
                        if error.errno not in NO_SPACE or len(filler) <= BLOCK_BYTES:
                            raise
                        filler = filler[: len(filler) // 2]
        except OSError as error:
            return error
        return None

    def _size(self) -> int:
        try:
            return self._storage.size(self._path)
        except OSError:
            return 0

    def _free_bytes(self) -> int:
        try:
            return self._storage.space(self._directory)[1]
        except OSError:
            return 0
