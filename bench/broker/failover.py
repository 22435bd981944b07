"""Measures failover: how long writes pause when a partition's leader fails, and how soon a thousand new partitions accept them.

After a failure, all acknowledged records are read again, and a missing one fails the measurement.
"""

import os
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import pairwise
from typing import TypeVar

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.failures import Failure
from tinykraft_wire.protocol.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    PartitionData,
    TopicData,
)
from tinykraft_wire.protocol.messages.produce import ProduceResponse
from tinykraft_wire.record.builder import build_batch

from bench.broker.measurements import delete_topic
from bench.harness.brokers import Broker
from bench.harness.senders import PRODUCE_VERSION, produce_request
from bench.harness.usage import cpu_seconds
from bench.report.table import Figures

TIMEOUT_SECONDS = 120.0
RATE = 200
QUIET_SECONDS = 1.0
NEW_PARTITIONS = 1000
# Brokers have finished their background work when they use less than this share of a core. Kafka may never get there.
QUIET_SHARE, QUIET_WAITS_MAX = 0.5, 8
NODES = (1, 2, 3)
# Producer settings that keep the client's own backoff out of the measured failover time.
QUICK_RETRIES: dict[str, object] = {
    # Connected to all from the start. Otherwise a client that knows only the stopped broker asks it again after its
    # requests have timed out, which takes another 10 s.
    "enable.sparse.connections": False,
    "topic.metadata.refresh.fast.interval.ms": 20,
    "retry.backoff.ms": 20,
    "retry.backoff.max.ms": 100,
    "reconnect.backoff.ms": 20,
    "reconnect.backoff.max.ms": 100,
}
T = TypeVar("T")


def controller_of(broker: Broker) -> int:
    """Return the node id of the active controller."""

    def ask() -> int:
        with Connections(broker.bootstrap_servers, "bench") as connections:
            topics = [TopicData(topic_name="__cluster_metadata", partitions=[PartitionData(partition_index=0)])]
            answer = connections.any().ask(DescribeQuorumRequest(topics=topics), DescribeQuorumResponse)
            return answer.topics[0].partitions[0].leader_id

    return poll_until(ask, lambda leader: leader > 0)


def poll_until(probe: Callable[[], T], accept: Callable[[T], bool]) -> T:
    """Call `probe` every 50 ms until `accept` approves its result, and return that. Kafka errors are retried."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        try:
            found = probe()
            if accept(found):
                return found
        except (KafkaException, Failure):
            pass
        time.sleep(0.05)
    raise TimeoutError("the cluster did not settle")


def create_led_by(broker: Broker, topic: str, leader: int) -> None:
    """Create a topic of one partition whose preferred leader is a given broker."""
    replicas = [leader, *(node for node in NODES if node != leader)][: len(NODES)]
    admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
    for future in admin.create_topics([NewTopic(topic, 1, replica_assignment=[replicas])]).values():
        future.result()
    poll_until(lambda: leader_and_isr(broker, topic), lambda state: state[0] == leader and len(state[1]) == len(NODES))


def leader_and_isr(broker: Broker, topic: str) -> tuple[int, list[int]]:
    """Return the leader and the in-sync replicas of a topic's first partition."""
    admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers, "log_level": 0})
    partition = admin.list_topics(topic, timeout=5).topics[topic].partitions[0]
    return partition.leader, list(partition.isrs)


class SteadyProducer:
    """A producer that sends single records at a steady rate and records the time of each acknowledgement."""

    def __init__(self, broker: Broker, topic: str) -> None:
        self.acknowledged: dict[bytes, float] = {}
        self.failures: list[KafkaError] = []
        self._topic = topic
        self._stop = threading.Event()
        self._producer = Producer(
            {
                "bootstrap.servers": broker.bootstrap_servers,
                "acks": "all",
                "enable.idempotence": True,
                "linger.ms": 0,
                "log_level": 0,
                **QUICK_RETRIES,
            }
        )
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        number = 0
        due = time.monotonic()
        while not self._stop.is_set():
            value = number.to_bytes(8, "big") + os.urandom(92)
            self._producer.produce(self._topic, value, partition=0, on_delivery=self._delivered)
            number += 1
            due += 1 / RATE
            self._producer.poll(max(0.0, due - time.monotonic()))
        if self._producer.flush(TIMEOUT_SECONDS):
            raise RuntimeError("records were left")

    def _delivered(self, error: KafkaError | None, message: Message) -> None:
        if error is None:
            self.acknowledged[message.value() or b""] = time.monotonic()
        else:
            self.failures.append(error)

    def end(self) -> None:
        self._stop.set()
        self._thread.join()

    def gap_after(self, moment: float) -> float:
        """Return the seconds from `moment` to the next acknowledgement, or infinity if there is none yet."""
        later = [at for at in list(self.acknowledged.values()) if at > moment]
        return min(later) - moment if later else float("inf")


