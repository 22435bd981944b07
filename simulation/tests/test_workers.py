"""Tests the process pool of `./board simulate`: every run returns a report, even if it raises, hangs or kills its worker.

The pool runs a deterministic simulation of the brokers for each `Task(kind, seed, trace file)`. A `Report` has either the run's
`Outcome` (its statistics) or a failure. The trace is the run's event log, which is written only for a failure. `prepare` is the
worker's callback that is given the `Scenario` (the run) before it starts.
"""

import contextlib
import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from process_states import is_alive
from simulation.oracle import InvariantBroken
from simulation.scenario import Outcome, Scenario
from simulation.workers import Report, Task, WorkerPool
from waiting import wait_until

from simulation import workers

from .seeds import outcome_of

TIMEOUT_SECONDS = 120.0
Prepare = Callable[[Scenario], None]


def outcome(seed: int) -> Outcome:
    return Outcome(f"digest of {seed}", acknowledged=seed)


def reports(directory: Path, seeds: list[int], count: int = 2) -> dict[int, Report]:
    """Run these seeds in a pool of `count` workers, and return the reports by seed."""
    found: dict[int, Report] = {}
    left = list(seeds)
    deadline = time.monotonic() + TIMEOUT_SECONDS
    with WorkerPool(count) as pool:
        while len(found) < len(seeds):
            assert time.monotonic() < deadline
            while left and pool.has_room:
                seed = left.pop(0)
                pool.begin(Task("process", seed, directory / f"{seed}.txt"))
            found |= {report.task.seed: report for report in pool.reports(1)}
        assert not pool.is_busy
    return found


def plant(monkeypatch: pytest.MonkeyPatch, behaviour: Callable[[int, Prepare], Outcome]) -> None:
    """Replace the simulation run with `behaviour`. Forked workers inherit the replacement."""

    def planted(seed: int, kind: str, prepare: Prepare) -> Outcome:
        return behaviour(seed, prepare)

    monkeypatch.setattr(workers, "run", planted)


def test_every_seed_gets_its_report_and_passing_runs_write_no_trace(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plant(monkeypatch, lambda seed, prepare: outcome(seed))
    found = reports(tmp_path, list(range(20)), count=3)
    assert {seed: report.outcome for seed, report in found.items()} == {seed: outcome(seed) for seed in range(20)}
    assert list(tmp_path.iterdir()) == []


@pytest.mark.full
def test_reused_worker_gives_the_same_outcome_as_a_direct_run(tmp_path: Path) -> None:
    found = reports(tmp_path, [1, 0], count=1)
    assert found[0].outcome == outcome_of("process", 0)
    assert found[0].simulated_ms == found[0].outcome.simulated_ms > 18_000


def test_violation_is_reported_in_one_line_and_its_whole_trace_is_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def behaviour(seed: int, prepare: Prepare) -> Outcome:
        scenario = Scenario(seed)
        prepare(scenario)
        scenario.simulation.run_until(2500)
        raise InvariantBroken("it does not fit\nand more")

    plant(monkeypatch, behaviour)
    report = reports(tmp_path, [5])[5]
    assert (report.outcome, report.failure, report.simulated_ms) == (None, "it does not fit", 2500)
    assert report.trace == tmp_path / "5.txt"
    lines = report.trace.read_text().splitlines()
    assert lines[:2] == ["kind process, seed 5", "replay it: ./board simulate --kind process --seed 5"]
    assert lines[3] == "    0.000 broker-1: starts, life 1"
    assert len(lines) > 100
    assert lines[-1] == "it does not fit"


def test_unexpected_exception_is_a_failure_with_its_traceback_in_the_trace(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def behaviour(seed: int, prepare: Prepare) -> Outcome:
        if seed == 1:
            raise KeyError("partition")
        return outcome(seed)

    plant(monkeypatch, behaviour)
    found = reports(tmp_path, [0, 1, 2], count=1)
    assert found[1].failure == "KeyError: 'partition'"
    assert "in behaviour" in (tmp_path / "1.txt").read_text()
    assert [found[seed].failure for seed in (0, 2)] == ["", ""]


def test_a_worker_that_dies_is_a_failed_run_and_is_replaced(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def behaviour(seed: int, prepare: Prepare) -> Outcome:
        if seed == 1:
            os._exit(7)
        return outcome(seed)

    plant(monkeypatch, behaviour)
    found = reports(tmp_path, [0, 1, 2, 3], count=1)
    assert found[1].failure == "the process ended with status 7 in the midst of the run"
    assert [found[seed].failure for seed in (0, 2, 3)] == ["", "", ""]


def test_endless_run_times_out_even_if_it_catches_exceptions(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def behaviour(seed: int, prepare: Prepare) -> Outcome:
        while True:
            with contextlib.suppress(Exception):  # as a handler of the broker may
                sum(range(100))

    monkeypatch.setattr(workers, "RUN_SECONDS_MAX", 0.3)
    plant(monkeypatch, behaviour)
    assert reports(tmp_path, [0])[0].failure == "the run has not ended within 0.3 s of processor time"


def test_failure_is_reported_even_if_its_trace_cannot_be_written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def behaviour(seed: int, prepare: Prepare) -> Outcome:
        raise InvariantBroken("it does not fit")

    (tmp_path / "file").write_text("")
    plant(monkeypatch, behaviour)
    report = reports(tmp_path / "file", [0])[0]
    assert (report.failure, report.trace) == ("it does not fit", None)


@pytest.mark.full
def test_workers_exit_when_their_parent_process_is_killed() -> None:
    code = (
        "import time; from simulation.workers import WorkerPool; pool = WorkerPool(2);"
        "print(*(worker.process.pid for worker in pool._free), flush=True); time.sleep(1000)"
    )
    environment = os.environ | {"PYTHONPATH": str(Path(workers.__file__).parents[1])}
    with subprocess.Popen([sys.executable, "-c", code], stdout=subprocess.PIPE, text=True, env=environment) as process:
        assert process.stdout is not None
        pids = [int(pid) for pid in process.stdout.readline().split()]
        assert len(pids) == 2
        process.kill()
    wait_until(lambda: not any(is_alive(pid) for pid in pids), "the workers to end")


def test_leaving_the_pool_kills_workers_with_unfinished_runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def behaviour(seed: int, prepare: Prepare) -> Outcome:
        time.sleep(1000)
        raise AssertionError

    plant(monkeypatch, behaviour)
    pool: Any = WorkerPool(2)
    with pool:
        pool.begin(Task("process", 0, tmp_path / "0.txt"))
        assert pool.reports(0) == []
        processes = [worker.process for worker in (*pool._free, *pool._busy.values())]
        assert len(processes) == 2
    assert not any(process.is_alive() for process in processes)
