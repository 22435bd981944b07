"""Executes simulation runs in a pool of worker processes, one run at a time in each, and returns a `Report` for each run.

Workers are forked, so they keep the code that was loaded at the start even if it is edited meanwhile. A worker that dies or
exceeds its CPU time counts as a failed run. `simulate.py` chooses the seeds and stores the results.
"""

import gc
import importlib
import logging
import multiprocessing
import os
import pkgutil
import signal
import traceback
from collections.abc import Iterable
from dataclasses import dataclass
from multiprocessing.connection import Connection, wait
from multiprocessing.context import ForkProcess
from pathlib import Path
from types import FrameType

import tinykraft

from simulation.oracle import InvariantBroken
from simulation.scenario import Outcome, Scenario
from simulation.scripted import run  # runs one seed of a "kind", which is a named configuration of cluster, clients and faults
from simulation.trace import replay_command

RUN_SECONDS_MAX = 600  # the limit of CPU time for one run, which is a few hundred times the usual
GARBAGE_THRESHOLD = 200_000  # allocations between two garbage collections
# Modules of the broker that a simulated one never loads.
NOT_SIMULATED = ("tinykraft.cli", "tinykraft.testing", "tinykraft.sasl.oauthbearer")
PARENT_POLL_SECONDS = 1.0  # how often an idle worker checks that its parent process is alive
CONTEXT = multiprocessing.get_context("fork")


class TookTooLong(BaseException):
    """A run has exceeded its time. Not an Exception, so that no code under test catches it."""


@dataclass(frozen=True)
class Task:
    """One run. Its event log is written to `trace` if it fails, or in any case with `always_traced`."""

    kind: str
    seed: int
    trace: Path
    always_traced: bool = False


@dataclass(frozen=True)
class Report:
    """The result of a run: an outcome, or the broken invariant in one line. `trace` is None when none was written."""

    task: Task
    simulated_ms: int
    outcome: Outcome | None
    failure: str = ""
    trace: Path | None = None


def load_everything() -> None:
    """Load the modules that the broker loads on first use, so that every worker has the same code."""
    for module in pkgutil.walk_packages(tinykraft.__path__, "tinykraft."):
        if not module.name.startswith(NOT_SIMULATED):
            importlib.import_module(module.name)


def do(task: Task) -> Report:
    """Run one seed."""
    scenarios: list[Scenario] = []

    def prepare(scenario: Scenario) -> None:
        scenario.simulation.trace.keep_all()
        scenarios.append(scenario)

    outcome, failure, details = None, "", ""
    signal.setitimer(signal.ITIMER_PROF, RUN_SECONDS_MAX)  # SIGPROF then raises TookTooLong
    try:
        outcome = run(task.seed, task.kind, prepare)
    except InvariantBroken as error:
        failure = str(error).partition("\n")[0]
    except TookTooLong:
        failure, details = f"the run has not ended within {RUN_SECONDS_MAX} s of processor time", traceback.format_exc()
    except Exception as error:  # noqa: BLE001 - whatever the code under test lets through is a failure of the run
        failure, details = f"{type(error).__name__}: {error}".partition("\n")[0], traceback.format_exc()
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
    simulated_ms = scenarios[0].simulation.clock.now_ms if scenarios else 0
    if not failure and not task.always_traced:
        return Report(task, simulated_ms, outcome)
    lines = scenarios[0].simulation.trace.lines if scenarios else ()
    return Report(task, simulated_ms, outcome, failure, write_trace(task, lines, failure, details))


def write_trace(task: Task, lines: Iterable[str], failure: str, details: str) -> Path | None:
    """Write a readable line for each event, then the failure; None when the disk is full."""
    command = replay_command(task.kind, task.seed)
    text = [f"kind {task.kind}, seed {task.seed}", f"replay it: {command}", "", *lines, "", details, failure or "no violation"]
    try:
        task.trace.parent.mkdir(parents=True, exist_ok=True)
        task.trace.write_text("\n".join(text) + "\n")
    except OSError:
        return None
    return task.trace


def _work(connection: Connection, parent_pid: int) -> None:
    """Receive tasks and send reports until the connection is closed, or the parent process has ended.

    The parent's death does not close the connection, because workers that were forked later have inherited the parent's end.
    """
    # Ctrl-C and signals to the group reach every process. The parent handles them, and kills the workers.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    signal.signal(signal.SIGPROF, _out_of_time)
    logging.getLogger("tinykraft").setLevel(logging.CRITICAL)
    # A run creates many objects and few cycles. With Python's default threshold, garbage collection takes an eighth of the time.
    gc.freeze()
    gc.set_threshold(GARBAGE_THRESHOLD)
    while True:
        try:
            while not connection.poll(PARENT_POLL_SECONDS):
                if os.getppid() != parent_pid:
                    return
            connection.send(do(connection.recv()))
        except (EOFError, BrokenPipeError):
            return


def _out_of_time(number: int, frame: FrameType | None) -> None:
    raise TookTooLong


class WorkerPool:
    """A pool of worker processes. As a context manager it kills them on exit, even during a run."""

    def __init__(self, count: int) -> None:
        self._free = [_Worker() for _ in range(count)]
        self._busy: dict[Connection, _Worker] = {}

    def __enter__(self) -> "WorkerPool":
        return self

    def __exit__(self, *_: object) -> None:
        workers = [*self._free, *self._busy.values()]
        for worker in workers:
            worker.process.kill()
        for worker in workers:
            worker.process.join()
            worker.connection.close()

    @property
    def has_room(self) -> bool:
        return bool(self._free)

    @property
    def is_busy(self) -> bool:
        return bool(self._busy)

    def begin(self, task: Task) -> None:
        """Give a task to a free worker."""
        worker = self._free.pop()
        worker.task = task
        worker.connection.send(task)
        self._busy[worker.connection] = worker

    def reports(self, timeout_seconds: float) -> list[Report]:
        """Return the reports that are ready, waiting for the first one. The list is empty after the timeout."""
        return [
            self._receive_report(self._busy[ready])
            for ready in wait(list(self._busy), timeout_seconds)
            if isinstance(ready, Connection)
        ]

    def _receive_report(self, worker: "_Worker") -> Report:
        del self._busy[worker.connection]
        task = worker.task
        assert task is not None, "only a worker with a task is waited for"
        try:
            report = worker.connection.recv()
            assert isinstance(report, Report)
            self._free.append(worker)
        except (EOFError, ConnectionResetError):
            worker.connection.close()
            worker.process.join()
            failure = f"the process ended with status {worker.process.exitcode} in the midst of the run"
            report = Report(task, 0, None, failure, write_trace(task, (), failure, ""))
            self._free.append(_Worker())
        return report


class _Worker:
    """One process, and our end of the connection to it."""

    def __init__(self) -> None:
        self.task: Task | None = None
        self.connection, child_end = CONTEXT.Pipe()
        self.process: ForkProcess = CONTEXT.Process(target=_work, args=(child_end, os.getpid()), daemon=True)
        self.process.start()
        child_end.close()


def cores() -> int:
    """How many processes can run at the same time on this machine."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
