"""Lists the broker measurements of `./board bench` by their names for `--only`, and provides the brokers for each.

A side is either our broker or Apache Kafka. Each function here gets fresh or warmed-up brokers from its `Side`, calls the module
that does the measuring, and returns the named results (figures). docs/benchmark-details.md describes each measurement.
"""

import argparse
import os
from collections.abc import Callable
from dataclasses import dataclass

from bench.broker import (
    consumer_groups,
    failover,
    flushing,
    large_requests,
    maintenance,
    parallel_producers,
    perf_tools,
    readers,
    reassignment,
    secure,
    share_consumers,
    transactions,
)
from bench.broker import measurements as measure
from bench.harness import network
from bench.harness.brokers import (
    BreakableCluster,
    Broker,
    CustomCluster,
    KafkaBroker,
    KafkaCluster,
    OurBroker,
    OurCluster,
    SecuredCluster,
    installed_wheel,
)
from bench.harness.memory import drop_page_cache
from bench.report.table import OURS, SHAPES, Figures

MEGABYTE = 1_000_000
# The topic that warms up both sides. Cold readers later read it from the start.
LARGE_TOPIC = "warm-up"
# Kafka has no lower bound. With much less, a pause of the disk or the garbage collector would fence a healthy broker.
SHORT_SESSION = {"broker.session.timeout.ms": "1000", "broker.heartbeat.interval.ms": "200"}
# Secured brokers get these shares of --warm-up and --megabytes: TLS makes both sides slower.
SECURE_WARM_UP, SECURE_ROUND = 0.4, 0.5
# The data that is reassigned without and with a throttle, as multiples of --megabytes.
MOVED, THROTTLED = 5, 0.5
KINDS = {1: (OurBroker, KafkaBroker), 3: (OurCluster, KafkaCluster)}
Kind = type[OurBroker] | type[OurCluster] | type[KafkaBroker]


class Side:
    """Starts, warms up and reuses the brokers of one side. After a failure, call `end` so that new ones are started."""

    def __init__(self, kind: Kind, options: argparse.Namespace) -> None:
        self.name = kind.name
        self.options = options
        self._kind = kind
        self._warm: Broker | None = None
        self._warm_for_transactions: Broker | None = None

    def fresh(self) -> Broker:
        """Return new brokers as a context manager. Running ones are stopped first, because the machine cannot hold both."""
        self.end()
        return self._kind()

    def with_short_session(self) -> BreakableCluster:
        self.end()
        assert issubclass(self._kind, OurCluster | KafkaCluster)
        return self._kind(SHORT_SESSION)

    def warm(self) -> Broker:
        """Return running brokers that have already served load, because a cold JVM is half as fast."""
        if self._warm is None or isinstance(self._warm, SecuredCluster):
            self.end()
            self._warm = broker = self._kind()
            broker.__enter__()
            measure.first_record(broker)
            measure.produce(broker, LARGE_TOPIC, 1000, self.options.warm_up * MEGABYTE)
        drop_page_cache()
        return self._warm

    def secured(self) -> SecuredCluster:
        """Return warmed-up brokers with TLS, logins and ACLs."""
        if not isinstance(self._warm, SecuredCluster):
            self.end()
            self._warm = SecuredCluster(self.name, self.options.brokers).__enter__()
            secure.warm_up(self._warm, int(self.options.warm_up * MEGABYTE * SECURE_WARM_UP))
        drop_page_cache()
        return self._warm

    def warm_cluster(self) -> BreakableCluster:
        """Return a warmed-up cluster of three brokers."""
        broker = self.warm()
        assert isinstance(broker, OurCluster | KafkaCluster)
        return broker

    def warm_for_transactions(self) -> BreakableCluster:
        """Return a cluster that has also been warmed up with transactions."""
        broker = self.warm_cluster()
        if self._warm_for_transactions is not broker:
            transactions.warm_up(broker)
            self._warm_for_transactions = broker
        return broker

    def end(self) -> None:
        broker, self._warm = self._warm, None
        if broker is not None:
            broker.__exit__(None, None, None)


# One function for each measurement; `number` is the round, and each round has its own topics.


def start(side: Side, number: int) -> Figures:
    with side.fresh() as broker:
        return measure.first_record(broker) | measure.idle_memory(broker)


def start_wheel(side: Side, number: int) -> Figures:
    side.end()
    broker = OurBroker(installed_wheel()) if side.name == OURS else side.fresh()
    # Otherwise the broker's first fsync would wait for the files of the installation.
    os.sync()
    with broker:
        return {f"installed wheel, {name}": value for name, value in measure.first_record(broker).items()}


