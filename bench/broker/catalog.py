"""Lists the broker measurements of `./board bench` by their names for `--only`, in the order in which they run.

Each function here gets fresh or warmed-up brokers from its `Side`, calls the module that does the measuring, and returns the
named results (figures). bench/METHOD.md describes each measurement.
"""

import argparse
import os
from collections.abc import Callable
from dataclasses import dataclass

from bench.broker import (
    compaction,
    consumer_groups,
    encoded_requests,
    failover,
    large_requests,
    maintenance,
    offered_load,
    parallel_producers,
    perf_tools,
    readers,
    reassignment,
    secure,
    share_consumers,
    small_requests,
    transactions,
)
from bench.broker import measurements as measure
from bench.broker.sides import LARGE_TOPIC, Side
from bench.harness import network, record_loop
from bench.harness.brokers import Broker, CustomCluster, InterpretedBroker, OurBroker, SecuredCluster, installed_wheel
from bench.harness.memory import drop_page_cache, resident_free_memory
from bench.report.table import FLOOR, HOSTS, OURS, RELEASE, SHAPES, THEIRS, Figures, Setup

# Kafka has no lower bound. With much less, a pause of the disk or the garbage collector would fence a healthy broker.
SHORT_SESSION = {"broker.session.timeout.ms": "1000", "broker.heartbeat.interval.ms": "200"}
# A round has these shares of --megabytes with TLS, and with a share group on three brokers, where Kafka is much slower.
SECURE_ROUND, SHARED_ROUND = 0.5, 0.5
# The data that is reassigned without and with a throttle, as multiples of --megabytes.
MOVED, THROTTLED = 5, 0.5
FEW_ROUNDS = 3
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


def start_wheel(side: Side, number: int) -> Figures:
    broker = OurBroker(installed_wheel()) if side.name == OURS else side.fresh()
    # Otherwise the broker's first fsync would wait for the files of the installation.
    os.sync()
    with broker:
        return {f"installed wheel, {name}": value for name, value in measure.first_record(broker).items()}


