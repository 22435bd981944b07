"""`./board bench fsync`: compares our default, which fsyncs before it acknowledges, with Apache Kafka without and with fsync.

The brokers of all sides keep running, and each part measures them in alternating rounds.
"""

import argparse
import itertools
import os
import statistics
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial

from board_cli.terminal import Terminal

from bench.broker import catalog, comparison, durable_writes, measurements, small_requests, transactions
from bench.broker.sides import Side
from bench.harness import jit
from bench.harness.brokers import Broker
from bench.harness.memory import resident_free_memory
from bench.report import document, fsync_table, table
from bench.report.fsync_table import COMMIT, COMMITS, CONSUME, PRODUCE, RECORD_P50, RECORD_P99, SPREAD, TRANSACTION
from bench.report.table import FSYNCING, OURS, THEIRS, Figures, Outcome, Outcomes

SIDES = {"ours": OURS, "kafka": THEIRS, "kafka-fsync": FSYNCING}
# Python compiles nothing at run time, so our side's warm-up only opens files and fills caches.
OUR_WARM_UP_MEGABYTES = 100
WARM_UP_PRODUCERS = 8
Part = Callable[[Side, int], Figures]


def throughput(side: Side, number: int) -> Figures:
    broker, topic = side.warm(), f"kilobyte-{number}"
    with resident_free_memory(side.total_bytes * broker.replication_factor + catalog.CLIENT_BYTES):
        figures = measurements.produce(broker, topic, 1000, side.total_bytes)
    figures |= measurements.consume(broker, topic, side.total_bytes // 1000, 1000)
    measurements.delete_topic(broker, topic)
    return {name: figures[name] for name in (PRODUCE, CONSUME)}


def one_record(side: Side, number: int) -> Figures:
    # The first second is not counted.
    figures = measurements.send_single_records(*_with_topic(side, "single"), 1 + side.options.seconds)
    return {RECORD_P50: figures["acknowledged p50, ms"], RECORD_P99: figures["acknowledged p99, ms"]}


def offset_commits(side: Side, number: int) -> Figures:
    wait_ms = partial(durable_writes.offset_commits_ms, *_with_topic(side, "single"), seconds=side.options.seconds)
    return {COMMIT: wait_ms(1), COMMITS: wait_ms(small_requests.GROUPS)}


def transaction(side: Side, number: int) -> Figures:
    broker, topic = _with_topic(side, "transactions")
    if side.is_kafka:
        side.prepared("many transactions", lambda: _commit_from_many_producers(broker, topic, side.options.jit_seconds / 2))
    return {TRANSACTION: durable_writes.transaction_ms(broker, topic, side.options.seconds)}


def many_partitions(side: Side, number: int) -> Figures:
    broker, topic = _with_topic(side, "wide", max(SPREAD))
    return {name: durable_writes.spread_write_ms(broker, topic, count, side.options.seconds) for count, name in SPREAD.items()}


# The many partitions come last, because even idle ones add work to each fetch of a follower.
PARTS: dict[str, Part] = {
    "produce": throughput,
    "record": one_record,
    "commits": offset_commits,
    "transaction": transaction,
    "partitions": many_partitions,
}


def _with_topic(side: Side, topic: str, partitions: int = measurements.PARTITIONS) -> tuple[Broker, str]:
    broker = side.running()
    side.prepared(topic, lambda: measurements.create_topic(broker, topic, partitions=partitions))
    return broker, topic


def _commit_from_many_producers(broker: Broker, topic: str, seconds: float) -> None:
    """One producer commits too few transactions for a JVM to compile their code."""
    with ThreadPoolExecutor(WARM_UP_PRODUCERS) as pool:
        names = [f"warm-up-{number}" for number in range(WARM_UP_PRODUCERS)]
        list(pool.map(lambda name: transactions.Committer(broker, topic, name).commit_for(seconds), names))


def arguments(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./board bench fsync", description=__doc__)
    parser.add_argument("--brokers", type=int, nargs="+", choices=(3, 1), default=[3, 1], help="brokers a side (default both)")
    parser.add_argument("--only", nargs="+", choices=PARTS, default=[*PARTS], help="measure only these parts")
    parser.add_argument("--sides", nargs="+", choices=SIDES, default=[*SIDES], help="measure only these sides")
    parser.add_argument("--rounds", type=int, default=3, help="alternating rounds (default 3)")
    parser.add_argument("--megabytes", type=int, default=300, help="produced and consumed per round and side (default 300)")
    parser.add_argument("--seconds", type=float, default=1.0, help="of each other figure per round and side (default 1)")
    parser.add_argument("--warm-up", type=int, default=1000, help="megabytes produced on each Kafka first (default 1000)")
    parser.add_argument(
        "--jit-seconds",
        type=float,
        default=4.0,
        help="the longest wait for the JIT compiler before each part, for each of Kafka's brokers (default 4)",
    )
    parser.add_argument("--no-write", action="store_true", help="do not write the results into bench/RESULTS.md")
    options = parser.parse_args(argv)
    options.ours_only = options.sides == ["ours"]
    return options


def measure(options: argparse.Namespace, setups: Sequence[str]) -> Iterator[tuple[str, Outcomes]]:
    """Yield the outcomes of each of these keys of `fsync_table.SETUPS`. Raises NotRun without Java."""
    if not options.ours_only:
        comparison.require_kafka("--sides ours")
    for setup in setups:
        with ExitStack() as stack:
            sides = [_side(SIDES[name], fsync_table.SETUPS[setup], options) for name in options.sides]
            for side in sides:
                stack.callback(side.end)
            outcomes: Outcomes = defaultdict(Outcome)
            for name in (name for name in PARTS if name in options.only):
                _measure_part(name, sides, outcomes)
        yield setup, dict(outcomes)


def _side(name: str, brokers: int, options: argparse.Namespace) -> Side:
    warm_up = min(options.warm_up, OUR_WARM_UP_MEGABYTES) if name == OURS else options.warm_up
    own = {"brokers": brokers, "warm_up": warm_up, "jit_seconds": options.jit_seconds * brokers}
    return Side(name, argparse.Namespace(**vars(options) | own))


def _measure_part(name: str, sides: list[Side], outcomes: Outcomes) -> None:
    options, numbers = sides[0].options, itertools.count()

    def run_round(side: Side) -> Figures:
        figures: Figures = {}
        side.running()
        # Otherwise this side's fsyncs would compete with the writeback of what Kafka has left in the page cache.
        os.sync()
        share = jit.compiler_share(lambda: figures.update(PARTS[name](side, next(numbers))), side.pids)
        if side.is_kafka:
            figures[fsync_table.JIT_SHARE.format(name)] = share * 100
        Terminal().say(f"{side.name}: " + "; ".join(f"{figure} {value:.2f}" for figure, value in figures.items()))
        return figures

    def warm_up(side: Side) -> list[Figures]:
        side.running()
        if side.is_kafka and options.jit_seconds:
            # The table shows how much compiling is left.
            with suppress(jit.StillCompiling):
                jit.warm_up(lambda: run_round(side)[fsync_table.JIT_SHARE.format(name)] / 100, options.jit_seconds)
        return []

    Terminal().say(f"== {name}, brokers: {options.brokers}, warm-up")
    for side in sides:
        outcomes[side.name].attempt(partial(warm_up, side))
    for number in range(options.rounds):
        Terminal().say(f"== {name}, brokers: {options.brokers}, round {number + 1} of {options.rounds}")
        for side in sides:
            if not outcomes[side.name].attempt(lambda side=side: [run_round(side)]):
                # The brokers may be in any state, so the next round gets new ones.
                side.end()


def _compiling_left(outcomes: Outcomes) -> str:
    """Describe how warm the Kafkas were, by the part in which a JIT compiler was busiest."""
    names = [fsync_table.JIT_SHARE.format(part) for part in PARTS]
    share = max(statistics.median(outcomes[side].values(name)) for side in (THEIRS, FSYNCING) for name in names)
    return f"after which compiling took up to {share:.0f} % of Kafka's CPU time"


def main(argv: list[str]) -> int:
    options = arguments(argv)
    results = dict(measure(options, [setup for setup, brokers in fsync_table.SETUPS.items() if brokers in options.brokers]))
    rows, run = fsync_table.rows(results), f"{document.circumstances()}, {comparison.settings(options)}"
    Terminal().say(f"\n{run}; medians, with the quartiles in brackets.\n")
    table.show(fsync_table.HEADER, rows)
    is_complete = set(options.only) == set(PARTS) and set(options.sides) == set(SIDES)
    if is_complete and not options.no_write and (measured := table.succeeded(results)):
        runs = {f"`{setup}`": f"{run}, {_compiling_left(outcomes)}" for setup, outcomes in measured.items()}
        document.Manual().update_rows(fsync_table.TITLE, fsync_table.rows(measured), runs)
    return int(any(row[-1] in {table.MISSED, table.FAILED} for row in rows))
