"""Prepares the machine's memory so that both sides of a benchmark start alike: empty page cache, resident free pages.

A virtual machine may return its free memory to the host (Linux's free page reporting, two seconds after it is freed). The next
write to such a page costs several times as much, so a broker that fills the page cache seems slow whenever the machine has just
been idle, for instance while client processes start. Only whole free blocks of 2 MiB are returned, and Linux hands out
smaller blocks first.
"""

import mmap
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

# One page in each stride stays in use, so that no free block is large enough to be returned to the host.
STRIDE_BYTES = 1 << 20


def drop_page_cache() -> None:
    """Write back and drop the page cache, so that neither side pays for the other's data."""
    os.sync()
    with suppress(OSError):
        Path("/proc/sys/vm/drop_caches").write_text("1")


@contextmanager
def resident_free_memory(size_bytes: int) -> Iterator[None]:
    """Touch `size_bytes` of memory and free nearly all of it, so that the host cannot reclaim it until the block ends."""
    strides = range(0, size_bytes, STRIDE_BYTES)
    with mmap.mmap(-1, len(strides) * STRIDE_BYTES, flags=mmap.MAP_PRIVATE | getattr(mmap, "MAP_POPULATE", 0)) as memory:
        for start in strides:
            memory.madvise(mmap.MADV_DONTNEED, start + mmap.PAGESIZE, STRIDE_BYTES - mmap.PAGESIZE)
        yield
