"""Producing with several client processes at once: their total throughput, and the latency of acknowledgements meanwhile."""

import time

from confluent_kafka import KafkaError, Message, Producer

from bench.broker.measurements import PRODUCER, TIMEOUT_SECONDS, create_topic, delete_topic, percentile, send
from bench.harness.brokers import Broker
from bench.harness.memory import resident_free_memory, settle_disk
from bench.harness.processes import together, wait_for_start
from bench.report.table import Figures

PROCESSES = (1, 4, 8)
RECORD_BYTES = 1000
# The buffer of a client, as in Kafka's own (buffer.memory). With more, latencies would measure the client's queue.
BUFFER_KILOBYTES = 32768
# The memory of eight clients with full buffers, and some to spare.
CLIENTS_BYTES = 1_500_000_000
# One record of this many is timed.
TIMED = 16


def produce_at_once(broker: Broker, topic: str, total_bytes: int) -> Figures:
    """The same number of bytes from one client process, from four, and from eight."""
    figures: Figures = {}
    with resident_free_memory(total_bytes * broker.replication_factor + CLIENTS_BYTES):
        for processes in PROCESSES:
            settle_disk()
            figures |= _produce_from(processes, broker, f"{topic}-{processes}", total_bytes // RECORD_BYTES // processes)
    return figures


def _produce_from(processes: int, broker: Broker, topic: str, count: int) -> Figures:
    create_topic(broker, topic)
    with together(processes, _produce, broker.bootstrap_servers, topic, count) as jobs:
        pass
    delete_topic(broker, topic)
    shares = [job.result() for job in jobs]
    seconds = max(ended for _, ended, _ in shares) - min(began for began, _, _ in shares)
    waits = [wait for _, _, some in shares for wait in some]
    who = "1 process" if processes == 1 else f"{processes} processes"
    return {
        f"produce 1 kB from {who}, MB/s": count * processes * RECORD_BYTES / 1e6 / seconds,
        f"acknowledged p99 to {who}, ms": percentile(waits, 0.99),
    }


def _produce(bootstrap_servers: str, topic: str, count: int) -> tuple[float, float, list[float]]:
    """Start and end by the clock that all processes share, and the latencies of some acknowledgements in milliseconds."""
    waits: list[float] = []
    failures: list[KafkaError] = []
    told = 0

    def delivered(error: KafkaError | None, message: Message) -> None:
        nonlocal told
        told += 1
        if error is not None:
            failures.append(error)
        elif told % TIMED == 0:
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
