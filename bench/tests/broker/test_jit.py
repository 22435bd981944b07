"""Tests when a JVM counts as warm, and that the time of its compiler's threads is found."""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from bench.harness import jit


def test_warm_up_ends_after_two_quiet_rounds_in_a_row() -> None:
    shares = iter([0.4, 0.01, 0.05, 0.04, 0.02, 0.9])
    jit.warm_up(lambda: next(shares), seconds_max=3600)
    assert list(shares) == [0.9]


def test_warm_up_that_runs_out_of_time_names_the_share_and_the_option() -> None:
    with pytest.raises(jit.StillCompiling, match=r"takes 30% .* raise --jit-seconds"):
        jit.warm_up(lambda: 0.3, seconds_max=0)


@pytest.mark.skipif(not Path("/proc/self/schedstat").exists(), reason="reads Linux's statistics of threads")
@pytest.mark.parametrize(("name", "counts"), [("C2 CompilerThread0", True), ("GC Thread#0", False)])
def test_only_threads_of_the_compiler_count(name: str, counts: bool) -> None:
    def work() -> float:
        Path("/proc/thread-self/comm").write_text(name)
        time.sleep(0.001)  # The kernel updates a thread's time when it stops running.
        seconds = jit.compiler_seconds([os.getpid()])
        Path("/proc/thread-self/comm").write_text("ended")
        return seconds

    with ThreadPoolExecutor(1) as pool:
        assert (pool.submit(work).result() > 0) == counts
