"""Decides whether a board runs in low-memory mode, in which each service is one process instead of two or three.

Separate processes are the default, because a learner can then stop a relay or a consumer and watch its service go on. They leave
too little of 1 GB for the system and a backup, so such a server gets the mode without asking (ADR 0060).
"""

import contextlib
import os
import re
from collections.abc import Iterator
from pathlib import Path

from board_cli.deployment import switches

VARIABLE = "BOARD_LOW_MEMORY"
NOTICE = "low-memory mode: each service's server, worker and jobs are one process"
# Separate processes fit from this size on, with room for the operating system, a backup and a large picture.
SEPARATE_BYTES_MIN = 1280 << 20


def is_low(option: bool | None = None) -> bool:
    """Return the option, else BOARD_LOW_MEMORY, else whether the machine is small. Raises CliError on a bad value."""
    requested = switches.requested(VARIABLE, option)
    return limit_bytes() < SEPARATE_BYTES_MIN if requested is None else requested


def limit_bytes(root: Path = Path("/")) -> int:
    """Return the machine's memory, or the limit of a container or systemd unit if that is lower. `root` has proc/ and sys/."""
    limits = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
    with contextlib.suppress(OSError):  # In an LXC container, only this file shows the limit.
        limits += [int(kib) << 10 for kib in re.findall(r"MemTotal:\s*(\d+) kB", (root / "proc/meminfo").read_text())]
    for file in _limit_files(root):
        with contextlib.suppress(OSError, ValueError):  # Without a limit, the file is missing or holds "max".
            limits.append(int(file.read_text()))
    return min(limits)


def _limit_files(root: Path) -> Iterator[Path]:
    """Yield the files that may limit this process's cgroup or one above it, for both versions of Linux's cgroups."""
    try:
        lines = (root / "proc/self/cgroup").read_text().splitlines()
    except OSError:
        return
    for line in lines:
        _, controllers, path = line.split(":", 2)  # Version 2 has one line, without controllers.
        group = Path(path.lstrip("/"))
        for directory in (group, *group.parents):
            if not controllers:
                yield root / "sys/fs/cgroup" / directory / "memory.max"
                yield root / "sys/fs/cgroup" / directory / "memory.high"  # Above systemd's MemoryHigh=, Linux throttles.
            elif "memory" in controllers.split(","):
                yield root / "sys/fs/cgroup/memory" / directory / "memory.limit_in_bytes"
