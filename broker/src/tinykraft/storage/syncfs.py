"""Makes many small appends durable with one call of Linux's syncfs(2), where that is as safe as an fsync of each file.

syncfs writes everything that is dirty on a file system, also the data of other programs. So it begins only while the whole
machine has little to write, and is abandoned if a program that starts writing meanwhile holds it up. Only local file systems on
recent kernels report its errors (docs/adr/0004).
"""

import ctypes
import os
import re
import sys
import threading
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from queue import Empty, SimpleQueue

# Earlier kernels ignore the error of the file system's own part of the call, such as a commit of its journal.
KERNEL_MIN = (5, 17)
FILE_SYSTEMS = frozenset({"ext4", "xfs"})
# The most data, dirty or being written, that one call may have to wait for.
UNWRITTEN_BYTES_MAX = 8 << 20
TIMEOUT_S = 0.025
# Limits the calls in progress, including abandoned ones.
_calls = threading.BoundedSemaphore(8)
# /proc/meminfo has the same figures, but in some containers it shows only their own.
VMSTAT, MOUNTS = Path("/proc/vmstat"), Path("/proc/self/mountinfo")
UNWRITTEN_PAGES = re.compile(rb"\nnr_(?:dirty|writeback) (\d+)")
SYNC_FILE_RANGE_WAIT_AFTER = 4

if sys.platform == "linux":
    _libc = ctypes.CDLL(None, use_errno=True)
    _libc.sync_file_range.argtypes = [ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint]


class Abandoned(OSError):
    """syncfs took too long, or reported an error that may be another program's. Each file needs an fsync of its own."""


def is_safe(descriptors: Sequence[int]) -> bool:
    """Return whether `sync` covers all these files, reports their errors, and would not wait long for other programs' data."""
    if sys.platform != "linux" or not descriptors:
        return False
    try:
        device = os.fstat(descriptors[0]).st_dev
        if not _reports_errors(device) or _unwritten_bytes() > UNWRITTEN_BYTES_MAX:
            return False
        return all(os.fstat(descriptor).st_dev == device for descriptor in descriptors)
    except OSError:  # Such as a sandbox without /proc, or no free descriptor.
        return False


@cache
def _reports_errors(device: int) -> bool:
    kernel = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
    # A line of proc_pid_mountinfo(5) has the device as its third field, and the type of the file system after a hyphen.
    mount = re.search(rf"^\d+ \d+ {os.major(device)}:{os.minor(device)} .* - (\S+)", MOUNTS.read_text("latin-1"), re.MULTILINE)
    return kernel >= KERNEL_MIN and mount is not None and mount[1] in FILE_SYSTEMS


def _unwritten_bytes() -> int:
    pages = sum(map(int, UNWRITTEN_PAGES.findall(VMSTAT.read_bytes())))
    return pages * os.sysconf("SC_PAGE_SIZE")


def sync(descriptors: Sequence[int]) -> None:
    """Make these files and directories durable. Raises Abandoned, or another OSError if any of them may have lost data."""
    if not _syncfs_in_time(descriptors[0]):
        raise Abandoned
    # syncfs leaves out an error that another caller saw before its descriptor was opened, so each file is asked for its own.
    for descriptor in descriptors:
        if _libc.sync_file_range(descriptor, 0, 0, SYNC_FILE_RANGE_WAIT_AFTER) != 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    # syncfs does nothing, and succeeds, once an error has made the file system read-only. And ext4 without a journal writes its
    # last metadata after it has flushed the drive's cache. One fsync covers both.
    os.fsync(descriptors[0])


def _syncfs_in_time(descriptor: int) -> bool:
    """Return whether syncfs succeeds in time. It cannot be interrupted, so it gets a thread and a descriptor of its own."""
    results: SimpleQueue[int] = SimpleQueue()

    def call() -> None:
        result = _libc.syncfs(duplicate)
        os.close(duplicate)
        _calls.release()
        results.put(result)

    try:
        duplicate = os.dup(descriptor)
    except OSError:
        return False
    if not _calls.acquire(blocking=False):
        os.close(duplicate)
        return False
    threading.Thread(target=call, name="syncfs", daemon=True).start()
    try:
        return results.get(timeout=TIMEOUT_S) == 0
    except Empty:
        return False
