"""`./board bench inbox`: how fast the inbox catches up on a transactional and a compacted topic, beside a plain one.

The three topics have the same events, and are written once. Each measurement is a new worker in a new group, first on our broker
and then on Apache Kafka. A ratio compares two measurements of the same round.
"""

import argparse
import tempfile
from collections.abc import Iterator
from pathlib import Path

from board_cli.terminal import Terminal
from peers.java import PeerMissing, libs

from bench.broker.measurements import first_record
from bench.harness.brokers import Broker, KafkaBroker, OurBroker
from bench.harness.requirements import NotRun
from bench.inbox.topics import COMPACTED, PARTITIONS, PLAIN, TOPICS, TRANSACTIONAL, write_topics
from bench.inbox.worker import Project
from bench.report import board_table, table
from bench.report.board_table import AtLeast
from bench.report.table import Figures

TITLE = "The inbox"
BROKERS = (OurBroker, KafkaBroker)
# Both only shorten waits before a measurement: 15 seconds for the cleaner, and 3 for each new group.
OVERRIDES = {"log.cleaner.backoff.ms": "1000", "group.initial.rebalance.delay.ms": "0"}
MODES = {"one by one": False, "in batches": True}  # The values of INBOX_IN_BATCHES.
EVENTS_MAX = 40_000  # The producer's queue has to hold each event twice.
SHORTEST = "shortest measurement, s"
BOUNDS = {
    f"{broker.name}, {mode}: {topic}, x {PLAIN}": AtLeast(0.8)
    for broker in BROKERS
    for mode in MODES
    for topic in (TRANSACTIONAL, COMPACTED)
} | {SHORTEST: AtLeast(0.5)}


def _measure_on(broker: Broker, options: argparse.Namespace) -> Iterator[tuple[str, dict[str, float]]]:
    """For each round and mode, yield the prefix of its rows, and the seconds that each topic took."""
    first_record(broker)
    write_topics(broker, options.events)
    with tempfile.TemporaryDirectory(prefix="board-bench-") as directory:
        project = Project(broker, Path(directory))
        for number in range(options.rounds):
            # The order rotates, so that a machine that gets faster or slower favours no topic.
            first = number % len(TOPICS)
            order = TOPICS[first:] + TOPICS[:first]
            for mode, in_batches in MODES.items():
                seconds = {topic: project.catch_up(topic, options.events, in_batches=in_batches) for topic in order}
                Terminal().say(f"{broker.name}, {mode}: {', '.join(f'{topic} {seconds[topic]:.2f} s' for topic in TOPICS)}")
                yield f"{broker.name}, {mode}", seconds


def figures_of(prefix: str, seconds: dict[str, float], events: int) -> Figures:
    # The time begins with the first event, so that one is not counted.
    rates = {f"{prefix}: {topic}, events per s": (events - 1) / seconds[topic] for topic in TOPICS}
    return rates | {f"{prefix}: {topic}, x {PLAIN}": seconds[PLAIN] / seconds[topic] for topic in (TRANSACTIONAL, COMPACTED)}


def measure(options: argparse.Namespace) -> list[Figures]:
    """Return the figures of each round. Raises NotRun without Apache Kafka, and RuntimeError for a missing or repeated event."""
    if not options.ours_only:
        try:
            libs()
        except PeerMissing as missing:
            raise NotRun(f"{missing}; ./board bench inbox --ours-only measures our side alone") from missing
    rounds = []
    for kind in (OurBroker,) if options.ours_only else BROKERS:
        with kind(overrides=OVERRIDES) as broker:
            rounds += _measure_on(broker, options)
    shortest = min(min(seconds.values()) for _, seconds in rounds)
    return [*(figures_of(prefix, seconds, options.events) for prefix, seconds in rounds), {SHORTEST: shortest}]


def arguments(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./board bench inbox", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3, help="default %(default)s")
    parser.add_argument("--events", type=int, default=12_000, help="in each topic; default %(default)s")
    parser.add_argument("--ours-only", action="store_true", help="leave Apache Kafka out, and only print the results")
    parser.add_argument("--no-write", action="store_true", help="only print the results")
    options = parser.parse_args(argv)
    if options.rounds < 1 or not PARTITIONS <= options.events <= EVENTS_MAX:
        parser.error(f"--rounds must be at least 1, and --events from {PARTITIONS} to {EVENTS_MAX}")
    return options


def main(argv: list[str]) -> int:
    options = arguments(argv)
    rows = board_table.rows(measure(options), BOUNDS)
    settings = f"`--rounds {options.rounds} --events {options.events}`"
    board_table.report(TITLE, rows, write=not (options.no_write or options.ours_only), settings=settings)
    return int(any(row[-1] == table.MISSED for row in rows))
