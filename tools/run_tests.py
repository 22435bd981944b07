"""`./board test`: runs every suite as a pytest process of its own and adds up what they say.

The services are separate Django programs, so one pytest process cannot hold them all. Two suites run at a time, and what each
says is shown when it has ended; one alone is shown live. They share no port (`tinykraft.testing.ports`), directory or database,
and their time-outs are for a machine that is busy with something else as well.

Owns: the list of suites and their kinds, the count and the wall time per suite and kind, and which parts did not run. A suite
without a directory, or without a single test when nothing is deselected, is a failure. With BOARD_REQUIRE_ALL=1 (set by .ci/run)
whatever did not run is a failure as well. The last line is pytest's own form: `N passed in S s`.
"""

import contextlib
import itertools
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO
from xml.etree import ElementTree

from demo.services import ROOT, SERVICES

SUITE_TIMEOUT_SECONDS = 75 * 60
END_SECONDS = 30
POLL_SECONDS = 0.1
# Most suites wait more than they compute.
SUITES_AT_ONCE = 2
# Of a suite that gives way: beside one that takes all it can, it has a quarter of the machine.
NICENESS = 5
# pytest's exit status when no test was found or selected.
NOTHING_COLLECTED = 5
# What a shell may have for other programs, and would change what the tests do, by the beginning of its name.
FOREIGN = ("ALLOWED_HOSTS", "CLUSTER_ID", "DJANGO_", "KAFKA_", "LOG_LEVEL", "PYTEST_")
OURS = "KAFKA_PEER_LIBS"
LOOPBACK = "localhost,127.0.0.1,::1"


@dataclass(frozen=True)
class Suite:
    """One pytest process."""

    name: str
    kind: str
    path: str
    # It only computes, on all cores and without a clock: beside it, the others run as if they were alone.
    gives_way: bool = False


# In the order in which they begin.
SUITES = (
    Suite("simulation", "simulation", "simulation/tests", gives_way=True),
    Suite("tidy", "unit", "tests/tidy"),
    Suite("broker", "unit", "broker/tests"),
    Suite("wire", "unit", "libs/wire/tests"),
    Suite("cluster", "unit", "libs/cluster/tests"),
    Suite("lessons", "unit", "libs/lessons/tests"),
    Suite("events", "unit", "libs/events"),
    Suite("demo", "unit", "demo/tests"),
    Suite("playground", "unit", "playground/tests"),
    Suite("bench", "unit", "bench/tests"),
    Suite("servicekit", "services", "libs/servicekit"),
    *(Suite(service.name, "services", f"services/{service.name}") for service in SERVICES.values()),
    Suite("fuzz", "fuzz", "tests/fuzz"),
    Suite("crash", "crash", "tests/crash"),
    Suite("conformance", "conformance", "tests/conformance"),
    Suite("e2e", "end to end", "tests/e2e"),
    Suite("browser", "end to end", "tests/browser"),
    Suite("compose", "compose", "tests/compose"),
)


@dataclass
class Outcome:
    """What one suite said."""

    passed: int = 0
    failed: int = 0
    seconds: float = 0.0
    not_run: list[str] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)

    def fail(self, what: str) -> None:
        self.failed += 1
        self.failures.append(what)


@dataclass(frozen=True)
class Run:
    """The pytest process of a suite, and what it says and reports."""

    suite: Suite
    process: subprocess.Popen[bytes]
    own_session: bool
    output: BinaryIO
    report: Path
    began: float = field(default_factory=time.monotonic)

    @property
    def seconds(self) -> float:
        return time.monotonic() - self.began

    def is_over(self) -> bool:
        return self.process.poll() is not None or self.seconds > SUITE_TIMEOUT_SECONDS


def run_suites(chosen: list[Suite], arguments: list[str]) -> dict[Suite, Outcome]:
    """Several suites run SUITES_AT_ONCE. One alone has the terminal to itself, and so has each when pytest is given options."""
    live = len(chosen) == 1 or bool(arguments)
    waiting, running = list(chosen), list[Run]()
    outcomes: dict[Suite, Outcome] = {}
    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        while waiting or running:
            while waiting and len(running) < (1 if live else SUITES_AT_ONCE):
                run = begin(waiting.pop(0), arguments, directory, live=live)
                stack.enter_context(run.output)
                stack.callback(end, run)
                running.append(run)
            for run in [run for run in running if run.is_over()]:
                running.remove(run)
                outcomes[run.suite] = judge(run, arguments)
            time.sleep(POLL_SECONDS)
    return {suite: outcomes[suite] for suite in chosen}


def begin(suite: Suite, arguments: list[str], directory: Path, *, live: bool) -> Run:
    """Live, it writes to this terminal; else into a file that is shown when it has ended."""
    report, output = directory / f"{suite.name}.xml", directory / f"{suite.name}.log"
    heading = f"\n== {suite.name} ({suite.kind}) ==\n"
    output.write_text("" if live else heading)
    if live:
        print(heading, end="", flush=True)
    # In a session of its own it can be ended with its children; at a terminal it has to stay, for Ctrl-C and a debugger.
    own_session = not (live and sys.stdin.isatty())
    command = [sys.executable, "-m", "pytest", suite.path, f"--junitxml={report}", "-q", *arguments]
    if suite.gives_way and not live:
        command = ["nice", "-n", str(NICENESS), *command]
    with output.open("ab") as file:
        process = subprocess.Popen(
            command,
            cwd=ROOT,
            env=environment(),
            start_new_session=own_session,
            stdin=None if live else subprocess.DEVNULL,
            stdout=None if live else file,
            stderr=None if live else file,
        )
    return Run(suite, process, own_session, output.open("rb"), report)


