"""The command `./board simulate`: runs simulated Kafka clusters under injected faults, one seed after another, on every core.

Totals and used seeds are saved in `simulation/sums.json` in the data directory, so each invocation continues where the last one
stopped. A failed run is printed with its kind, seed, violated invariant, replay command and trace file, and makes the exit status
1. `--seed` replays runs and saves no totals. Ctrl-C stops at once and prints the totals so far.
"""

import argparse
import contextlib
import os
import signal
import sys
import time
from collections.abc import Iterator
from itertools import cycle
from pathlib import Path

from board_cli.deployment.lock import Held, take
from board_cli.errors import CliError
from board_cli.services import ROOT
from board_cli.terminal import Terminal, plain_table
from rich.console import Console
from rich.live import Live
from simulation.scenario import KINDS
from simulation.scripted import RANDOM_SCRIPTS, SCRIPTS
from simulation.trace import page_link, replay_command
from simulation.workers import Report, Task, WorkerPool, cores, load_everything
from sums import FILE, Failure, Seeds, Sum, Sums, this_version

DEFAULT_DATA = Path(os.environ.get("BOARD_DATA") or ROOT / "data")
DIRECTORY = "simulation"
MINUTES_DEFAULT = 1.0
# Stop after this many failures, because further ones probably have the same cause.
FAILURES_MAX = 10
POLL_SECONDS = 0.25
PLAIN_LINE_SECONDS = 10.0
MS_PER_HOUR = 3_600_000


def whole(text: str) -> int:
    """Parse an argument as an integer of at least 0."""
    if not text.isdecimal():
        raise argparse.ArgumentTypeError(f"{text!r} is not allowed; a whole number from 0 is")
    return int(text)


def positive(text: str) -> int:
    """Parse an argument as an integer of at least 1."""
    if not text.isdecimal() or not int(text):
        raise argparse.ArgumentTypeError(f"{text!r} is not allowed; a whole number above 0 is")
    return int(text)


def minutes(text: str) -> float:
    """Parse an argument as a positive, finite number of minutes."""
    with contextlib.suppress(ValueError):
        if 0 < float(text) < float("inf"):
            return float(text)
    raise argparse.ArgumentTypeError(f"{text!r} is not allowed; a number above 0 is")


def parse(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="./board simulate",
        description="Run simulated brokers and clusters with clients under faults, seed after seed; exit status 1 when something "
        "that was promised does not hold.",
        epilog="Without --seed, seeds go on where the last ./board simulate ended, and the sums of both are shown.",
    )
    parser.add_argument("--seed", type=whole, metavar="N", help="run this seed again, or --runs of them from it on")
    parser.add_argument("--runs", type=positive, metavar="N", help="how many runs, of all kinds together")
    parser.add_argument("--minutes", type=minutes, metavar="N", help=f"how long (default {MINUTES_DEFAULT:g}, if not --runs)")
    usual, scripts = [*KINDS, *RANDOM_SCRIPTS], [name for name in SCRIPTS if name not in RANDOM_SCRIPTS]
    kinds = f"of {', '.join(usual)} (default: all of these); or a script of faults: {', '.join(scripts)}"
    parser.add_argument("--kind", nargs="+", choices=[*KINDS, *SCRIPTS], default=usual, metavar="KIND", help=kinds)
    parser.add_argument("--processes", type=positive, default=cores(), metavar="N", help=f"at a time (default {cores()})")
    parser.add_argument("--fresh", action="store_true", help="forget the sums of before, and begin at seed 0")
    parser.add_argument("--sums", action="store_true", help="show the sums of before, and run nothing")
    parser.add_argument("--data", type=Path, default=DEFAULT_DATA, metavar="DIR", help="data directory (default: data)")
    options = parser.parse_args(argv)
    options.data = options.data.expanduser().resolve()
    options.kind = list(dict.fromkeys(options.kind))
    return options


