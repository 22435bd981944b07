"""The basic broker measurements (start, memory, throughput, latency), and client helpers that the others share.

The client is confluent-kafka (librdkafka) on both sides, so differences come from the broker. Values are random and not
compressed. The consumer counts all produced records.
"""

import os
import time
from collections.abc import Callable

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from bench.harness.brokers import Broker, client_settings
from bench.harness.jit import cpu_seconds_without_jit
from bench.harness.usage import resident_mb
from bench.report.table import Figures

PARTITIONS = 3
RUN = 1000  # records in a row per partition
TIMEOUT_SECONDS = 120.0
SINGLE_RATE, SINGLE_BYTES = 250, 100
IDLE_SETTLE_SECONDS = 2.0
# Settings of producers that send as fast as they can.
PRODUCER = {
    "acks": "all",
    "linger.ms": 5,
    "batch.size": 131072,
    "batch.num.messages": 100000,
    "queue.buffering.max.messages": 500000,
}
# Settings of consumers that read as fast as they can. By default librdkafka pauses for a second when it holds 100,000 records:
# that would measure the client.
CONSUMER = {"group.id": "bench", "enable.auto.commit": False, "fetch.queue.backoff.ms": 0, "queued.min.messages": 10_000_000}
# The queue has room for a whole round: while it is full, a client without that pause spins.
LARGE_FETCHES = {"queued.max.messages.kbytes": 1024 * 1024, "max.partition.fetch.bytes": 4 * 1024 * 1024}


