"""Starts, warms up and reuses the brokers of each side of a comparison: ours, Apache Kafka's, and a baseline.

A JVM compiles a code path only after thousands of calls, and is half as fast until then. So Kafka serves every kind of request
that is measured many times first. Python compiles nothing at run time, and the other sides get less of that load.
"""

import argparse
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from typing import Any, TypeVar

from confluent_kafka import Consumer, Producer

from bench.broker import measurements as measure
from bench.broker import secure
from bench.harness import network, record_loop
from bench.harness.brokers import (
    FSYNC,
    Broker,
    EarlierBroker,
    FloorServer,
    KafkaBroker,
    KafkaCluster,
    OurBroker,
    OurCluster,
    SecuredCluster,
    client_settings,
)
from bench.harness.memory import drop_page_cache
from bench.report.table import FLOOR, FSYNCING, HOSTS, OURS, RELEASE, THEIRS

MEGABYTE = 1_000_000
# The topic that warms up both sides. Cold readers later read it from the start.
LARGE_TOPIC = "warm-up"
# One-record requests to each of Kafka's brokers for a megabyte of --warm-up. The default gives 20,000, and the JVM's optimising
# compiler takes a method after 15,000 calls at most.
REQUESTS_PER_MEGABYTE, SMALL_PRODUCERS = 10, 4
# The shares of a warm-up that a side other than Kafka gets. Stalled readers need much data on secured brokers.
SMALL_SHARE, SECURE_SHARE = 0.1, 0.4
DELAY_MS = 1.0
KINDS: dict[int | str, dict[str, Callable[..., Broker]]] = {
    1: {
        OURS: OurBroker,
        THEIRS: KafkaBroker,
        FSYNCING: partial(KafkaBroker, FSYNC),
        FLOOR: FloorServer,
        RELEASE: partial(EarlierBroker, RELEASE),
    },
    3: {
        OURS: OurCluster,
        THEIRS: KafkaCluster,
        FSYNCING: partial(KafkaCluster, FSYNC),
    },
    HOSTS: {name: partial(network.SeparateHosts, name, DELAY_MS) for name in (OURS, THEIRS)},
}
T = TypeVar("T")


class Side:
    """The brokers of one side. After a failure, call `end` so that new ones are started."""

    def __init__(self, name: str, options: argparse.Namespace) -> None:
        self.name = name
        self.is_kafka = name in (THEIRS, FSYNCING)
        self.options = options
        self.total_bytes: int = options.megabytes * MEGABYTE
        # Starts new brokers as a context manager.
        self.fresh = KINDS[options.setup][name]
        # The side whose maximum is the unit of offered load: Kafka, if it takes part.
        self.reference = self
        self._network = network.new_network() if options.setup == HOSTS else None
        self._running: Broker | None = None
        self._prepared: dict[str, Any] = {}

    def pids(self) -> list[int]:
        """Return the process ids of the warmed-up brokers, if there are any."""
        return [] if self._running is None else self._running.pids

    def inside_network(self, action: Callable[[], T]) -> T:
        """Run `action` on the host of this side's clients."""
        return action() if self._network is None else network.run_in_network(self._network, action)

    def warm(self) -> Broker:
        """Return `running()`, after emptying the page cache."""
        broker = self.running()
        drop_page_cache()
        return broker

    def running(self) -> Broker:
        """Return running brokers that have already served load."""
        if self._running is None:
            self._running = broker = self.fresh()
            broker.__enter__()
            measure.first_record(broker)
            record_loop.verify_form(broker)
            if self.name != FLOOR:
                # On loopback our side needs the whole topic too, for its cold readers.
                has_cold_readers = self.name == OURS and self.options.setup != HOSTS
                share = 1 if self.is_kafka or has_cold_readers else SMALL_SHARE
                total = int(self.options.warm_up * MEGABYTE * share)
                measure.produce(broker, LARGE_TOPIC, 1000, total)
                measure.consume(broker, LARGE_TOPIC, total // 2000, 1000)
                self._send_small_requests(broker)
        return self._running

    def secured(self) -> SecuredCluster:
        """Return warmed-up brokers with TLS, logins and ACLs. The side must have no other brokers."""
        if self._running is None:
            self._running = broker = SecuredCluster(self.name, self.options.brokers).__enter__()
            record_loop.verify_form(broker)
            secure.warm_up(broker, int(self.options.warm_up * MEGABYTE * (1 if self.is_kafka else SECURE_SHARE)))
            if self.options.brokers == 1:  # Three secured brokers are measured with large requests only.
                self._send_small_requests(broker)
        assert isinstance(self._running, SecuredCluster)
        drop_page_cache()
        return self._running

    def prepared(self, name: str, prepare: Callable[[], T]) -> T:
        """Return the result of `prepare`, which is called only once while the same brokers run."""
        if name not in self._prepared:
            result = prepare()
            self._prepared[name] = result
        return self._prepared[name]

    def end(self) -> None:
        broker, self._running, self._prepared = self._running, None, {}
        if broker is not None:
            broker.__exit__(None, None, None)

    def _send_small_requests(self, broker: Broker) -> None:
        """Produce records one to a request, while a consumer's fetches wait for them."""
        share = 1 if self.is_kafka else SMALL_SHARE
        each = int(self.options.warm_up * REQUESTS_PER_MEGABYTE * self.options.brokers * share / SMALL_PRODUCERS)
        topic, one_by_one = "bench-small-requests", {"acks": "all", "linger.ms": 0, "batch.num.messages": 1, "max.in.flight": 1}
        measure.create_topic(broker, topic)
        with (
            ThreadPoolExecutor(SMALL_PRODUCERS) as pool,
            closing(Consumer(client_settings(broker) | measure.CONSUMER)) as consumer,
        ):
            for _ in range(SMALL_PRODUCERS):
                producer = Producer(client_settings(broker) | one_by_one)
                pool.submit(measure.send, producer, topic, measure.SINGLE_BYTES, each, lambda *_: None)
            measure.read_all(consumer, topic, each * SMALL_PRODUCERS)
        measure.delete_topic(broker, topic)


def sides_of(options: argparse.Namespace) -> list[Side]:
    """Return the sides of a run. Raises NotRun if it needs network namespaces and cannot have them."""
    sides = {name: Side(name, options) for name in KINDS[options.setup] if name != THEIRS or not options.ours_only}
    sides[OURS].reference = sides.get(THEIRS, sides[OURS])
    return list(sides.values())