class Runs:
    """Schedules the runs of one invocation, and accumulates their results."""

    def __init__(self, options: argparse.Namespace, sums: Sums) -> None:
        self._sums = sums
        self._traces = options.data / DIRECTORY / "traces"
        # A replay of one seed writes its trace even if it passes.
        self.is_replay = options.seed is not None and options.runs is None and options.minutes is None
        self._left = options.runs or (len(options.kind) if self.is_replay else None)
        limit = options.minutes or (None if self._left else MINUTES_DEFAULT)
        self.began = time.monotonic()
        self._deadline = self.began + limit * 60 if limit else float("inf")
        self._next_kind = cycle(options.kind)
        self.kinds = {kind: Sum() for kind in options.kind}
        self.failures: list[Failure] = []

    @property
    def seconds(self) -> float:
        return time.monotonic() - self.began

    def next(self) -> Task | None:
        """Return the next run, or None once the limit of runs, time or failures is reached."""
        if self._left == 0 or time.monotonic() >= self._deadline or len(self.failures) >= FAILURES_MAX:
            return None
        if self._left is not None:
            self._left -= 1
        kind = next(self._next_kind)
        seed = self._sums.seeds.setdefault(kind, Seeds()).begin()
        self._sums.save()
        return Task(kind, seed, self._traces / f"{kind}-{seed}.txt", always_traced=self.is_replay)

    def record(self, report: Report) -> Failure | None:
        """Add a finished run to the totals, and return its failure if it failed."""
        task, outcome = report.task, report.outcome
        run_sum = Sum(runs=1, simulated_ms=report.simulated_ms)
        failure = None
        if outcome is not None:
            run_sum.beyond_budget = int(outcome.beyond_budget)
            run_sum.acknowledged = outcome.acknowledged
            run_sum.faults, run_sum.occurrences = outcome.struck, outcome.occurrences
        else:
            run_sum.failures = 1
            failure = Failure(task.kind, task.seed, report.failure, str(report.trace or "could not be written"))
            self.failures.append(failure)
            self._sums.version.failures.append(failure)
        self.kinds[task.kind].add(run_sum)
        self._sums.version.add(task.kind, run_sum)
        self._sums.seeds[task.kind].ended(task.seed)
        self._sums.save()
        return failure


# Output.


def format_sum(total: Sum) -> str:
    runs = f"{total.runs:,} runs, {total.simulated_ms / MS_PER_HOUR:,.2f} simulated hours"
    faults = sum(total.faults.values())
    return f"{runs}, {total.acknowledged:,} records acknowledged, {faults:,} faults, {total.failures:,} failures"


def format_counts(of: dict[str, int]) -> str:
    return ", ".join(f"{name} {count:,}" for name, count in sorted(of.items(), key=lambda item: (-item[1], item[0]))) or "none"


def failure_lines(failure: Failure) -> list[str]:
    on_a_map = f"        on a map: {page_link(failure.kind, failure.seed)} (./board page makes it)"
    return [
        f"FAILED  {failure.kind}, seed {failure.seed}: {failure.what}",
        f"        replay it: {replay_command(failure.kind, failure.seed)}",
        f"        what happened: {failure.trace}",
        *([on_a_map] if failure.kind in KINDS else []),
    ]


class Display:
    """Shows progress: updated in place on a terminal, and otherwise as a line every few seconds."""

    def __init__(self, terminal: Terminal, runs: Runs) -> None:
        self._terminal = terminal
        self._runs = runs
        self._live: Live | None = None
        self._due = runs.began + PLAIN_LINE_SECONDS

    @contextlib.contextmanager
    def shown(self) -> Iterator[None]:
        if not self._terminal.is_terminal:
            yield
            return
        # A console of its own has the window's real width, which `Live` needs to redraw wrapped lines.
        with Live("", console=Console(highlight=False), auto_refresh=False, transient=True) as self._live:
            yield
        self._live = None

    def refresh(self) -> None:
        total = Sum.of(list(self._runs.kinds.values()))
        line = f"{self._runs.seconds:.0f} s: {format_sum(total)}"
        if self._live is not None:
            lines = [line, f"faults: {format_counts(total.faults)}", f"occurred: {format_counts(total.occurrences)}"]
            self._live.update("\n".join(lines), refresh=True)
        elif time.monotonic() >= self._due:
            self._due = time.monotonic() + PLAIN_LINE_SECONDS
            self._terminal.say(line)

    def failed(self, failure: Failure) -> None:
        for line in failure_lines(failure):
            if self._live is not None:
                self._live.console.print(line, markup=False, soft_wrap=True)
            else:
                self._terminal.say(line)


def show_sums(terminal: Terminal, kinds: dict[str, Sum]) -> None:
    """Print a table of the totals by kind, and the counts of faults and events."""
    table = plain_table("KIND", "RUNS", "FAILURES", "BEYOND-BUDGET", "SIMULATED-HOURS", "ACKNOWLEDGED", "FAULTS")
    total = Sum.of(list(kinds.values()))
    for kind, kind_sum in [*kinds.items(), ("all", total)]:
        hours, faults = kind_sum.simulated_ms / MS_PER_HOUR, sum(kind_sum.faults.values())
        numbers = (
            f"{kind_sum.runs:,}",
            f"{kind_sum.failures:,}",
            f"{kind_sum.beyond_budget:,}",
            f"{hours:,.2f}",
            f"{kind_sum.acknowledged:,}",
        )
        table.add_row(kind, *numbers, f"{faults:,}")
    terminal.show(table)
    terminal.say(f"faults: {format_counts(total.faults)}")
    terminal.say(f"occurred: {format_counts(total.occurrences)}")


