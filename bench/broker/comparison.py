"""`./board bench`: compares one or three of our brokers with Apache Kafka, and prints a table of ratios.

The sides are measured in alternating rounds. A measurement that fails is reported in the table with its reason, and the others
continue.
"""

import argparse
import contextlib
import itertools
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from board_cli.terminal import Terminal
from peers.java import PeerMissing, libs

from bench.broker.catalog import MEASUREMENTS, Measurement
from bench.broker.sides import Side
from bench.harness import jit
from bench.harness.record_loop import INSTALLED_FORM
from bench.harness.requirements import NotRun
from bench.report import document, table
from bench.report.table import OURS, THEIRS, Outcome, Outcomes

TITLES = {1: "One broker", 3: "Three brokers"}


def arguments(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="./board bench",
        description="Compare with Apache Kafka 4.3.1. `./board bench all` measures every table of bench/RESULTS.md; "
        "see also `./board bench PART`, with fsync, tasks, pages, api, pipeline, inbox, console, size.",
    )
    parser.add_argument("--brokers", type=int, choices=(1, 3), default=1, help="one broker a side, or three (default 1)")
    parser.add_argument(
        "--only",
        nargs="+",
        choices=MEASUREMENTS,
        default=[],
        metavar="NAME",
        help=f"measure these alone, and write nothing without --update: {', '.join(MEASUREMENTS)}",
    )
    parser.add_argument(
        "--kills", type=int, default=8, help="leaders killed of ours, with three; a quarter of Apache Kafka's (default 8)"
    )
    parser.add_argument("--rounds", type=int, default=5, help="alternating rounds (default 5)")
    parser.add_argument("--megabytes", type=int, default=400, help="produced and consumed per round and side (default 400)")
    parser.add_argument(
        "--seconds", type=float, default=6.0, help="of the three kinds of small requests together, per round and side (default 6)"
    )
    parser.add_argument("--warm-up", type=int, default=2000, help="megabytes produced on each side first (default 2000)")
    parser.add_argument(
        "--jit-seconds",
        type=float,
        default=300.0,
        help="the longest wait for Kafka's JIT compiler before each measurement; 0 does not wait (default 300)",
    )
    parser.add_argument("--ours-only", action="store_true", help="without Apache Kafka: no ratios, nothing is written")
    parser.add_argument("--update", action="store_true", help="with --only: replace these rows in bench/RESULTS.md")
    parser.add_argument("--no-write", action="store_true", help="do not write the results into bench/RESULTS.md")
    options = parser.parse_args(argv)
    if unavailable := [name for name in options.only if MEASUREMENTS[name].brokers != options.brokers]:
        parser.error(f"argument --only: {', '.join(unavailable)} needs --brokers {3 if options.brokers == 1 else 1}")
    if options.update and not options.only:
        parser.error("argument --update: needs --only; a run without it writes the whole table")
    return options


def default_names(brokers: int) -> list[str]:
    """Return the names of the measurements that run without `--only`."""
    return [name for name, listed in MEASUREMENTS.items() if listed.brokers == brokers]


def require_kafka(option: str) -> None:
    """Raise NotRun if Apache Kafka cannot be started. The message names the `option` that does without it."""
    try:
        libs()
    except PeerMissing as missing:
        raise NotRun(f"{missing}; {option} measures our side alone") from missing


def measure(options: argparse.Namespace, names: Sequence[str]) -> Iterator[tuple[str, Outcomes]]:
    """Run these measurements in the catalog's order, and yield the outcomes of each. Raises NotRun without Java."""
    if not options.ours_only:
        require_kafka("--ours-only")
    sides = [Side(name, options) for name in ([OURS] if options.ours_only else [OURS, THEIRS])]
    try:
        for name, measurement in MEASUREMENTS.items():
            if name in names:
                if measurement.has_own_brokers:
                    # The warmed-up brokers would take CPU time from it.
                    for side in sides:
                        side.end()
                yield name, _rounds(name, measurement, sides)
    finally:
        for side in sides:
            side.end()


def _rounds(name: str, measurement: Measurement, sides: list[Side]) -> Outcomes:
    outcomes = {side.name: Outcome() for side in sides}
    times = {side: measurement.times(side.options, side.name) for side in sides}
    rounds = max(times.values())

    def attempt(side: Side, number: int, outcome: Outcome) -> None:
        label = f"{name}, {side.name}, {number + 1} of {times[side]}"
        if outcome.attempt(lambda: [measurement.run(side, number)]):
            Terminal().say(f"{label}: " + "; ".join(f"{figure} {value:.2f}" for figure, value in outcome.figures[-1].items()))
        else:
            Terminal().say(f"{label}: {outcome.failures[-1]}")
            # The brokers may be in any state, so the next round gets new ones.
            with contextlib.suppress(Exception):
                side.end()

    for side in sides:
        if side.name == THEIRS and measurement.needs_warm_kafka and side.options.jit_seconds > 0:
            outcomes[THEIRS].failures += _warm_up(name, measurement, side, first_number=rounds)
    for number in range(rounds):
        due = [side for side in sides if number < times[side]]
        if measurement.only_waits:
            with ThreadPoolExecutor(len(due)) as pool:
                list(pool.map(attempt, due, [number] * len(due), [outcomes[side.name] for side in due]))
        else:
            for side in due:
                attempt(side, number, outcomes[side.name])
    return outcomes


def _warm_up(name: str, measurement: Measurement, side: Side, first_number: int) -> list[str]:
    """Give Kafka uncounted rounds until it has compiled the code that they need. Return the reason if that fails."""
    numbers = itertools.count(first_number)

    def run_round() -> float:
        share = jit.compiler_share(lambda: measurement.run(side, next(numbers)), side.pids)
        Terminal().say(f"{name}, {side.name}, warm-up: the JIT compiler took {share:.1%} of the CPU time")
        return share

    try:
        jit.warm_up(run_round, side.options.jit_seconds)
    except jit.StillCompiling as error:
        return [table.reason(error)]
    except Exception as error:  # noqa: BLE001 - The table shows it, and the counted rounds get new brokers.
        with contextlib.suppress(Exception):
            side.end()
        return [table.reason(error)]
    return []


def settings(options: argparse.Namespace) -> str:
    warmed = ", JIT warm-up" if options.jit_seconds > 0 and not options.ours_only else ""
    rounds = f"{options.rounds} rounds of {options.megabytes} MB or `--seconds {options.seconds:g}`"
    return f"{rounds}, {INSTALLED_FORM} record loop{warmed}"


def main(argv: list[str]) -> int:
    options = arguments(argv)
    results = dict(measure(options, options.only or default_names(options.brokers)))
    rows, title = table.rows(results, options.brokers), TITLES[options.brokers]
    run = f"{document.circumstances()}, {settings(options)}"
    Terminal().say(f"\n{title}\n{run}; medians, with the quartiles in brackets.\n")
    table.show(table.HEADER, rows)
    only_prints = options.no_write or options.ours_only or (options.only and not options.update)
    if not only_prints:
        measured = table.succeeded(results)
        document.Manual().update_rows(title, table.rows(measured, options.brokers), {f"`{name}`": run for name in measured})
    return 1 if any(row[-1] in {table.MISSED, table.FAILED} for row in rows) else 0
