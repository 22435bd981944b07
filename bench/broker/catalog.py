"""The measurements of `./board bench`, by their names for `--only`, and the brokers of one side.

Owns the list of measurements, with the number of brokers and runs for each, and starting, warming up and replacing the brokers.
The modules called here do the measuring.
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
    Breakable,
    Broker,
    OurBroker,
    OurCluster,
    Secured,
    Shaped,
    TheirBroker,
    TheirCluster,
    installed_wheel,
)
from bench.harness.memory import settle_disk
from bench.report.table import OURS, SHAPES, Figures

MEGABYTE = 1_000_000
# The topic that warms up both sides. Cold readers later read it from the start.
LARGE_TOPIC = "warm-up"
# Kafka has no lower bound. With much less, a pause of the disk or the garbage collector would fence a healthy broker.
SHORT_SESSION = {"broker.session.timeout.ms": "1000", "broker.heartbeat.interval.ms": "200"}
# Secured brokers get these shares of --warm-up and --megabytes: TLS makes both sides slower.
SECURE_WARM_UP, SECURE_ROUND = 0.4, 0.5
# What moves without a throttle and with one, as multiples of --megabytes.
MOVED, THROTTLED = 5, 0.5
KINDS = {1: (OurBroker, TheirBroker), 3: (OurCluster, TheirCluster)}
Kind = type[OurBroker] | type[OurCluster] | type[TheirBroker]


class Side:
    """The brokers of one side. A failure may leave them in any state: call `end`, and the next measurement gets new ones."""

    def __init__(self, kind: Kind, options: argparse.Namespace) -> None:
        self.name = kind.name
        self.options = options
        self._kind = kind
        self._warm: Broker | None = None
        self._warm_for_transactions: Broker | None = None

    def fresh(self) -> Broker:
        """New brokers, as a context manager. Warm ones are stopped first: the machine has no room for both."""
        self.end()
        return self._kind()

    def with_short_session(self) -> Breakable:
        self.end()
        assert issubclass(self._kind, OurCluster | TheirCluster)
        return self._kind(SHORT_SESSION)

    def warm(self) -> Broker:
        """A running broker that has already served load: a cold JVM is half as fast."""
        if self._warm is None or isinstance(self._warm, Secured):
            self.end()
            self._warm = broker = self._kind()
            broker.__enter__()
            measure.first_record(broker)
            measure.produce(broker, LARGE_TOPIC, 1000, self.options.warm_up * MEGABYTE)
        settle_disk()
        return self._warm

    def secured(self) -> Secured:
        """As `warm`, with TLS, logins and ACLs."""
        if not isinstance(self._warm, Secured):
            self.end()
            self._warm = Secured(self.name, self.options.brokers).__enter__()
            secure.warm_up(self._warm, int(self.options.warm_up * MEGABYTE * SECURE_WARM_UP))
        settle_disk()
        return self._warm

    def warm_cluster(self) -> Breakable:
        """As `warm`, with three brokers."""
        broker = self.warm()
        assert isinstance(broker, OurCluster | TheirCluster)
        return broker

    def warm_for_transactions(self) -> Breakable:
        """As `warm_cluster`, and it has served transactions too."""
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
    """Heartbeats take the time, so a cold JVM is no slower."""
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
    return _silence("leader killed", failover.break_leader(broker, f"kill-{number}", broker.kill, broker.start))


def kill_controller(side: Side, number: int) -> Figures:
    broker = side.warm_cluster()
    silence = failover.break_leader(broker, f"kill-controller-{number}", broker.kill, broker.start, controller=True)
    return _silence("leader killed that is the controller", silence)


def kill_short_session(side: Side, number: int) -> Figures:
    with side.with_short_session() as broker:
        measure.first_record(broker)
        silence = failover.break_leader(broker, "kill", broker.kill, broker.start)
    return _silence("leader killed, sessions of 1 s", silence)


def stop(side: Side, number: int) -> Figures:
    broker = side.warm_cluster()
    return _silence("leader stopped (SIGSTOP)", failover.break_leader(broker, f"stop-{number}", broker.pause, broker.resume))


def cut_off(side: Side, number: int) -> Figures:
    side.end()
    with network.SwitchedCluster(side.name) as broker:

        def measured() -> float:
            broker.start()
            measure.first_record(broker)
            return failover.break_leader(broker, "cut", broker.cut, broker.join)

        return _silence("leader cut off (packets dropped)", network.inside(broker.switch, measured))


def growth(side: Side, number: int) -> Figures:
    return failover.growth(side.warm_cluster(), number)


def move(side: Side, number: int) -> Figures:
    return reassignment.move(side.warm(), f"move-{number}", side.options.megabytes * MEGABYTE * MOVED)


def throttle(side: Side, number: int) -> Figures:
    return reassignment.throttled_move(side.warm(), f"throttle-{number}", int(side.options.megabytes * MEGABYTE * THROTTLED))


def nine_nodes(side: Side, number: int) -> Figures:
    side.end()
    with Shaped(side.name, len(reassignment.RACKS), controllers=3, racks=reassignment.RACKS) as broker:
        return reassignment.idle_memory(broker) | reassignment.rebalance(broker, "rebalanced")


def plan(side: Side, number: int) -> Figures:
    return reassignment.planning_time()


def kill_in_shapes(side: Side, number: int) -> Figures:
    """Among combined nodes the victim is also the active controller, which is the harder case."""
    side.end()
    figures: Figures = {}
    for shape, (controllers, count) in SHAPES.items():
        with Shaped(side.name, count, controllers=controllers) as broker:
            silence = failover.break_leader(broker, "kill", broker.nodes.kill, None, controller=not controllers)
        figures |= _silence(f"leader killed, {shape}", silence)
    return figures


def secured(side: Side, number: int) -> Figures:
    broker = side.secured()
    figures = secure.throughput(broker, number, int(side.options.megabytes * MEGABYTE * SECURE_ROUND))
    if side.options.brokers == 1:
        figures |= secure.cost_of_acls(broker, number) | secure.logins(broker, number)
        # Once: later readers would find the memory that the first have freed.
        figures |= secure.stalled_readers(broker) if number == 0 else {}
    return figures


def stored_data(side: Side, number: int) -> Figures:
    side.end()
    return maintenance.longest_waits()


def _silence(what: str, seconds: float) -> Figures:
    return {f"{what}, s without acknowledgement": seconds}


def every_round(options: argparse.Namespace, side: str) -> int:
    return int(options.rounds)


def once(options: argparse.Namespace, side: str) -> int:
    return 1


def ours_alone(options: argparse.Namespace, side: str) -> int:
    """For a bound that needs no comparison."""
    return int(options.rounds) if side == OURS else 0


def ours_once(options: argparse.Namespace, side: str) -> int:
    """For what takes minutes; and for the growth of memory, which says nothing about a JVM whose heap has a fixed size."""
    return int(side == OURS)


def kills(options: argparse.Namespace, side: str) -> int:
    """How many brokers to kill: a quarter for Apache Kafka, which takes much longer."""
    return int(options.kills if side == OURS else max(1, options.kills // 4))


@dataclass(frozen=True)
class Measurement:
    """A function above, and how often it runs on a side. The figures of one measurement have adjacent rows."""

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
    "large-requests": Measurement(many_partitions, ours_alone),
    "maintenance": Measurement(stored_data, ours_once, (1,)),
    "kill": Measurement(kill, kills, (3,)),
    "kill-controller": Measurement(kill_controller, kills, (3,)),
    "stop": Measurement(stop, once, (3,)),
    "growth": Measurement(growth, once, (3,)),
    "kill-short-session": Measurement(kill_short_session, kills, (3,)),
    "nine-nodes": Measurement(nine_nodes, once, (3,)),
    "plan": Measurement(plan, ours_alone, (3,)),
    "kill-in-shapes": Measurement(kill_in_shapes, kills, (3,)),
    "cut-off": Measurement(cut_off, once, (3,)),
    "secure": Measurement(secured),
}
