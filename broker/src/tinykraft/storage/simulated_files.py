"""Implements the open files and locks of the simulated disk. A crash of the node invalidates them all."""

import errno
from collections.abc import Sequence
from typing import Protocol

from tinykraft.storage.port import Buffer
from tinykraft.storage.simulated_nodes import Inode


class Disk(Protocol):  # the part of `SimulatedStorage` that its files use
    incarnation: int  # grows with each simulated crash
    used_bytes: int
    descriptors: int
    locks: dict[str, "SimulatedLock"]

    def operate(self) -> None: ...  # counts a change to the disk, and raises if the node is scheduled to die at it

    def write(self, inode: Inode, data: bytes, path: str) -> None: ...

    def read_from(self, inode: Inode, start: int, end: int, path: str) -> bytes: ...

    def check_fsync(self, path: str) -> None: ...  # raises if fsyncs are set to fail


class SimulatedFile:
    __slots__ = ("_incarnation", "_storage", "inode", "path")

    def __init__(self, storage: Disk, path: str, inode: Inode) -> None:
        self._storage = storage
        self._incarnation = storage.incarnation
        self.path = path
        self.inode = inode  # the file's content, which outlives this handle
        inode.handles += 1

    @property
    def size(self) -> int:
        return len(self.inode.content)

    def append(self, buffers: Sequence[Buffer]) -> int:
        self._check()
        position = len(self.inode.content)
        self._storage.write(self.inode, b"".join(buffers), self.path)
        return position

    def pread(self, length: int, position: int) -> bytes:
        self._check()
        data = self._storage.read_from(self.inode, position, position + max(0, length), self.path)
        self.inode.keep_in_memory(position, position + len(data))
        return data

    def pread_cached(self, length: int, position: int) -> bytes:
        return self.pread(self.cached_bytes(length, position), position)

    def cached_bytes(self, length: int, position: int) -> int:
        self._check()
        return self.inode.cached_bytes(length, position)

    def fileno(self) -> int:
        raise OSError(errno.EBADF, "a simulated file has no descriptor", self.path)

    def truncate(self, size: int) -> None:
        self._check()
        self._storage.operate()
        self._storage.used_bytes -= max(0, len(self.inode.content) - size)
        self.inode.cut(size)

    def fsync(self) -> None:
        self._check()
        self._storage.operate()
        self._storage.check_fsync(self.path)
        self.inode.sync()

    def close(self) -> None:
        if self._incarnation == self._storage.incarnation:
            self._storage.descriptors -= 1
            self.inode.handles -= 1
        self._incarnation = -1  # matches no incarnation, so that `_check` fails from now on

    def _check(self) -> None:
        if self._incarnation != self._storage.incarnation:
            raise OSError(errno.EBADF, "closed, or the node crashed since it was opened", self.path)


class SimulatedLock:
    def __init__(self, storage: Disk, file: SimulatedFile) -> None:
        self._storage = storage
        self._file = file

    def release(self) -> None:
        self._file.close()
        self._storage.locks.pop(self._file.path, None)
