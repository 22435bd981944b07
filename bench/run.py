"""Entry point of `./board bench`: compares one or three of our brokers with Apache Kafka, and prints a table of ratios.

The two sides are measured in alternating rounds. A measurement that fails is reported in the table with its reason, and the
others continue. A first argument from PARTS, such as `./board bench pages`, runs that separate benchmark instead.
"""

# ruff: noqa: E402 - the `bench` package and the test helpers are not installed, so sys.path is set first

import argparse
import contextlib
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(ROOT / "tests"), str(ROOT / "tests/support")]
sys.path.append(str(ROOT))

import confluent_kafka
from peers.java import PeerMissing, libs
from rich.console import Console
from rich.table import Table

from bench.board import console as console_bench
from bench.board import pages, size
from bench.broker import image, since, tasks
from bench.broker.catalog import KINDS, MEASUREMENTS, Side
from bench.report import document, table

PARTS = {"pages": pages, "size": size, "console": console_bench, "tasks": tasks, "since": since, "image": image}
SECTIONS = {1: "One broker", 3: "Three brokers"}  # of docs/benchmarks.md
TITLES = {1: "One broker", 3: "Three brokers, replication factor 3, acks=all, min.insync.replicas 2"}


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="./board bench",
        description=f"Compare with Apache Kafka 4.3.1. See also `./board bench PART`, with {', '.join(PARTS)}.",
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
    parser.add_argument("--rounds", type=int, default=3, help="alternating rounds (default 3)")
    parser.add_argument("--megabytes", type=int, default=400, help="produced and consumed per round and side (default 400)")
    parser.add_argument("--seconds", type=float, default=8.0, help="of single records per round and side (default 8)")
    parser.add_argument("--warm-up", type=int, default=2000, help="megabytes produced on each side first (default 2000)")
    parser.add_argument("--ours-only", action="store_true", help="without Apache Kafka: no ratios, nothing is written")
    parser.add_argument("--update", action="store_true", help="with --only: replace these rows in the docs")
    parser.add_argument("--no-write", action="store_true", help="do not write the results into docs/")
    options = parser.parse_args()
    unavailable = [name for name in options.only if options.brokers not in MEASUREMENTS[name].brokers]
    if unavailable:
        parser.error(f"argument --only: {', '.join(unavailable)} needs --brokers {3 if options.brokers == 1 else 1}")
    if options.update and not options.only:
        parser.error("argument --update: needs --only; a run without it writes the whole table")
    return options


def measure_all(options: argparse.Namespace, console: Console) -> table.Results:
    """Run each selected measurement on both sides in turn, for its number of rounds."""
    chosen = [name for name, measurement in MEASUREMENTS.items() if options.brokers in measurement.brokers]
    sides = [Side(kind, options) for kind in KINDS[options.brokers][: 1 if options.ours_only else 2]]
    results: table.Results = {}
    try:
        for name in [name for name in chosen if name in options.only or not options.only]:
            results[name] = {side.name: table.Outcome() for side in sides}
            times = {side.name: MEASUREMENTS[name].times(options, side.name) for side in sides}
            for number in range(max(times.values())):
                for side in [side for side in sides if number < times[side.name]]:
                    console.print(f"{name} {number + 1} of {times[side.name]}: {side.name}")
                    attempt(name, side, number, results[name][side.name], console)
    finally:
        for side in sides:
            side.end()
    return results


def attempt(name: str, side: Side, number: int, outcome: table.Outcome, console: Console) -> None:
    """Run one round on one side, add its figures or its failure to `outcome`, and print them as progress."""
    try:
        figures = MEASUREMENTS[name].run(side, number)
    except Exception as error:  # noqa: BLE001 - whatever it is, the other measurements continue
        outcome.failures.append(table.reason(error))
        console.print(f"failed: {outcome.failures[-1]}", markup=False)
        # The brokers may be in any state, so the next measurement gets new ones.
        with contextlib.suppress(Exception):
            side.end()
        return
    outcome.figures.append(figures)
    console.print("; ".join(f"{figure} {value:.2f}" for figure, value in figures.items()))


def circumstances(options: argparse.Namespace) -> str:
    client = f"confluent-kafka {confluent_kafka.__version__} on librdkafka {confluent_kafka.libversion()[0]}"
    return (
        f"{document.circumstances()}; client: {client}; {options.rounds} alternating rounds of {options.megabytes} MB; "
        "medians, with the quartiles in brackets."
    )


def separate_run(name: str, options: argparse.Namespace) -> str:
    times = MEASUREMENTS[name].times(options, table.OURS)
    return f"{document.circumstances()}, " + ("once" if times == 1 else f"{times} rounds of {options.megabytes} MB")


def main() -> int:
    if sys.argv[1:] and sys.argv[1] in PARTS:
        return PARTS[sys.argv[1]].main(sys.argv[2:])
    options = arguments()
    console = Console(highlight=False)
    if not options.ours_only:
        try:
            libs()
        except PeerMissing as missing:
            console.print(f"bench: {missing}; ./board bench --ours-only measures our side alone", markup=False)
            return 1
    rows = table.rows(measure_all(options, console), options.brokers)
    printed = Table(*table.HEADER, box=None)
    for row in rows:
        printed.add_row(*row)
    console.width = max(console.width, 160)
    console.print(f"\n{TITLES[options.brokers]}\n{circumstances(options)}\n", markup=False)
    console.print(printed)
    if not (options.no_write or options.ours_only or options.only):
        document.replace_table(SECTIONS[options.brokers], rows, circumstances(options))
    elif options.update and not options.no_write:
        runs = {name: separate_run(name, options) for name in options.only}
        document.update_rows(SECTIONS[options.brokers], rows, runs)
    return 1 if any(row[-1] in {table.MISSED, table.FAILED} for row in rows) else 0


if __name__ == "__main__":
    sys.exit(main())
