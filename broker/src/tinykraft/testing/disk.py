"""Simulates a full disk for a broker process: the real storage, with a switch that a test sets from outside (docs/adr/0013).

As on a full ext4 file system, a file can grow only to the end of its last block (then ENOSPC), new files stay empty, and no
directory can be created. Reading, fsync, truncate, rename and remove still work, but free no space while the switch is set.
The exception is the reserve file, which the broker keeps in order to shrink it when it must write metadata to a full disk.

`BrokerProcess.fill_disk` sets the switch, one byte in a file that the broker has memory-mapped. So checking it costs almost
nothing, and it applies from the next write on and survives a restart.
"""

import errno
import mmap
import os
from collections.abc import Callable, Sequence
from pathlib import Path

from tinykraft.log.disk_reserve import RESERVE_FILE
from tinykraft.storage.port import Buffer
from tinykraft.storage.real import RealFile, RealStorage
from tinykraft.storage.system_calls import OPEN_FLAGS, pwrite

BLOCK_BYTES = 4096


def throw_switch(path: Path, *, full: bool) -> None:
    """Set the switch in the file at `path`, creating it if needed. The file is never truncated, since it may be mapped."""
    path.parent.mkdir(parents=True, exist_ok=True)
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT | OPEN_FLAGS, 0o644)
    try:
        pwrite(descriptor, bytes([full]), 0)
    finally:
        os.close(descriptor)


class Switch:
    """Reads the switch in a file that `throw_switch` has created, through a memory map."""

    def __init__(self, path: str) -> None:
        descriptor = os.open(path, os.O_RDONLY | OPEN_FLAGS)
        try:
            self._byte = mmap.mmap(descriptor, 1, access=mmap.ACCESS_READ)
        finally:
            os.close(descriptor)
        self.free_blocks = 0  # The blocks that the reserve file has given up while the switch is set.

    @property
    def full(self) -> bool:
        return self._byte[0] != 0

    def close(self) -> None:
        self._byte.close()

    def allocate(self, blocks: int, path: str) -> None:
        """Take blocks for the file at `path`. Raises OSError (ENOSPC) if the disk is full and has too few."""
        if not self.full:
            self.free_blocks = 0
        elif blocks > self.free_blocks:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), path)
        else:
            self.free_blocks -= blocks


class FillableFile(RealFile):
    """A real file whose appends fail with ENOSPC beyond its last block while the switch is set."""

    __slots__ = ("_switch",)

    def __init__(self, path: str, switch: Switch) -> None:
        super().__init__(path)
        self._switch = switch

    def append(self, buffers: Sequence[Buffer]) -> int:
        if self._switch.full:
            self._switch.allocate(_blocks(self.size + sum(map(len, buffers))) - _blocks(self.size), self.path)
        return super().append(buffers)

    def truncate(self, size: int) -> None:
        if self._switch.full and os.path.basename(self.path) == RESERVE_FILE:
            self._switch.free_blocks += _blocks(self.size) - _blocks(size)
        super().truncate(size)


class FillableStorage(RealStorage):
    """The real storage, on which writes and new directories fail with ENOSPC while the switch is set."""

    def __init__(self, call_soon_threadsafe: Callable[[Callable[[], None]], object], switch: Switch) -> None:
        super().__init__(call_soon_threadsafe)
        self._switch = switch

    def _file(self, path: str) -> FillableFile:
        return FillableFile(path, self._switch)

    def write_atomically(self, path: str, data: bytes, *, durable: bool = True) -> None:
        self._switch.allocate(_blocks(len(data)), path)
        super().write_atomically(path, data, durable=durable)

    def make_directory(self, path: str, *, private: bool = False) -> None:
        self._switch.allocate(0 if self.exists(path) else 1, path)
        super().make_directory(path, private=private)

    def space(self, path: str) -> tuple[int, int]:
        total, free = super().space(path)
        return total, 0 if self._switch.full else free


def _blocks(size: int) -> int:
    return -(-size // BLOCK_BYTES)  # Rounds up.
