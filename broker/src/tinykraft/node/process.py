"""Reads this process's open files, resident memory and CPU time from the operating system, for the metrics page."""

import mmap
import os
from pathlib import Path

from tinykraft.storage.real import descriptor_limit

# Linux has both paths, macOS only the first, and Windows neither.
DESCRIPTORS, MEMORY = Path("/dev/fd"), Path("/proc/self/statm")


def open_files() -> int:
    """Return the number of open descriptors, or 0 if the system does not report it."""
    try:
        return len(os.listdir(DESCRIPTORS)) - 1  # The listing itself uses a descriptor.
    except FileNotFoundError:
        return 0
    except OSError:  # No descriptor is left for the listing.
        return descriptor_limit()


def resident_bytes() -> int:
    """Return the resident set size, or 0 if the system does not report it."""
    try:
        return int(MEMORY.read_text().split()[1]) * mmap.PAGESIZE  # The second field of statm, in pages.
    except OSError:
        return 0


def cpu_seconds() -> float:
    used = os.times()
    return used.user + used.system
