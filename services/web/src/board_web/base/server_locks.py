"""Locks that hold across the processes of one server of web. Another replica has its own.

Each lock is a byte of one unnamed file (a POSIX record lock), so the kernel releases it when its process dies. The processes
share the file because the settings import this module before the server forks.
"""

import hashlib
import math
import os
import sys
import tempfile
import threading
import time

POLL_SECONDS = 0.005  # A record lock has no timeout, so one thread of a waiting process polls.

if sys.platform == "linux":
    import fcntl

    with tempfile.TemporaryFile() as _file:
        _descriptor = os.dup(_file.fileno())

    def _try_lock(offset: int) -> bool:
        try:
            fcntl.lockf(_descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, offset)
        except (BlockingIOError, PermissionError):
            return False
        return True

    def _unlock(offset: int) -> None:
        fcntl.lockf(_descriptor, fcntl.LOCK_UN, 1, offset)

else:  # A server has one process there.

    def _try_lock(offset: int) -> bool:
        return True

    def _unlock(offset: int) -> None:
        pass


def _offset_of(name: str) -> int:
    return int.from_bytes(hashlib.blake2b(name.encode(), digest_size=7).digest())


def _lock_before(offset: int, deadline: float) -> bool:
    while not _try_lock(offset):
        if time.monotonic() >= deadline:
            return False
        time.sleep(POLL_SECONDS)
    return True


class ServerLock:
    """Like `threading.Lock`, for the threads of all processes. Each lock needs a name of its own."""

    def __init__(self, name: str) -> None:
        self._threads = threading.Lock()  # A record lock does not exclude the threads of its own process.
        self._offset, self._turn_offset = _offset_of(name), _offset_of(f"turn for {name}")

    def acquire(self, timeout: float = math.inf) -> bool:
        """Return whether the lock was acquired within `timeout` seconds."""
        deadline = time.monotonic() + timeout
        if not self._threads.acquire(timeout=min(timeout, threading.TIMEOUT_MAX)):
            return False
        # The process that waits holds the turn. Without it, the threads of a busy process would keep the lock among themselves.
        is_acquired = _lock_before(self._turn_offset, deadline) and _lock_before(self._offset, deadline)
        _unlock(self._turn_offset)
        if not is_acquired:
            self._threads.release()
        return is_acquired

    def release(self) -> None:
        _unlock(self._offset)
        self._threads.release()

    def locked(self) -> bool:
        """Return whether a thread of this process has the lock or is next in line."""
        return self._threads.locked()

    def __enter__(self) -> None:
        self.acquire()

    def __exit__(self, *exception: object) -> None:
        self.release()


class ServerSlots:
    """Counts what each client holds in all processes together. Only one thread of a process may use it."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._held: set[int] = set()

    def take(self, client: str, limit: int) -> int | None:
        """Return a slot for `release`, or None if the client already has `limit` of them."""
        first = _offset_of(f"{self._name} {client}")
        for slot in range(first, first + limit):
            if slot not in self._held and _try_lock(slot):
                self._held.add(slot)
                return slot
        return None

    def release(self, slot: int) -> None:
        self._held.remove(slot)
        _unlock(slot)
