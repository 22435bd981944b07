"""Measures the total throughput and the acknowledgement latency of several producer processes that run at once."""

import time

from confluent_kafka import KafkaError, Message, Producer

from bench.broker.measurements import PRODUCER, TIMEOUT_SECONDS, create_topic, delete_topic, percentile, send
from bench.harness.brokers import Broker
from bench.harness.memory import drop_page_cache, resident_free_memory
from bench.harness.processes import client_processes, wait_for_start
from bench.report.table import Figures

PROCESSES = 8
RECORD_BYTES = 1000
# The buffer of a client, as in Kafka's own (buffer.memory). With more, latencies would measure the client's queue.
BUFFER_KILOBYTES = 32768
# The memory of eight clients with full buffers, and some to spare.
CLIENTS_BYTES = 1_500_000_000
# The latency of every 16th record is sampled.
SAMPLE_EVERY = 16


def produce_at_once(broker: Broker, topic: str, total_bytes: int) -> Figures:
    """Produce `total_bytes` from several client processes."""
    count = total_bytes // RECORD_BYTES // PROCESSES
    with resident_free_memory(total_bytes * broker.replication_factor + CLIENTS_BYTES):
        drop_page_cache()
        create_topic(broker, topic)
        with client_processes(PROCESSES, _produce, broker.bootstrap_servers, topic, count) as jobs:
            pass
        delete_topic(broker, topic)
    results = [job.result() for job in jobs]
    seconds = max(ended for _, ended, _ in results) - min(began for began, _, _ in results)
    waits = [wait for _, _, sampled in results for wait in sampled]
    return {
        f"produce 1 kB from {PROCESSES} processes, MB/s": count * PROCESSES * RECORD_BYTES / 1e6 / seconds,
        f"acknowledged p99 to {PROCESSES} processes, ms": percentile(waits, 0.99),
    }


def _produce(bootstrap_servers: str, topic: str, count: int) -> tuple[float, float, list[float]]:
    """Run one producer process. Return its monotonic start and end times, and sampled latencies in milliseconds."""
    waits: list[float] = []
    failures: list[KafkaError] = []
    reports = 0

    def delivered(error: KafkaError | None, message: Message) -> None:
        nonlocal reports
        reports += 1
        if error is not None:
            failures.append(error)
        elif reports % SAMPLE_EVERY == 0:
            waits.append((message.latency() or 0.0) * 1000)

    producer = Producer({"bootstrap.servers": bootstrap_servers, **PRODUCER, "queue.buffering.max.kbytes": BUFFER_KILOBYTES})
    # Connected before the clock starts.
    producer.list_topics(topic, timeout=TIMEOUT_SECONDS)
    wait_for_start()
    began = time.monotonic()
    left = send(producer, topic, RECORD_BYTES, count, delivered)
    ended = time.monotonic()
    if failures:
        raise RuntimeError(f"{len(failures)} records failed: {failures[0]}")
    if left:
        raise RuntimeError(f"{left} records were not acknowledged within {TIMEOUT_SECONDS} s")
    return began, ended, waits
