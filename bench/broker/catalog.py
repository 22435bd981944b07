"""Lists the broker measurements of `./board bench` by their names for `--only`, in the order in which they run.

Each function here gets fresh or warmed-up brokers from its `Side`, calls the module that does the measuring, and returns the
named results (figures). bench/METHOD.md describes each measurement.
"""

import argparse
from collections.abc import Callable
from dataclasses import dataclass

from bench.broker import compaction, encoded_requests, failover, parallel_producers, reassignment, secure, small_requests
from bench.broker import measurements as measure
from bench.broker.sides import Side
from bench.harness import record_loop
from bench.harness.brokers import Broker, InterpretedBroker
from bench.harness.memory import drop_page_cache, resident_free_memory
from bench.report.table import OURS, THEIRS, Figures

# A round with TLS has this share of --megabytes.
SECURE_ROUND = 0.5
# The data that is reassigned, as a multiple of --megabytes.
MOVED = 5
# All rounds of small requests share a topic, because deleting its many partitions would cost CPU time in later rounds.
WIDE_TOPIC = "wide"
# The memory of one producer with a full queue, and some to spare.
CLIENT_BYTES = 500_000_000


# One function for each measurement; `number` is the round, and each round has its own topics.


def start(side: Side, number: int) -> Figures:
    with side.fresh() as broker:
        figures = measure.first_record(broker) | measure.idle_memory(broker)
        record_loop.verify_form(broker)
    return figures