def verify_acknowledged(broker: Broker, topic: str, expected: dict[bytes, float]) -> None:
    """Read all acknowledged records. Raises RuntimeError if one is missing."""
    settings = {"group.id": "again", "enable.auto.commit": False}
    consumer = Consumer({"bootstrap.servers": broker.bootstrap_servers, "log_level": 0, **settings})
    try:
        consumer.assign([TopicPartition(topic, 0, 0)])
        lost = set(expected)
        deadline = time.monotonic() + TIMEOUT_SECONDS
        # Not up to the end offset: a former leader that was cut off may still answer with its own.
        while lost and time.monotonic() < deadline:
            # When asked for more records than exist, consume() waits for its whole time-out.
            lost -= {message.value() for message in consumer.consume(1000, timeout=QUIET_SECONDS) if message.error() is None}
        if lost:
            raise RuntimeError(f"{broker.name}: {len(lost)} of {len(expected)} acknowledged records are lost")
    finally:
        consumer.close()


def break_leader(
    broker: Broker,
    topic: str,
    inject_fault: Callable[[int], None],
    recover: Callable[[int], None],
    *,
    controller: bool = False,
) -> float:
    """Call `inject_fault` with the node id of a leader under load, and return the longest gap between acknowledgements.

    `recover` repairs that node afterwards. With `controller`, the leader is also the active controller.
    """
    active = controller_of(broker)
    victim = active if controller else next(node for node in NODES if node != active)
    create_led_by(broker, topic, victim)
    producer = SteadyProducer(broker, topic)
    try:
        poll_until(lambda: len(producer.acknowledged), lambda count: count > RATE)
        moment = time.monotonic()
        inject_fault(victim)
        poll_until(lambda: producer.gap_after(moment), lambda gap: gap < TIMEOUT_SECONDS)
        time.sleep(QUIET_SECONDS)
    finally:
        producer.end()
        recover(victim)
    if producer.failures:
        raise RuntimeError(f"{broker.name}: {len(producer.failures)} records failed: {producer.failures[0]}")
    poll_until(lambda: leader_and_isr(broker, topic), lambda state: len(state[1]) == len(NODES))
    verify_acknowledged(broker, topic, producer.acknowledged)
    # Acknowledgements sent just before the kill may arrive just after it, so the gap starts at the last of these.
    times = sorted(at for at in producer.acknowledged.values() if at > moment - 0.1)
    return max((b - a for a, b in pairwise(times)), default=float("inf"))


def create_partitions(broker: Broker, topic: str) -> Figures:
    """Measure the seconds until 1,000 new partitions have leaders, and until each has acknowledged a record with acks=all.

    A broker lists a partition before it has created the log. The brokers are left without the partitions, and idle.
    """
    began = time.monotonic()
    listed_seconds = _seconds_to_create(broker, topic)
    with ThreadPoolExecutor(len(NODES)) as pool:
        written = sum(pool.map(partial(_write_to_led_partitions, broker, topic), NODES))
    writable_seconds = time.monotonic() - began
    if written != NEW_PARTITIONS:
        raise RuntimeError(f"{broker.name}: {written} of {NEW_PARTITIONS} partitions were written to")
    _wait_until_quiet(broker)
    delete_topic(broker, topic)
    _wait_until_quiet(broker)
    return {"1,000 partitions created, s": listed_seconds, "1,000 partitions created and written to, s": writable_seconds}


def _write_to_led_partitions(broker: Broker, topic: str, node_id: int) -> int:
    """Write a record to each partition that a broker leads, retrying those that refuse it. Return their number."""
    batch = build_batch([(None, b"x")], time.time_ns() // 1_000_000)
    with Connections(broker.bootstrap_servers, "bench") as connections:
        partitions = poll_until(lambda: connections.metadata([topic]).topics[0].partitions, bool)
        led = {partition.partition_index for partition in partitions if partition.leader_id == node_id}
        written: set[int] = set()

        def write_the_rest() -> bool:
            request = produce_request(topic, led - written, batch)
            (response,) = connections.node(node_id).ask(request, ProduceResponse, version_max=PRODUCE_VERSION).responses
            written.update(partition.index for partition in response.partition_responses if not partition.error_code)
            return written == led

        poll_until(write_the_rest, bool)
    return len(written)


def _seconds_to_create(broker: Broker, topic: str) -> float:
    admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
    began = time.monotonic()
    for future in admin.create_topics([NewTopic(topic, NEW_PARTITIONS, 3)], operation_timeout=60).values():
        future.result(TIMEOUT_SECONDS)
    _wait_for_leaders(admin, topic)
    return time.monotonic() - began


def _wait_for_leaders(admin: AdminClient, topic: str) -> None:
    def all_have_leaders() -> bool:
        partitions = admin.list_topics(topic, timeout=30).topics[topic].partitions.values()
        return len(partitions) == NEW_PARTITIONS and all(p.leader > 0 for p in partitions)

    poll_until(all_have_leaders, bool)


def _wait_until_quiet(broker: Broker) -> None:
    for _ in range(QUIET_WAITS_MAX):
        before = cpu_seconds(broker.pids)
        time.sleep(QUIET_SECONDS)
        if cpu_seconds(broker.pids) - before < QUIET_SHARE * QUIET_SECONDS:
            return
