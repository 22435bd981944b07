"""Reads the CPU time and memory of running processes from the Linux kernel."""

import os
import time
from collections.abc import Iterable
from pathlib import Path


def cpu_seconds(pids: list[int]) -> float:
    """Return the total user and system CPU time of the processes, including threads that have ended."""
    # The clock id of clock_getcpuclockid(3). /proc has the same time only in hundredths of a second.
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def resident_mb(pids: list[int]) -> float:
    """Return the total resident memory of the processes, in MB."""
    pages = sum(int(Path(f"/proc/{pid}/statm").read_text().split()[1]) for pid in pids)
    return pages * os.sysconf("SC_PAGE_SIZE") / 1e6


def proportional_mb(pid: int) -> float:
    """Return the proportional set size in MB, which divides shared memory among the processes that use it."""
    lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("Pss:")) * 1024 / 1e6


def process_tree(pid: int) -> list[int]:
    """Return the ids of a process and of all its descendants."""
    children = [int(word) for path in Path(f"/proc/{pid}/task").glob("*/children") for word in path.read_text().split()]
    return [pid, *(descendant for child in children for descendant in process_tree(child))]


def process_trees(pids: Iterable[int]) -> list[int]:
    """Return the ids with those of all descendants, because a service's server may have several processes."""
    return [member for pid in pids for member in process_tree(pid)]