def throughput(side: Side, number: int) -> Figures:
    broker, topic = side.warm(), f"kilobyte-{number}"
    with resident_free_memory(side.total_bytes * broker.replication_factor + CLIENT_BYTES):
        figures = measure.produce(broker, topic, 1000, side.total_bytes)
    if side.name != FLOOR:
        figures |= measure.consume(broker, topic, side.total_bytes // 1000, 1000)
    measure.delete_topic(broker, topic)
    return figures


def group_joins(side: Side, number: int) -> Figures:
    return consumer_groups.joins(side.warm(), f"joins-{number}", number)


def small_records(side: Side, number: int) -> Figures:
    broker, topic = side.warm(), f"hundred-{number}"
    figures = measure.produce(broker, topic, 100, side.total_bytes // 4)
    measure.delete_topic(broker, topic)
    return figures


def encoded(side: Side, number: int) -> Figures:
    figures: Figures = {}
    for record_bytes in (1000, 100):
        broker = side.warm()
        with resident_free_memory(side.total_bytes + CLIENT_BYTES):
            figures |= encoded_requests.produce(broker, f"encoded-{number}-{record_bytes}", record_bytes, side.total_bytes)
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


def idempotent_producers(side: Side, number: int) -> Figures:
    broker, seconds = _warm_with_wide_topic(side), side.options.seconds / 3
    figures = small_requests.small_producers(broker, WIDE_TOPIC, seconds, idempotent=True)
    with resident_free_memory(side.total_bytes + CLIENT_BYTES):
        return figures | small_requests.many_partitions(broker, WIDE_TOPIC, seconds, idempotent=True)


def offset_commits(side: Side, number: int) -> Figures:
    return small_requests.offset_commits(_warm_with_wide_topic(side), WIDE_TOPIC, side.options.seconds / 3)


def single_records(side: Side, number: int) -> Figures:
    if side.name == FLOOR:
        return measure.send_single_records(side.warm(), f"single-{number}", side.options.seconds)[1]
    return measure.single_records(side.warm(), f"single-{number}", side.options.seconds)


def load(side: Side, number: int) -> Figures:
    reference = side.reference
    maximum = reference.prepared("maximum", lambda: offered_load.maximum(reference.warm(), "maximum", side.total_bytes))
    return offered_load.latencies(side.warm(), f"load-{number}", maximum, side.options.seconds / 2)


def cold_readers(side: Side, number: int) -> Figures:
    return readers.cold_readers(side.warm(), LARGE_TOPIC, number)


def producers(side: Side, number: int) -> Figures:
    return parallel_producers.produce_at_once(side.warm(), f"producers-{number}", side.total_bytes)


def many_partitions(side: Side, number: int) -> Figures:
    with side.fresh() as broker:
        measure.first_record(broker)
        return large_requests.longest_waits(broker)


def kafka_tools(side: Side, number: int) -> Figures:
    return perf_tools.perf_tools(side.warm(), f"tools-{number}", side.total_bytes)


def share_groups(side: Side, number: int) -> Figures:
    total = side.total_bytes if side.options.brokers == 1 else int(side.total_bytes * SHARED_ROUND)
    return share_consumers.throughput(side.warm(), f"shared-{number}", total)


def memory(side: Side, number: int) -> Figures:
    broker = side.warm()
    measure.produce(broker, f"memory-{number}", 1000, side.total_bytes)
    return measure.memory_after_load(broker)


def stalled_readers(side: Side, number: int) -> Figures:
    return readers.stalled_readers(side.warm(), LARGE_TOPIC)


def commits(side: Side, number: int) -> Figures:
    return transactions.commits(_warm_for_transactions(side), f"transactions-{number}", side.options.seconds)


def read_committed(side: Side, number: int) -> Figures:
    broker = _warm_for_transactions(side)
    topics = side.prepared("read-committed", lambda: transactions.write_transactions(broker, side.total_bytes // 2))
    return transactions.read_committed(broker, topics)


def kill_coordinator(side: Side, number: int) -> Figures:
    return transactions.kill_coordinator(_warm_for_transactions(side), f"kill-coordinator-{number}")


def transactional_ids(side: Side, number: int) -> Figures:
    with side.fresh() as broker:
        measure.first_record(broker)
        return transactions.memory_of_ids(broker)


def kill(side: Side, number: int) -> Figures:
    broker = side.warm()
    return _outage("leader killed", failover.break_leader(broker, f"kill-{number}", broker.kill, broker.start))


def kill_controller(side: Side, number: int) -> Figures:
    broker = side.warm()
    outage_seconds = failover.break_leader(broker, f"kill-controller-{number}", broker.kill, broker.start, controller=True)
    return _outage("leader killed that is the controller", outage_seconds)


def kill_short_session(side: Side, number: int) -> Figures:
    with side.fresh(SHORT_SESSION) as broker:
        measure.first_record(broker)
        outage_seconds = failover.break_leader(broker, "kill", broker.kill, broker.start)
    return _outage("leader killed, sessions of 1 s", outage_seconds)


def stop(side: Side, number: int) -> Figures:
    broker = side.warm()
    return _outage("leader stopped (SIGSTOP)", failover.break_leader(broker, f"stop-{number}", broker.pause, broker.resume))


def cut_off(side: Side, number: int) -> Figures:
    def measured() -> float:
        with network.SeparateHosts(side.name) as broker:
            measure.first_record(broker)
            return failover.break_leader(broker, "cut", broker.cut, broker.join)

    return _outage("leader cut off (packets dropped)", network.run_in_network(network.new_network(), measured))


def create_partitions(side: Side, number: int) -> Figures:
    return failover.create_partitions(side.warm(), f"created-{number}")


def growth(side: Side, number: int) -> Figures:
    figures = failover.growth(side.warm(), f"growth-{number}")
    side.end()
    return figures


def move(side: Side, number: int) -> Figures:
    broker, total = side.warm(), side.total_bytes * MOVED
    side.prepared("move", lambda: reassignment.fill_for_moves(broker, "moved", total))
    return reassignment.move(broker, "moved", number, total)


def throttle(side: Side, number: int) -> Figures:
    return reassignment.throttled_move(side.warm(), f"throttle-{number}", int(side.total_bytes * THROTTLED))


def nine_nodes(side: Side, number: int) -> Figures:
    with CustomCluster(side.name, len(reassignment.RACKS), controllers=3, racks=reassignment.RACKS) as broker:
        return reassignment.idle_memory(broker) | reassignment.rebalance(broker, "rebalanced")


def plan(side: Side, number: int) -> Figures:
    return reassignment.planning_time()


def kill_in_shapes(side: Side, number: int) -> Figures:
    """Kill a leader in each cluster layout. With combined nodes it is also the active controller, which is the harder case."""
    figures: Figures = {}
    for shape, (controllers, count) in SHAPES.items():
        with CustomCluster(side.name, count, controllers=controllers) as broker:
            outage_seconds = failover.break_leader(broker, "kill", broker.nodes.kill, None, controller=not controllers)
        figures |= _outage(f"leader killed, {shape}", outage_seconds)
    return figures


def secured(side: Side, number: int) -> Figures:
    broker = side.secured()
    figures = secure.throughput(broker, number, int(side.total_bytes * SECURE_ROUND))
    if side.options.brokers == 1:
        figures |= secure.logins(broker, number)
        # Only in the first round, because later rounds would reuse the memory that it has freed.
        figures |= secure.stalled_readers(broker) if number == 0 else {}
    return figures


def acls(side: Side, number: int) -> Figures:
    with SecuredCluster(side.name, 1) as broker, SecuredCluster(side.name, 1) as control:
        return secure.cost_of_acls(broker, control)


def stored_data(side: Side, number: int) -> Figures:
    return maintenance.longest_waits()


def _produce_events(broker: Broker, topic: str, codec: str, total_bytes: int) -> Figures:
    # With keys, headers and framing, a log is up to twice as large as its values.
    with resident_free_memory(2 * total_bytes * broker.replication_factor):
        return encoded_requests.produce_events(broker, topic, codec, total_bytes)


def _warm_with_wide_topic(side: Side) -> Broker:
    broker = side.warm()
    side.prepared(WIDE_TOPIC, lambda: measure.create_topic(broker, WIDE_TOPIC, partitions=small_requests.TOPIC_PARTITIONS))
    return broker


def _warm_for_transactions(side: Side) -> Broker:
    broker = side.warm()
    side.prepared("transactions", lambda: transactions.warm_up(broker))
    return broker


def _outage(what: str, seconds: float) -> Figures:
    return {f"{what}, s without acknowledgement": seconds}


def every_round(options: argparse.Namespace, side: str) -> int:
    return int(options.rounds)


def once(options: argparse.Namespace, side: str) -> int:
    return 1


def few_rounds(options: argparse.Namespace, side: str) -> int:
    """Run Apache Kafka only once, for figures that have an absolute bound and no ratio."""
    return min(options.rounds, FEW_ROUNDS) if side == OURS else 1


def ours_every_round(options: argparse.Namespace, side: str) -> int:
    """Skip Apache Kafka, for figures whose bound is absolute."""
    return every_round(options, side) if side == OURS else 0


def ours_few_rounds(options: argparse.Namespace, side: str) -> int:
    return few_rounds(options, side) if side == OURS else 0


def starts(options: argparse.Namespace, side: str) -> int:
    """Only the start of one broker has a ratio."""
    return int(options.rounds if options.brokers == 1 or side == OURS else min(options.rounds, 2))


def ours_once(options: argparse.Namespace, side: str) -> int:
    """Run once on our side only, for slow measurements and for memory growth, which a JVM's fixed heap would hide."""
    return int(side == OURS)


def kills(options: argparse.Namespace, side: str) -> int:
    """Return how many leaders to kill. Apache Kafka gets a quarter as many, because its failover takes much longer."""
    return int(options.kills if side == OURS else max(1, options.kills // 4))


@dataclass(frozen=True)
class Measurement:
    """A measuring function, the number of its rounds on a side, and the setups that it supports."""

    run: Callable[[Side, int], Figures]
    times: Callable[[argparse.Namespace, str], int] = every_round
    setups: tuple[Setup, ...] = (1, 3)
    # The setup in which it runs only if `--only` names it.
    optional_in: Setup | None = None
    baselines: tuple[str, ...] = ()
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
    "start": Measurement(start, starts, baselines=(RELEASE,), has_own_brokers=True),
    "start-wheel": Measurement(start_wheel, starts, setups=(1,), has_own_brokers=True),
    "small-producers": Measurement(small_producers),
    "offset-commits": Measurement(offset_commits),
    "many-partitions": Measurement(wide_requests),
    "idempotent-producers": Measurement(idempotent_producers),
    "throughput": Measurement(throughput, setups=(1, 3, HOSTS), baselines=(FLOOR,)),
    "small-records": Measurement(small_records, setups=(1, 3, HOSTS), baselines=(FLOOR,)),
    "encoded-requests": Measurement(encoded, setups=(1,), baselines=(FLOOR,)),
    "checked-records": Measurement(checked_records, optional_in=3),
    "without-compiler": Measurement(without_compiler, setups=(1,)),
    "compaction": Measurement(compact, setups=(1,)),
    "single-records": Measurement(single_records, setups=(1, 3, HOSTS), baselines=(FLOOR, RELEASE)),
    "offered-load": Measurement(load),
    "cold-readers": Measurement(cold_readers),
    "producers": Measurement(producers),
    "kafka-tools": Measurement(kafka_tools),
    "share-consumers": Measurement(share_groups),
    "memory": Measurement(memory, once),
    "group-joins": Measurement(group_joins, optional_in=3),
    "transactions": Measurement(commits, setups=(3,)),
    "read-committed": Measurement(read_committed, setups=(3,)),
    "move": Measurement(move, setups=(3,)),
    "create-partitions": Measurement(create_partitions, setups=(3,)),
    "stalled-readers": Measurement(stalled_readers, once, only_waits=True),
    "throttle": Measurement(throttle, once, (3,), only_waits=True),
    "kill-coordinator": Measurement(kill_coordinator, kills, (3,)),
    "kill": Measurement(kill, kills, (3,)),
    "kill-controller": Measurement(kill_controller, kills, (3,)),
    "stop": Measurement(stop, once, (3,), only_waits=True),
    "growth": Measurement(growth, once, (3,)),
    "transactional-ids": Measurement(transactional_ids, ours_once, (3,), has_own_brokers=True),
    "large-requests": Measurement(many_partitions, ours_few_rounds, optional_in=1, has_own_brokers=True),
    "maintenance": Measurement(stored_data, ours_once, (1,), has_own_brokers=True),
    "kill-short-session": Measurement(kill_short_session, few_rounds, (3,), has_own_brokers=True),
    "nine-nodes": Measurement(nine_nodes, once, (3,), has_own_brokers=True),
    "plan": Measurement(plan, ours_few_rounds, (3,), has_own_brokers=True),
    "kill-in-shapes": Measurement(kill_in_shapes, few_rounds, (3,), has_own_brokers=True),
    "cut-off": Measurement(cut_off, once, (3,), has_own_brokers=True, only_waits=True),
    "acls": Measurement(acls, ours_every_round, (1,), has_own_brokers=True),
    # It comes last, because it leaves its secured brokers running.
    "secure": Measurement(secured, has_own_brokers=True),
}
