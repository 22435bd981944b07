"""Finds out which bytes of a file are in the page cache, so that the event loop never blocks on a disk read.

A read with RWF_NOWAIT returns only cached bytes. Where that is not supported (overlayfs and tmpfs, systems other than Linux), and
for bytes that the kernel itself will send, mincore(2) reports the cached pages. A page may still be evicted right afterwards.
Windows has neither, so there every byte counts as cached.
"""

import contextlib
import ctypes
import errno
import mmap
import os
import sys

NOWAIT = getattr(os, "RWF_NOWAIT", 0)
# One call covers at most this much.
PROBE_BYTES_MAX = 1 << 20

if sys.platform != "win32":
    _libc = ctypes.CDLL(None)
    _mmap, _mincore, _munmap = _libc.mmap, _libc.mincore, _libc.munmap
    _mmap.restype = ctypes.c_void_p
    _mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_int64]
    _mincore.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_char_p]
    _munmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t]
_MAP_FAILED = ctypes.c_void_p(-1).value
# mincore(2) sets the lowest bit of the byte of each page that is in memory, and leaves the others undefined.
_LOWEST_BIT = bytes(number & 1 for number in range(256))


def cached_bytes(descriptor: int, length: int, position: int) -> int:
    """Return how many bytes from `position` on are cached, at most `length`; all of them if the kernel cannot tell."""
    length = min(length, PROBE_BYTES_MAX)
    if sys.platform == "win32":
        return length
    start = position - position % mmap.PAGESIZE
    size = position + length - start
    address = _mmap(None, size, mmap.PROT_READ, mmap.MAP_SHARED, descriptor, start)
    if address == _MAP_FAILED:
        return length
    pages = ctypes.create_string_buffer(-(-size // mmap.PAGESIZE))  # one byte for each page, rounded up
    failed = _mincore(address, size, pages)
    _munmap(address, size)
    missing = -1 if failed else pages.raw.translate(_LOWEST_BIT).find(0)  # the index of the first uncached page, or -1
    return length if missing < 0 else max(0, start + missing * mmap.PAGESIZE - position)


def evict(descriptor: int) -> None:
    """Drop a file's clean pages from the cache, as far as the system allows, so that the next read comes from the disk."""
    if sys.platform == "linux":
        with contextlib.suppress(OSError):
            os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)


def read_without_waiting(descriptor: int, length: int, position: int) -> bytes | None:
    """Read up to the first uncached byte. Return None if such reads are unsupported, and raise OSError if it fails."""
    if sys.platform == "win32" or not NOWAIT:
        return None
    buffer = bytearray(length)
    try:
        count = os.preadv(descriptor, [buffer], position, NOWAIT)
    except BlockingIOError:
        return b""
    except OSError as error:
        if error.errno in (errno.EOPNOTSUPP, errno.EINVAL, errno.ENOSYS):
            return None
        raise
    return bytes(buffer if count == length else memoryview(buffer)[:count])
