"""Runs programs under a memory limit without swap, in a Linux control group (v1 or v2) below the benchmark's own."""

import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from waiting import wait_until

from bench.harness.requirements import NotRun

MOUNT = Path("/sys/fs/cgroup")
SAMPLE_SECONDS = 0.02
ADVICE = "try `systemd-run --user --scope -p Delegate=yes ./board bench …`"


@dataclass
class MemoryGroup:
    """A control group. The kernel keeps no peak of its anonymous memory, so `peaks_mb` is sampled, for each step of the work."""

    path: Path
    is_v1: bool
    peaks_mb: list[float] = field(default_factory=lambda: [0.0])

    def command(self, command: list[str]) -> list[str]:
        """Return a command line that runs `command` and all its descendants in the group."""
        return ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(self.path / "cgroup.procs"), *command]

    def pids(self) -> list[int]:
        return [int(word) for word in (self.path / "cgroup.procs").read_text().split()]

    def kills(self) -> int:
        """Return how many processes the kernel has killed for lack of memory."""
        return self._counters("memory.oom_control" if self.is_v1 else "memory.events")["oom_kill"]

    def anonymous_mb(self) -> float:
        """Return the memory that the kernel cannot reclaim without swap, including shared mappings."""
        counters = self._counters("memory.stat")
        return (counters["rss" if self.is_v1 else "anon"] + counters["shmem"]) / 1e6

    def end_step(self) -> float:
        """Begin a new step, and return the peak of the one that has ended."""
        self.peaks_mb.append(0.0)
        return self.peaks_mb[-2]

    def limit(self, megabytes: int) -> None:
        memory, swap = ("memory.limit_in_bytes", "memory.swappiness") if self.is_v1 else ("memory.max", "memory.swap.max")
        (self.path / memory).write_text(str(megabytes << 20))  # As in the size of a server, or in `docker run --memory`.
        if (self.path / swap).exists():  # A kernel without swap may lack the file.
            (self.path / swap).write_text("0")

    def _counters(self, file_name: str) -> dict[str, int]:
        return {name: int(value) for name, value in map(str.split, (self.path / file_name).read_text().splitlines())}


@contextmanager
def memory_group(megabytes: int) -> Iterator[MemoryGroup]:
    """Create a group with this limit, and remove it once its processes have ended. Raises NotRun if that is not allowed."""
    try:
        parent, is_v1 = _own_group()
        group = MemoryGroup(parent / f"board-bench-{os.getpid()}", is_v1)
        group.path.mkdir()
    except OSError as error:
        raise NotRun(f"no memory cgroup can be created ({error.strerror}); {ADVICE}") from error
    done = threading.Event()

    def sample() -> None:
        while not done.wait(SAMPLE_SECONDS):
            group.peaks_mb[-1] = max(group.peaks_mb[-1], group.anonymous_mb())

    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        group.limit(megabytes)
        yield group
    finally:
        done.set()
        sampler.join()
        wait_until(lambda: not group.pids(), f"the end of the processes in {group.path}")
        group.path.rmdir()


def _own_group() -> tuple[Path, bool]:
    """Return this process's group, ready for children with a memory limit, and whether it is of version 1."""
    paths = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    if "memory" in paths:
        return MOUNT / "memory" / paths["memory"].lstrip("/"), True
    own = MOUNT / paths[""].lstrip("/")
    # In version 2, a group whose children have limits may hold no processes itself, so this process moves to a leaf.
    leaf = own / "load"
    leaf.mkdir(exist_ok=True)
    (leaf / "cgroup.procs").write_text(str(os.getpid()))
    try:
        (own / "cgroup.subtree_control").write_text("+memory")
    except OSError:
        with suppress(OSError):
            (own / "cgroup.procs").write_text(str(os.getpid()))
            leaf.rmdir()
        raise
    return own, False
