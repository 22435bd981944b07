"""Measures Kafka transactions: commit rate, `read_committed` throughput, coordinator failover, and memory per transactional id.

librdkafka uses the older transaction protocol, and the Java client (Commits.java) uses version 2. The committed records are read
again and counted.
"""

import os
import statistics
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path

from confluent_kafka import Consumer, KafkaException, Producer
from peers.java import compiled, run_program
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.client.wire import Connection
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.find_coordinator import Coordinator, FindCoordinatorRequest, FindCoordinatorResponse
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse

from bench.broker.failover import NODES, QUICK_RETRIES, QUIET_SECONDS, leader_and_isr, poll_until
from bench.broker.measurements import (
    CONSUMER,
    IDLE_SETTLE_SECONDS,
    LARGE_FETCHES,
    PARTITIONS,
    PRODUCER,
    TIMEOUT_SECONDS,
    create_topic,
    delete_topic,
    percentile,
    read_all,
)
from bench.harness.brokers import BreakableCluster, Broker
from bench.harness.jit import cpu_seconds_without_jit
from bench.harness.memory import resident_free_memory
from bench.harness.usage import resident_mb
from bench.report.table import Figures

JAVA_SOURCE = Path(__file__).with_name("Commits.java")
RECORDS, RECORD_BYTES = 100, 100
# The size of the transactions in the `read_committed` measurement.
LARGE_RECORDS, LARGE_RECORD_BYTES = 1000, 1000
ABORT_EVERY, READINGS = 10, 3
# The first transactions of a producer open its connections.
UNCOUNTED_SECONDS = 1.0
WARM_UP_PRODUCERS, WARM_UP_SECONDS = 8, 15.0
IDS, IDS_PER_REQUEST, CONNECTIONS_PER_BROKER = 100_000, 1000, 16
COMMITS_BEFORE_KILL = 50
TRANSACTION_KEY = 1


