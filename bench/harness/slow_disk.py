"""Imitates a slower disk for the servers of a benchmark, and lists their fsyncs, with the preloaded library `slow_disk.c`.

Calls that run at the same time wait at the same time, as on a disk that serves any number of them at once.
"""

import mmap
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

from bench.harness.requirements import NotRun

SOURCE = Path(__file__).with_suffix(".c")
LIBRARY = "slow_disk.so"
# The control file is an array of these two 64-bit integers.
DELAY_NS, LISTS_CALLS = 0, 1
CONTROL_BYTES = 16


class Call(NamedTuple):
    """One fsync, fdatasync, syncfs or msync. The path of an msync is "memory"."""

    pid: int
    path: str


class SlowDisk:
    """Controls the processes that have the library. Outside the blocks of its methods, their calls are not changed."""

    def __init__(self, control_file: Path, calls_file: Path) -> None:
        with control_file.open("r+b") as opened:
            self._control = memoryview(mmap.mmap(opened.fileno(), 0)).cast("q")
        self._calls_file = calls_file

    def verify_preloaded(self, pids: Iterable[int]) -> None:
        """Raise RuntimeError unless these processes have the library. Without it they would seem never to fsync."""
        if missing := [pid for pid in pids if LIBRARY not in Path(f"/proc/{pid}/maps").read_text("utf-8")]:
            raise RuntimeError(f"the processes {missing} have not loaded {LIBRARY}")

    @contextmanager
    def delayed(self, milliseconds: float) -> Iterator[None]:
        self._control[DELAY_NS] = int(milliseconds * 1e6)
        try:
            yield
        finally:
            self._control[DELAY_NS] = 0

    @contextmanager
    def listed_calls(self) -> Iterator[list[Call]]:
        """Yield a list that has the calls of the block once it has ended."""
        calls: list[Call] = []
        self._calls_file.write_bytes(b"")
        self._control[LISTS_CALLS] = 1
        try:
            yield calls
        finally:
            self._control[LISTS_CALLS] = 0
        for line in self._calls_file.read_text("utf-8").splitlines():
            pid, _, path = line.partition(" ")
            calls.append(Call(int(pid), path))


@contextmanager
def slow_disk() -> Iterator[SlowDisk]:
    """Give the library to all processes that are started within the block. Raises NotRun without a C compiler."""
    if shutil.which("cc") is None:
        raise NotRun("a C compiler (cc) is not installed")
    with tempfile.TemporaryDirectory(prefix="board-bench-disk-") as directory:
        library, control_file, calls_file = (Path(directory, name) for name in (LIBRARY, "control", "calls"))
        control_file.write_bytes(bytes(CONTROL_BYTES))
        names = (f'-DLIBRARY_FILE="{library}"', f'-DCONTROL_FILE="{control_file}"', f'-DCALLS_FILE="{calls_file}"')
        subprocess.run(["cc", "-O2", "-shared", "-fPIC", *names, "-o", library, SOURCE], check=True)
        with patch.dict(os.environ, LD_PRELOAD=str(library)):
            yield SlowDisk(control_file, calls_file)