def end(run: Run) -> None:
    """Whatever ends this process, pytest and all it started end with it, and what it said is shown."""
    for number in (signal.SIGINT, signal.SIGKILL):  # SIGINT first, so that fixtures end what they started
        if run.process.poll() is None:
            os.killpg(run.process.pid, number) if run.own_session else run.process.send_signal(number)
            with contextlib.suppress(subprocess.TimeoutExpired):
                run.process.wait(END_SECONDS)
    shutil.copyfileobj(run.output, sys.stdout.buffer)
    sys.stdout.flush()


def judge(run: Run, arguments: list[str]) -> Outcome:
    """What a suite came to that is over."""
    suite, outcome, code = run.suite, Outcome(), run.process.poll()
    end(run)
    read_report(suite, run.report, outcome)
    outcome.seconds = run.seconds
    if code is None:
        outcome.fail(f"{suite.name}: not finished within {SUITE_TIMEOUT_SECONDS} s")
    elif not (ROOT / suite.path).is_dir():
        outcome.fail(f"{suite.name}: there is no directory {suite.path}")
    elif code == NOTHING_COLLECTED:
        if not arguments:
            outcome.fail(f"{suite.name}: {suite.path} holds no test")
    elif code not in (0, 1) or (code == 1 and not outcome.failed):
        outcome.fail(f"{suite.name}: pytest ended with status {code}")
    return outcome


def environment() -> dict[str, str]:
    """What pytest gets of this process's variables. A proxy is for other machines."""
    kept = {name: value for name, value in os.environ.items() if name == OURS or not name.startswith(FOREIGN)}
    around = kept.pop("no_proxy", "") or kept.pop("NO_PROXY", "")
    return {**kept, "no_proxy": around if around == "*" else f"{LOOPBACK},{around}".rstrip(",")}


def read_report(suite: Suite, report: Path, outcome: Outcome) -> None:
    """Add up the cases of a junit file; none when pytest did not come to writing it."""
    if not report.exists():
        return
    for case in ElementTree.parse(report).iter("testcase"):
        name = f"{suite.name}: {case.get('classname', '')}::{case.get('name', '')}"
        skipped = case.find("skipped")
        if case.find("failure") is not None or case.find("error") is not None:
            outcome.fail(name)
        elif skipped is not None:
            outcome.not_run.append(f"{name} ({skipped.get('message', '')})")
        else:
            outcome.passed += 1


def parse(argv: list[str]) -> tuple[list[Suite], list[str]]:
    """The suites that were asked for, and what is handed on to pytest: everything from the first option on."""
    names = list(itertools.takewhile(lambda argument: not argument.startswith("-"), argv))
    rest = argv[len(names) :]
    known = {suite.name for suite in SUITES} | {suite.kind for suite in SUITES}
    unknown = sorted(set(names) - known)
    if unknown or rest[:1] in (["-h"], ["--help"]):
        print(__doc__ if not unknown else f"no such suite: {', '.join(unknown)}")
        print("usage: ./board test [SUITE…] [pytest's options]")
        print("suites: " + ", ".join(f"{suite.name} ({suite.kind})" for suite in SUITES))
        sys.exit(2 if unknown else 0)
    return [suite for suite in SUITES if not names or suite.name in names or suite.kind in names], rest


def print_summary(outcomes: dict[Suite, Outcome], *, require_all: bool) -> None:
    print("\n== summary ==")
    for outcome in outcomes.values():
        for name in outcome.failures:
            print(f"FAILED  {name}")
        for name in outcome.not_run:
            print(f"{'FAILED, ' if require_all else ''}not run  {name}")
    for suite, outcome in outcomes.items():
        print(f"suite {suite.name:12} {outcome.passed:6} passed  {outcome.failed:4} failed {outcome.seconds:7.1f} s")
    for kind in dict.fromkeys(suite.kind for suite in outcomes):
        of_kind = [outcome for suite, outcome in outcomes.items() if suite.kind == kind]
        print(f"kind  {kind:12} {sum(o.passed for o in of_kind):6} passed")


def main(argv: list[str]) -> int:
    chosen, rest = parse(argv)
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(128 + number))
    began = time.monotonic()
    outcomes = run_suites(chosen, rest)
    require_all = os.environ.get("BOARD_REQUIRE_ALL") == "1"
    print_summary(outcomes, require_all=require_all)
    passed = sum(outcome.passed for outcome in outcomes.values())
    not_run = sum(len(outcome.not_run) for outcome in outcomes.values())
    failed = sum(outcome.failed for outcome in outcomes.values()) + (not_run if require_all else 0)
    parts = [f"{failed} failed"] if failed else []
    parts += [f"{not_run} not run"] if not_run and not require_all else []
    print(f"{', '.join([*parts, f'{passed} passed'])} in {time.monotonic() - began:.0f} s")
    return 1 if failed or not passed else 0


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