class Committer:
    """A librdkafka producer of transactions, each of which writes to all partitions of a topic."""

    def __init__(self, broker: Broker, topic: str, transactional_id: str, settings: dict[str, object] | None = None) -> None:
        own = {"bootstrap.servers": broker.bootstrap_servers, "transactional.id": transactional_id, "log_level": 0}
        self._producer = Producer({**PRODUCER, **own, **(settings or {})})
        self._producer.init_transactions(TIMEOUT_SECONDS)
        self._producer.list_topics(topic, timeout=TIMEOUT_SECONDS)
        self._topic = topic
        # When each commit was asked for, and when it was done.
        self.commits: list[tuple[float, float]] = []

    def write(self, records: int, value: bytes, *, commit: bool = True) -> None:
        self._producer.begin_transaction()
        for index in range(records):
            self._producer.produce(self._topic, value, partition=index % PARTITIONS)
        if not commit:
            # Else the client would drop the records, and the reader would have none to skip.
            self._producer.flush(TIMEOUT_SECONDS)
            self._producer.abort_transaction(TIMEOUT_SECONDS)
            return
        began = time.monotonic()
        try:
            self._producer.commit_transaction(TIMEOUT_SECONDS)
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
            self._producer.abort_transaction(TIMEOUT_SECONDS)
        else:
            self.commits.append((began, time.monotonic()))

    def commit_until(self, is_done: Callable[[], bool]) -> None:
        value = os.urandom(RECORD_BYTES)
        while not is_done():
            self.write(RECORDS, value)

    def commit_for(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        self.commit_until(lambda: time.monotonic() > end)


def warm_up(broker: Broker) -> None:
    """Commit thousands of transactions with each protocol, so that a JVM has compiled that code."""
    topic = "transactions-warm-up"
    create_topic(broker, topic)
    with ThreadPoolExecutor(WARM_UP_PRODUCERS) as pool:
        names = [f"{topic}-{number}" for number in range(WARM_UP_PRODUCERS)]
        list(pool.map(lambda name: Committer(broker, topic, name).commit_for(WARM_UP_SECONDS), names))
    _java_commits(broker, topic, WARM_UP_SECONDS, WARM_UP_PRODUCERS)
    delete_topic(broker, topic)


def commits(broker: Broker, topic: str, seconds: float) -> Figures:
    """Measure one producer that commits transactions back to back, first with librdkafka and then with the Java client."""
    create_topic(broker, topic)
    committer = Committer(broker, topic, topic)
    cpu = cpu_seconds_without_jit(broker.pids)
    committer.commit_for(UNCOUNTED_SECONDS + seconds)
    used = cpu_seconds_without_jit(broker.pids) - cpu
    of_java = _java_commits(broker, topic, UNCOUNTED_SECONDS + seconds, 1)
    _read_committed(broker, topic, RECORDS * (len(committer.commits) + len(of_java)))
    delete_topic(broker, topic)
    cost = {"CPU of a transaction, ms": used * 1000 / len(committer.commits)}
    return _commit_figures("", committer.commits) | cost | _commit_figures(" (Java)", of_java)


def _java_commits(broker: Broker, topic: str, seconds: float, producers: int) -> list[tuple[float, float]]:
    arguments = map(str, (broker.bootstrap_servers, topic, seconds, producers, RECORDS, RECORD_BYTES, PARTITIONS))
    done = run_program("Commits", *arguments, classes=[compiled(JAVA_SOURCE)], timeout_seconds=seconds + TIMEOUT_SECONDS)
    if done.returncode != 0:
        raise RuntimeError(f"{broker.name}: {done.stderr}")
    lines = [line.split() for line in done.stdout.splitlines() if line.startswith("commit ")]
    return [(int(began) / 1e9, int(ended) / 1e9) for _, began, ended in lines]


def _commit_figures(client: str, times: list[tuple[float, float]]) -> Figures:
    counted = [(began, ended) for began, ended in times if began > times[0][0] + UNCOUNTED_SECONDS]
    waits = [(ended - began) * 1000 for began, ended in counted]
    return {
        f"transactions of 100 records{client}, per s": (len(counted) - 1) / (counted[-1][1] - counted[0][1]),
        f"commit p50{client}, ms": percentile(waits, 0.5),
        f"commit p99{client}, ms": percentile(waits, 0.99),
    }


def write_transactions(broker: Broker, total_bytes: int) -> dict[str, tuple[str, int]]:
    """Fill a topic without aborted transactions, and one with a tenth. Return each topic and its committed records, by figure."""
    topics, value = {}, os.urandom(LARGE_RECORD_BYTES)
    for name, aborts in [("read_committed 1 kB, MB/s", False), ("read_committed 1 kB, a tenth aborted, MB/s", True)]:
        topic = f"read-committed-{aborts}".lower()
        create_topic(broker, topic)
        committer = Committer(broker, topic, topic)
        for number in range(total_bytes // (LARGE_RECORDS * LARGE_RECORD_BYTES)):
            committer.write(LARGE_RECORDS, value, commit=not aborts or number % ABORT_EVERY != 0)
        topics[name] = topic, LARGE_RECORDS * len(committer.commits)
    return topics


def read_committed(broker: Broker, topics: dict[str, tuple[str, int]]) -> Figures:
    """Measure the committed bytes read per second from the topics of `write_transactions`."""
    figures = {}
    for name, (topic, records) in topics.items():
        # The first reading fills the page cache for the others.
        _read_committed(broker, topic, records)
        # Most of the time goes to the client's first use of its memory.
        with resident_free_memory(2 * records * LARGE_RECORD_BYTES):
            seconds = statistics.median(_read_committed(broker, topic, records) for _ in range(READINGS))
        figures[name] = records * LARGE_RECORD_BYTES / 1e6 / seconds
    return figures


def _read_committed(broker: Broker, topic: str, expected: int) -> float:
    """Return the seconds that it takes to read `expected` records. Raises RuntimeError if there are fewer or more."""
    settings = {"bootstrap.servers": broker.bootstrap_servers, "isolation.level": "read_committed"}
    consumer = Consumer({**settings, **CONSUMER, **LARGE_FETCHES})
    try:
        began = time.monotonic()
        read_all(consumer, topic, expected)
        seconds = time.monotonic() - began
        if consumer.poll(0.2) is not None:
            raise RuntimeError(f"{broker.name}: more than the {expected} committed records came back")
        return seconds
    finally:
        consumer.close()


def kill_coordinator(broker: BreakableCluster, topic: str) -> Figures:
    """Kill a producer's coordinator, which also leads one of its partitions, and measure the longest gap between commits."""
    create_topic(broker, topic)
    committer = Committer(broker, topic, topic, QUICK_RETRIES)
    victim = _coordinators(broker, [topic])[0].node_id
    stop = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        job = pool.submit(committer.commit_until, stop.is_set)
        try:
            poll_until(lambda: job.done() or len(committer.commits) > COMMITS_BEFORE_KILL, bool)
            moment = time.monotonic()
            broker.kill(victim)
            # Wait for two commits: the first may have been decided before the kill, and the second waits for its markers.
            poll_until(lambda: job.done() or sum(began > moment for began, _ in committer.commits) >= 2, bool)
            time.sleep(QUIET_SECONDS)
        finally:
            stop.set()
    broker.start(victim)
    job.result()
    poll_until(lambda: leader_and_isr(broker, topic), lambda state: len(state[1]) == len(NODES))
    _read_committed(broker, topic, RECORDS * len(committer.commits))
    gaps = [after - before for (_, before), (_, after) in pairwise(committer.commits) if after > moment]
    return {"coordinator killed, s without a commit": max(gaps)}


def _coordinators(broker: Broker, transactional_ids: list[str]) -> list[Coordinator]:
    def ask() -> list[Coordinator]:
        with Connections(broker.bootstrap_servers, "bench") as connections:
            request = FindCoordinatorRequest(key_type=TRANSACTION_KEY, coordinator_keys=transactional_ids)
            return connections.any().ask(request, FindCoordinatorResponse).coordinators

    return poll_until(ask, lambda found: all(coordinator.error_code == ErrorCode.NONE for coordinator in found))


def memory_of_ids(broker: Broker) -> Figures:
    """Measure a broker's memory growth when 100,000 transactional ids of 40 characters are initialised."""
    by_address: dict[tuple[str, int], list[str]] = defaultdict(list)
    for first in range(0, IDS, IDS_PER_REQUEST):
        for coordinator in _coordinators(broker, [f"bench-{number:034}" for number in range(first, first + IDS_PER_REQUEST)]):
            by_address[coordinator.host, coordinator.port].append(coordinator.key)
    time.sleep(IDLE_SETTLE_SECONDS)
    before = resident_mb(broker.pids)
    shares = [
        (address, names[start::CONNECTIONS_PER_BROKER])
        for address, names in by_address.items()
        for start in range(CONNECTIONS_PER_BROKER)
    ]
    with ThreadPoolExecutor(len(shares)) as pool:
        list(pool.map(lambda share: _init_all(*share), shares))
    time.sleep(IDLE_SETTLE_SECONDS)
    return {"memory for 100,000 transactional ids, MB": (resident_mb(broker.pids) - before) / len(broker.pids)}


def _init_all(address: tuple[str, int], transactional_ids: list[str]) -> None:
    connection = Connection(*address, "bench")
    try:
        for name in transactional_ids:
            request = InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=60_000)
            poll_until(
                lambda request=request: connection.ask(request, InitProducerIdResponse).error_code, lambda error: error == 0
            )
    finally:
        connection.close()