def throughput(side: Side, number: int) -> Figures:
    broker, total = side.warm(), side.options.megabytes * MEGABYTE
    produced = measure.produce(broker, f"kilobyte-{number}", 1000, total)
    return produced | measure.consume(broker, f"kilobyte-{number}", total // 1000, 1000)


def group_joins(side: Side, number: int) -> Figures:
    """Measure joins on fresh brokers. The heartbeat interval dominates the time, so a cold JVM is no slower."""
    with side.fresh() as broker:
        measure.first_record(broker)
        return consumer_groups.joins(broker, f"joins-{number}")


def small_records(side: Side, number: int) -> Figures:
    return measure.produce(side.warm(), f"hundred-{number}", 100, side.options.megabytes * MEGABYTE // 4)


def single_records(side: Side, number: int) -> Figures:
    return measure.single_records(side.warm(), f"single-{number}", side.options.seconds)


def cold_readers(side: Side, number: int) -> Figures:
    return readers.cold_readers(side.warm(), LARGE_TOPIC, number)


def producers(side: Side, number: int) -> Figures:
    return parallel_producers.produce_at_once(side.warm(), f"producers-{number}", side.options.megabytes * MEGABYTE)


def flush(side: Side, number: int) -> Figures:
    return flushing.flush_each_record(side.warm(), f"flush-{number}", side.options.seconds)


def many_partitions(side: Side, number: int) -> Figures:
    with side.fresh() as broker:
        measure.first_record(broker)
        return large_requests.longest_waits(broker)


def kafka_tools(side: Side, number: int) -> Figures:
    return perf_tools.perf_tools(side.warm(), f"tools-{number}", side.options.megabytes * MEGABYTE)


def share_groups(side: Side, number: int) -> Figures:
    return share_consumers.throughput(side.warm(), f"shared-{number}", side.options.megabytes * MEGABYTE)


def memory(side: Side, number: int) -> Figures:
    broker = side.warm()
    measure.produce(broker, f"memory-{number}", 1000, side.options.megabytes * MEGABYTE)
    return measure.memory_after_load(broker)


def stalled_readers(side: Side, number: int) -> Figures:
    return readers.stalled_readers(side.warm(), LARGE_TOPIC)


def commits(side: Side, number: int) -> Figures:
    return transactions.commits(side.warm_for_transactions(), f"transactions-{number}", side.options.seconds)


def read_committed(side: Side, number: int) -> Figures:
    total = side.options.megabytes * MEGABYTE // 2
    return transactions.read_committed(side.warm_for_transactions(), f"read-committed-{number}", total)


def kill_coordinator(side: Side, number: int) -> Figures:
    return transactions.kill_coordinator(side.warm_for_transactions(), f"kill-coordinator-{number}")


def transactional_ids(side: Side, number: int) -> Figures:
    with side.fresh() as broker:
        measure.first_record(broker)
        return transactions.memory_of_ids(broker)


def kill(side: Side, number: int) -> Figures:
    broker = side.warm_cluster()
    return _outage("leader killed", failover.break_leader(broker, f"kill-{number}", broker.kill, broker.start))


def kill_controller(side: Side, number: int) -> Figures:
    broker = side.warm_cluster()
    outage_seconds = failover.break_leader(broker, f"kill-controller-{number}", broker.kill, broker.start, controller=True)
    return _outage("leader killed that is the controller", outage_seconds)


def kill_short_session(side: Side, number: int) -> Figures:
    with side.with_short_session() as broker:
        measure.first_record(broker)
        outage_seconds = failover.break_leader(broker, "kill", broker.kill, broker.start)
    return _outage("leader killed, sessions of 1 s", outage_seconds)


def stop(side: Side, number: int) -> Figures:
    broker = side.warm_cluster()
    return _outage("leader stopped (SIGSTOP)", failover.break_leader(broker, f"stop-{number}", broker.pause, broker.resume))


def cut_off(side: Side, number: int) -> Figures:
    side.end()
    with network.SwitchedCluster(side.name) as broker:

        def measured() -> float:
            broker.start()
            measure.first_record(broker)
            return failover.break_leader(broker, "cut", broker.cut, broker.join)

        return _outage("leader cut off (packets dropped)", network.run_in_network(broker.switch, measured))


def growth(side: Side, number: int) -> Figures:
    return failover.growth(side.warm_cluster(), number)


def move(side: Side, number: int) -> Figures:
    return reassignment.move(side.warm(), f"move-{number}", side.options.megabytes * MEGABYTE * MOVED)


def throttle(side: Side, number: int) -> Figures:
    return reassignment.throttled_move(side.warm(), f"throttle-{number}", int(side.options.megabytes * MEGABYTE * THROTTLED))


def nine_nodes(side: Side, number: int) -> Figures:
    side.end()
    with CustomCluster(side.name, len(reassignment.RACKS), controllers=3, racks=reassignment.RACKS) as broker:
        return reassignment.idle_memory(broker) | reassignment.rebalance(broker, "rebalanced")


def plan(side: Side, number: int) -> Figures:
    return reassignment.planning_time()


def kill_in_shapes(side: Side, number: int) -> Figures:
    """Kill a leader in each cluster layout. With combined nodes it is also the active controller, which is the harder case."""
    side.end()
    figures: Figures = {}
    for shape, (controllers, count) in SHAPES.items():
        with CustomCluster(side.name, count, controllers=controllers) as broker:
            outage_seconds = failover.break_leader(broker, "kill", broker.nodes.kill, None, controller=not controllers)
        figures |= _outage(f"leader killed, {shape}", outage_seconds)
    return figures


def secured(side: Side, number: int) -> Figures:
    broker = side.secured()
    figures = secure.throughput(broker, number, int(side.options.megabytes * MEGABYTE * SECURE_ROUND))
    if side.options.brokers == 1:
        figures |= secure.cost_of_acls(broker, number) | secure.logins(broker, number)
        # Only in the first round, because later rounds would reuse the memory that it has freed.
        figures |= secure.stalled_readers(broker) if number == 0 else {}
    return figures


def stored_data(side: Side, number: int) -> Figures:
    side.end()
    return maintenance.longest_waits()


def _outage(what: str, seconds: float) -> Figures:
    return {f"{what}, s without acknowledgement": seconds}


def every_round(options: argparse.Namespace, side: str) -> int:
    return int(options.rounds)


def once(options: argparse.Namespace, side: str) -> int:
    return 1


def ours_every_round(options: argparse.Namespace, side: str) -> int:
    """Skip Apache Kafka, for figures whose bound is absolute."""
    return int(options.rounds) if side == OURS else 0


def ours_once(options: argparse.Namespace, side: str) -> int:
    """Run once on our side only, for slow measurements and for memory growth, which a JVM's fixed heap would hide."""
    return int(side == OURS)


def kills(options: argparse.Namespace, side: str) -> int:
    """Return how many leaders to kill. Apache Kafka gets a quarter as many, because its failover takes much longer."""
    return int(options.kills if side == OURS else max(1, options.kills // 4))


@dataclass(frozen=True)
class Measurement:
    """A measuring function, the number of its rounds on a side, and the cluster sizes that it supports."""

    run: Callable[[Side, int], Figures]
    times: Callable[[argparse.Namespace, str], int] = every_round
    brokers: tuple[int, ...] = (1, 3)


# In the order in which they run.
MEASUREMENTS = {
    "start": Measurement(start),
    "start-wheel": Measurement(start_wheel, brokers=(1,)),
    "throughput": Measurement(throughput),
    "small-records": Measurement(small_records),
    "single-records": Measurement(single_records),
    "cold-readers": Measurement(cold_readers),
    "producers": Measurement(producers),
    "flush": Measurement(flush),
    "kafka-tools": Measurement(kafka_tools),
    "share-consumers": Measurement(share_groups),
    "memory": Measurement(memory, once),
    "stalled-readers": Measurement(stalled_readers, once),
    "transactions": Measurement(commits, brokers=(3,)),
    "read-committed": Measurement(read_committed, brokers=(3,)),
    "move": Measurement(move, brokers=(3,)),
    "throttle": Measurement(throttle, brokers=(3,)),
    "kill-coordinator": Measurement(kill_coordinator, kills, (3,)),
    "transactional-ids": Measurement(transactional_ids, ours_once, (3,)),
    "group-joins": Measurement(group_joins),
    "large-requests": Measurement(many_partitions, ours_every_round),
    "maintenance": Measurement(stored_data, ours_once, (1,)),
    "kill": Measurement(kill, kills, (3,)),
    "kill-controller": Measurement(kill_controller, kills, (3,)),
    "stop": Measurement(stop, once, (3,)),
    "growth": Measurement(growth, once, (3,)),
    "kill-short-session": Measurement(kill_short_session, kills, (3,)),
    "nine-nodes": Measurement(nine_nodes, once, (3,)),
    "plan": Measurement(plan, ours_every_round, (3,)),
    "kill-in-shapes": Measurement(kill_in_shapes, kills, (3,)),
    "cut-off": Measurement(cut_off, once, (3,)),
    "secure": Measurement(secured),
}