def small_records(side: Side, number: int) -> Figures:
    broker, topic = side.warm(), f"hundred-{number}"
    figures = measure.produce(broker, topic, 100, side.total_bytes // 4)
    measure.delete_topic(broker, topic)
    return figures


def checked_records(side: Side, number: int) -> Figures:
    figures: Figures = {}
    for codec in encoded_requests.CODECS:
        figures |= _produce_events(side.warm(), f"checked-{number}-{codec}", codec, side.total_bytes)
    return figures


def without_compiler(side: Side, number: int) -> Figures:
    """Repeat the plain case of `checked_records` with the interpreted record loop, which is slow and gets less data."""
    topic = f"interpreted-{number}"
    if side.name == THEIRS:
        figures = _produce_events(side.warm(), topic, "plain", side.total_bytes)
    else:
        with InterpretedBroker() as broker:
            measure.first_record(broker)
            record_loop.verify_form(broker, record_loop.INTERPRETED)
            drop_page_cache()
            figures = _produce_events(broker, topic, "plain", side.total_bytes // 4)
    return {f"without a compiler, {name}": value for name, value in figures.items()}


def compact(side: Side, number: int) -> Figures:
    broker = side.warm()
    with resident_free_memory(side.total_bytes + CLIENT_BYTES):
        return compaction.compact(broker, f"compacted-{number}", side.total_bytes // 4)


def wide_requests(side: Side, number: int) -> Figures:
    broker = _warm_with_wide_topic(side)
    with resident_free_memory(side.total_bytes + CLIENT_BYTES):
        return small_requests.many_partitions(broker, WIDE_TOPIC, side.options.seconds / 3)


def small_producers(side: Side, number: int) -> Figures:
    return small_requests.small_producers(_warm_with_wide_topic(side), WIDE_TOPIC, side.options.seconds / 3)


def offset_commits(side: Side, number: int) -> Figures:
    return small_requests.offset_commits(_warm_with_wide_topic(side), WIDE_TOPIC, side.options.seconds / 3)


def producers(side: Side, number: int) -> Figures:
    return parallel_producers.produce_at_once(side.warm(), f"producers-{number}", side.total_bytes)


def kill(side: Side, number: int) -> Figures:
    broker = side.warm()
    return _outage("leader killed", failover.break_leader(broker, f"kill-{number}", broker.kill, broker.start))


def kill_controller(side: Side, number: int) -> Figures:
    broker = side.warm()
    outage_seconds = failover.break_leader(broker, f"kill-controller-{number}", broker.kill, broker.start, controller=True)
    return _outage("leader killed that is the controller", outage_seconds)


def stop(side: Side, number: int) -> Figures:
    broker = side.warm()
    return _outage("leader stopped (SIGSTOP)", failover.break_leader(broker, f"stop-{number}", broker.pause, broker.resume))


def create_partitions(side: Side, number: int) -> Figures:
    return failover.create_partitions(side.warm(), f"created-{number}")


def move(side: Side, number: int) -> Figures:
    broker, total = side.warm(), side.total_bytes * MOVED
    side.prepared("move", lambda: reassignment.fill_for_moves(broker, "moved", total))
    return reassignment.move(broker, "moved", number, total)


def secured(side: Side, number: int) -> Figures:
    return secure.throughput(side.secured(), number, int(side.total_bytes * SECURE_ROUND))


def _produce_events(broker: Broker, topic: str, codec: str, total_bytes: int) -> Figures:
    # With keys, headers and framing, a log is up to twice as large as its values.
    with resident_free_memory(2 * total_bytes * broker.replication_factor):
        return encoded_requests.produce_events(broker, topic, codec, total_bytes)


def _warm_with_wide_topic(side: Side) -> Broker:
    broker = side.warm()
    side.prepared(WIDE_TOPIC, lambda: measure.create_topic(broker, WIDE_TOPIC, partitions=small_requests.TOPIC_PARTITIONS))
    return broker


def _outage(what: str, seconds: float) -> Figures:
    return {f"{what}, s without acknowledgement": seconds}


def every_round(options: argparse.Namespace, side: str) -> int:
    return int(options.rounds)


def once(options: argparse.Namespace, side: str) -> int:
    return 1


def starts(options: argparse.Namespace, side: str) -> int:
    """Start Apache Kafka at most twice, because the bounds of these figures are absolute."""
    return int(options.rounds if side == OURS else min(options.rounds, 2))


def kills(options: argparse.Namespace, side: str) -> int:
    """Return how many leaders to kill. Apache Kafka gets a quarter as many, because its failover takes much longer."""
    return int(options.kills if side == OURS else max(1, options.kills // 4))


@dataclass(frozen=True)
class Measurement:
    """A measuring function, the number of brokers that it runs on, and the number of its rounds on a side."""

    run: Callable[[Side, int], Figures]
    brokers: int
    times: Callable[[argparse.Namespace, str], int] = every_round
    # The warmed-up brokers are stopped before it.
    has_own_brokers: bool = False
    # It waits for a timer and needs hardly any CPU time, so the sides run at the same time.
    only_waits: bool = False

    @property
    def needs_warm_kafka(self) -> bool:
        """Whether it compares speeds. Starts, memory and what a timer decides have their own numbers of rounds."""
        return self.times is every_round


# The measurements on warmed-up brokers follow each other, so that these are started only once. Those that kill come last among
# them, because a restarted JVM is cold.
MEASUREMENTS = {
    "start": Measurement(start, brokers=3, times=starts, has_own_brokers=True),
    "small-producers": Measurement(small_producers, brokers=1),
    "offset-commits": Measurement(offset_commits, brokers=1),
    "many-partitions": Measurement(wide_requests, brokers=1),
    "small-records": Measurement(small_records, brokers=3),
    "checked-records": Measurement(checked_records, brokers=1),
    "without-compiler": Measurement(without_compiler, brokers=1),
    "compaction": Measurement(compact, brokers=1),
    "producers": Measurement(producers, brokers=1),
    "move": Measurement(move, brokers=3),
    "create-partitions": Measurement(create_partitions, brokers=3),
    "kill": Measurement(kill, brokers=3, times=kills),
    "kill-controller": Measurement(kill_controller, brokers=3, times=kills),
    "stop": Measurement(stop, brokers=3, times=once, only_waits=True),
    # It comes last, because it leaves its secured broker running.
    "secure": Measurement(secured, brokers=1, has_own_brokers=True),
}