def first_record(broker: Broker) -> Figures:
    """Measure the seconds from the start of the process to the first acknowledged record."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    # While the cluster is forming, a broker may answer that the topic is unknown, and the client accepts that.
    while (error := _produce_one(broker)) is not None:
        if time.monotonic() > deadline:
            raise KafkaException(error)
    return {"start to first acknowledged record, s": time.monotonic() - broker.started_at}


def _produce_one(broker: Broker) -> KafkaError | None:
    """Produce a record with a new client that retries quickly; returns the error, if any."""
    producer = Producer(
        {
            "bootstrap.servers": broker.bootstrap_servers,
            "acks": "all",
            "linger.ms": 0,
            "reconnect.backoff.ms": 5,
            "reconnect.backoff.max.ms": 20,
            "retry.backoff.ms": 5,
            "retry.backoff.max.ms": 20,
            "topic.metadata.refresh.fast.interval.ms": 10,
            "log_level": 0,
        }
    )
    answers: list[KafkaError | None] = []
    producer.produce("first", b"x", on_delivery=lambda error, _: answers.append(error))
    if producer.flush(TIMEOUT_SECONDS):
        raise RuntimeError(f"{broker.name}: no answer to the first record within {TIMEOUT_SECONDS:g} s")
    return answers[0]


def idle_memory(broker: Broker) -> Figures:
    time.sleep(IDLE_SETTLE_SECONDS)
    return {"memory idle, MB": resident_mb(broker.pids) / len(broker.pids)}


def produce(broker: Broker, topic: str, record_bytes: int, total_bytes: int) -> Figures:
    """Measure produce throughput and CPU time with 128 kB batches and acks=all."""
    create_topic(broker, topic)
    failures: list[KafkaError] = []

    def delivered(error: KafkaError | None, _: Message) -> None:
        if error is not None:
            failures.append(error)

    producer = Producer({**client_settings(broker), **PRODUCER, "queue.buffering.max.kbytes": 262144})
    count = total_bytes // record_bytes
    cpu, began = cpu_seconds_without_jit(broker.pids), time.monotonic()
    left = send(producer, topic, record_bytes, count, delivered)
    seconds, used = time.monotonic() - began, cpu_seconds_without_jit(broker.pids) - cpu
    if left or failures:
        raise RuntimeError(f"{broker.name}: {left} records left, {len(failures)} failed: {failures[:3]}")
    size = size_name(record_bytes)
    gigabytes = count * record_bytes / 1e9
    return {f"produce {size}, MB/s": gigabytes * 1000 / seconds, f"produce {size}, CPU-s per GB": used / gigabytes}


def size_name(record_bytes: int) -> str:
    return "1 kB" if record_bytes == 1000 else f"{record_bytes} B"


def send(
    producer: Producer, topic: str, record_bytes: int, count: int, delivered: Callable[[KafkaError | None, Message], None]
) -> int:
    """Send as fast as the producer accepts records; returns how many were not delivered in time."""
    values = [os.urandom(record_bytes) for _ in range(64)]
    for index in range(count):
        while True:
            try:
                producer.produce(topic, values[index & 63], partition=index // RUN % PARTITIONS, on_delivery=delivered)
                break
            except BufferError:
                producer.poll(0.01)
        if not index % RUN:
            producer.poll(0)
    return int(producer.flush(TIMEOUT_SECONDS))


def consume(broker: Broker, topic: str, expected: int, record_bytes: int) -> Figures:
    """Measure consume throughput and CPU time, reading from offset 0 by manual assignment."""
    consumer = Consumer({**client_settings(broker), **CONSUMER, **LARGE_FETCHES})
    cpu, began = cpu_seconds_without_jit(broker.pids), time.monotonic()
    read_all(consumer, topic, expected)
    seconds, used = time.monotonic() - began, cpu_seconds_without_jit(broker.pids) - cpu
    consumer.close()
    gigabytes = expected * record_bytes / 1e9
    return {"consume 1 kB, MB/s": gigabytes * 1000 / seconds, "consume 1 kB, CPU-s per GB": used / gigabytes}


def read_all(consumer: Consumer, topic: str, expected: int) -> None:
    """Read all partitions from offset 0. Raises RuntimeError if records are missing."""
    consumer.assign([TopicPartition(topic, partition, 0) for partition in range(PARTITIONS)])
    seen = 0
    while seen < expected:
        # When asked for more records than exist, consume() waits for its whole time-out.
        messages = consumer.consume(min(10000, expected - seen), timeout=10)
        if not messages:
            raise RuntimeError(f"only {seen} of {expected} records came back")
        seen += len(messages)


def send_single_records(broker: Broker, topic: str, seconds: float) -> Figures:
    """Send 250 single records a second, and measure the latency of the acknowledgements."""
    producer = Producer({"bootstrap.servers": broker.bootstrap_servers, "acks": "all", "linger.ms": 0})
    acknowledged: list[float] = []
    due = time.monotonic()
    for index in range(int(seconds * SINGLE_RATE)):
        due += 1 / SINGLE_RATE
        value = index.to_bytes(8, "big") + os.urandom(SINGLE_BYTES - 8)
        began = time.monotonic()
        done: list[KafkaError | None] = []
        producer.produce(topic, value, partition=index % PARTITIONS, on_delivery=lambda error, _, done=done: done.append(error))
        while not done:
            producer.poll(1)
        if done[0] is not None:
            raise KafkaException(done[0])
        acknowledged.append(time.monotonic() - began)
        time.sleep(max(0.0, due - time.monotonic()))
    # The first second warms connections up.
    return {f"acknowledged p{share}, ms": percentile(acknowledged[SINGLE_RATE:], share / 100) * 1000 for share in (50, 99)}


def create_topic(broker: Broker, topic: str, *, partitions: int = PARTITIONS, settings: dict[str, str] | None = None) -> None:
    admin = AdminClient({**client_settings(broker), "log_level": 0})
    for future in admin.create_topics([NewTopic(topic, partitions, broker.replication_factor, config=settings or {})]).values():
        future.result()


def delete_topic(broker: Broker, topic: str) -> None:
    """Delete a topic to free its disk space; a run with three brokers writes 100 GB."""
    admin = AdminClient({**client_settings(broker), "log_level": 0})
    admin.delete_topics([topic])[topic].result()


def percentile(values: list[float], share: float) -> float:
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(len(ordered) * share))]