def show_saved(terminal: Terminal, sums: Sums) -> None:
    """Print the saved totals of the current version of the code, and those of other versions."""
    terminal.say(f"kept in {sums.path}:")
    terminal.say(f"  code {sums.version}: {format_sum(sums.version.total)}")
    for failure in sums.version.failures:
        for line in failure_lines(failure):
            terminal.say(f"    {line}")
    if sums.others:
        others = Sum.of([version.total for version in sums.others])
        several = f"{len(sums.others)} other versions of the code" if len(sums.others) > 1 else f"code {sums.others[0]}"
        terminal.say(f"  {several}: {format_sum(others)}")
        terminal.say(f"  all: {format_sum(Sum.of([sums.version.total, others]))}")


def show_replay(terminal: Terminal, report: Report) -> None:
    """Print the whole trace of a replayed run if it failed, and otherwise its digest and the path of its trace."""
    if report.outcome is None and report.trace is not None:
        terminal.say(report.trace.read_text())
    elif report.outcome is not None:
        terminal.say(f"{report.task.kind}, seed {report.task.seed}: no violation; digest {report.outcome.digest}")
        terminal.say(f"        what happened: {report.trace or 'could not be written'}")


# The command.


@contextlib.contextmanager
def stop_signals() -> Iterator[list[int]]:
    """Collect SIGINT, SIGTERM and SIGHUP in the yielded list, so that the caller can stop in an orderly way."""
    received: list[int] = []
    before = {
        number: signal.signal(number, lambda number, frame: received.append(number))
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    }
    try:
        yield received
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


def run_all(options: argparse.Namespace, terminal: Terminal, sums: Sums) -> Runs:
    """Hand runs to the worker processes until a limit is reached or a signal arrives."""
    load_everything()
    runs = Runs(options, sums)
    display = Display(terminal, runs)
    with stop_signals() as received, WorkerPool(options.processes) as pool, display.shown():
        while not received:
            while pool.has_room and (task := runs.next()) is not None:
                pool.begin(task)
            if not pool.is_busy:
                break
            for report in pool.reports(POLL_SECONDS):
                failure = runs.record(report)
                if runs.is_replay:
                    show_replay(terminal, report)
                if failure is not None:
                    display.failed(failure)
            display.refresh()
    return runs


def run_and_show(options: argparse.Namespace, terminal: Terminal, sums: Sums) -> int:
    runs = run_all(options, terminal, sums)
    if not runs.is_replay:
        terminal.say(f"{runs.seconds:.0f} s, {options.processes} processes, code {sums.version}")
        show_sums(terminal, runs.kinds)
    if sums.path is not None:
        show_saved(terminal, sums)
    elif not runs.is_replay:
        for failure in runs.failures:
            for line in failure_lines(failure):
                terminal.say(line)
    return 1 if runs.failures else 0


def simulate(options: argparse.Namespace, terminal: Terminal) -> int:
    path = options.data / DIRECTORY / FILE
    version = this_version()
    if options.sums:
        sums = Sums.load(path, version)
        show_sums(terminal, sums.version.kinds)
        show_saved(terminal, sums)
        return 0
    if options.seed is not None:
        return run_and_show(options, terminal, Sums(None, version, seeds={kind: Seeds(options.seed) for kind in options.kind}))
    held = take(path.with_name("lock"))
    try:
        if options.fresh:
            path.unlink(missing_ok=True)
        return run_and_show(options, terminal, Sums.load(path, version))
    finally:
        held.release()


def main(argv: list[str] | None = None) -> int:
    options = parse(sys.argv[1:] if argv is None else argv)
    try:
        return simulate(options, Terminal())
    except Held as error:
        why = f"another ./board simulate (process {error.pid}) runs on {options.data}"
    except OSError as error:
        why = f"{options.data} cannot be used: {error.strerror}; choose another with --data DIR"
    except CliError as error:
        why = str(error)
    Terminal(stderr=True).say(f"board: {why}")
    return 1


if __name__ == "__main__":
    sys.exit(main())
