"""Separates the CPU time of a JVM's just-in-time (JIT) compiler from that of its program, and waits until little is compiled.

A Kafka broker in production has long finished compiling, so a comparison with one that is still at it would favour us.
"""

import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from bench.harness.usage import cpu_seconds

# Linux cuts the names of threads to 15 characters.
COMPILER_THREADS = ("C1 CompilerThre", "C2 CompilerThre")
# A JVM is warm when its compiler takes less than this share of its CPU time, in this many rounds in a row. One round is not
# enough, because the compiler pauses until the next methods have been called often enough.
WARM_SHARE = 0.05
WARM_ROUNDS = 2


class StillCompiling(Exception):
    """The time for the warm-up has run out."""


def compiler_seconds(pids: list[int]) -> float:
    """Return the CPU time of the processes' compiler threads. It is 0 for a process that is no JVM."""
    nanoseconds = 0
    for pid in pids:
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):  # The thread has just ended.
                if (thread / "comm").read_text().startswith(COMPILER_THREADS):
                    nanoseconds += int((thread / "schedstat").read_text().split()[0])
    return nanoseconds / 1e9


def cpu_seconds_without_jit(pids: list[int]) -> float:
    return cpu_seconds(pids) - compiler_seconds(pids)


def compiler_share(action: Callable[[], object], pids: Callable[[], list[int]]) -> float:
    """Run `action`, which may start the processes, and return their compilers' share of their CPU time meanwhile."""
    compiler_before = compiler_seconds(pids())
    total_before = cpu_seconds(pids())
    action()
    return (compiler_seconds(pids()) - compiler_before) / (cpu_seconds(pids()) - total_before)


def warm_up(run_round: Callable[[], float], seconds_max: float) -> None:
    """Repeat `run_round`, which returns the compiler's share, until the JVM is warm. Raises StillCompiling otherwise."""
    deadline = time.monotonic() + seconds_max
    warm_rounds = 0
    while warm_rounds < WARM_ROUNDS:
        share = run_round()
        if share < WARM_SHARE:
            warm_rounds += 1
        elif time.monotonic() < deadline:
            warm_rounds = 0
        else:
            raise StillCompiling(f"the JIT compiler takes {share:.0%} of the time after {seconds_max:g} s; raise --jit-seconds")
