"""The lock of a data directory: a file with the holder's process id, locked with flock (so only on local disks).

The flock, not the file's existence, shows that a board runs, so a killed holder blocks nothing. The file is written and locked
under a temporary name and then hard-linked into place, so readers always find the right process id. `release` removes it.
"""

import contextlib
import fcntl
import os
import time
from pathlib import Path
from typing import IO

ATTEMPTS = 10
RETRY_SECONDS = 0.05
PID_WIDTH = 12  # Process ids are padded to this width, so that a shorter one overwrites a longer one in a single write.


class Held(Exception):
    """Another process holds the lock; `pid` is its id."""

    def __init__(self, pid: int) -> None:
        super().__init__(f"held by process {pid}")
        self.pid = pid


class Lock:
    def __init__(self, path: Path, handle: IO[str]) -> None:
        self._path = path
        self._handle = handle

    @property
    def descriptor(self) -> int:
        """The file descriptor. A child that inherits it holds the lock as well."""
        return self._handle.fileno()

    def hand_over(self, pid: int) -> None:
        """Make the child that has inherited the descriptor the only holder."""
        self._handle.seek(0)
        self._handle.write(f"{pid:<{PID_WIDTH}}")
        self._handle.close()

    def release(self) -> None:
        self._path.unlink(missing_ok=True)
        self._handle.close()


def take(path: Path) -> Lock:
    """Lock `path` for this process. Raises Held if another process has the lock, and OSError if the file cannot be written."""
    path.parent.mkdir(parents=True, exist_ok=True)
    # The name is random, because processes in different containers can have the same id.
    own_path = path.with_name(f"{path.name}.{os.urandom(8).hex()}")
    with contextlib.ExitStack() as undo:
        handle = undo.enter_context(own_path.open("w"))
        undo.callback(own_path.unlink, missing_ok=True)
        handle.write(f"{os.getpid():<{PID_WIDTH}}")
        handle.flush()
        fcntl.flock(handle, fcntl.LOCK_EX)
        for _ in range(ATTEMPTS):  # An exiting holder, or a caller of `holder`, keeps the file locked only briefly.
            try:
                os.link(own_path, path)
            except FileExistsError:
                if not _remove_if_free(path):
                    time.sleep(RETRY_SECONDS)
            else:
                own_path.unlink()
                undo.pop_all()
                return Lock(path, handle)
        raise Held(holder(path) or 0)


def inherited(path: Path, descriptor: int) -> Lock:
    """Return the lock that the parent of this process has handed over."""
    return Lock(path, os.fdopen(descriptor, "r+"))


def holder(path: Path) -> int | None:
    """Return the process id of the holder, or None if the lock is free."""
    try:
        with path.open() as handle:
            try:
                fcntl.flock(handle, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                return int(handle.read() or 0)
    except FileNotFoundError:
        pass
    return None


def _remove_if_free(path: Path) -> bool:
    """Remove the file of a killed holder; returns whether the name is free now."""
    try:
        with path.open("r+") as handle:  # NFS locks exclusively only what may be written
            try:
                fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return False
            if _is_same(path, handle):  # Between opening and locking, another process may have put its own file here.
                path.unlink()
            return True
    except FileNotFoundError:
        return True


def _is_same(path: Path, handle: IO[str]) -> bool:
    try:
        return os.path.samestat(path.stat(), os.fstat(handle.fileno()))
    except FileNotFoundError:
        return False
