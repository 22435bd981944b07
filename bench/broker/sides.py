"""Starts, warms up and reuses the brokers of each side of a comparison: ours, and Apache Kafka's without and with fsync.

A JVM compiles a code path only after thousands of calls, and is half as fast until then. So Kafka serves every kind of request
that is measured many times first. Python compiles nothing at run time, and our side gets less of that load.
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
from bench.harness import record_loop
from bench.harness.brokers import (
    FSYNC,
    Broker,
    KafkaBroker,
    KafkaCluster,
    OurBroker,
    OurCluster,
    SecuredCluster,
    client_settings,
)
from bench.harness.memory import drop_page_cache
from bench.report.table import FSYNCING, OURS, THEIRS

MEGABYTE = 1_000_000
# The topic that warms up both sides.
LARGE_TOPIC = "warm-up"
# One-record requests to each of Kafka's brokers for a megabyte of --warm-up. The default gives 20,000, and the JVM's optimising
# compiler takes a method after 15,000 calls at most.
REQUESTS_PER_MEGABYTE, SMALL_PRODUCERS = 10, 4
# Our side gets these shares of the small requests, and of the data of a secured broker's warm-up.
SMALL_SHARE, SECURE_SHARE = 0.1, 0.4
KINDS: dict[int, dict[str, Callable[..., Broker]]] = {
    1: {
        OURS: OurBroker,
        THEIRS: KafkaBroker,
        FSYNCING: partial(KafkaBroker, FSYNC),
    },
    3: {
        OURS: OurCluster,
        THEIRS: KafkaCluster,
        FSYNCING: partial(KafkaCluster, FSYNC),
    },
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
        self.fresh = KINDS[options.brokers][name]
        self._running: Broker | None = None
        self._prepared: dict[str, Any] = {}

    def pids(self) -> list[int]:
        """Return the process ids of the warmed-up brokers, if there are any."""
        return [] if self._running is None else self._running.pids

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
            total = self.options.warm_up * MEGABYTE
            measure.produce(broker, LARGE_TOPIC, 1000, total)
            measure.consume(broker, LARGE_TOPIC, total // 2000, 1000)
            self._send_small_requests(broker)
        return self._running

    def secured(self) -> SecuredCluster:
        """Return a warmed-up broker with TLS, logins and ACLs. The side must have no other brokers."""
        if self._running is None:
            self._running = broker = SecuredCluster(self.name).__enter__()
            record_loop.verify_form(broker)
            secure.warm_up(broker, int(self.options.warm_up * MEGABYTE * (1 if self.is_kafka else SECURE_SHARE)))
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
