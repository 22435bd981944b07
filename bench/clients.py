"""Producing with several client processes at once: their total throughput, and the latency of acknowledgements meanwhile."""

import time

from brokers import Broker
from confluent_kafka import KafkaError, Message, Producer
from measurements import PRODUCER, TIMEOUT_SECONDS, create_topic, delete_topic, percentile, send
from processes import together, wait_for_start
from table import Figures

PROCESSES = (1, 4, 8)
RECORD_BYTES = 1000
# The buffer of a client, as in Kafka's own (buffer.memory). With more, latencies would measure the client's queue.
BUFFER_KILOBYTES = 32768
# One record of this many is timed.
TIMED = 16


def produce_at_once(broker: Broker, topic: str, total_bytes: int) -> Figures:
    """The same number of bytes from one client process, from four, and from eight."""
    figures: Figures = {}
    for processes in PROCESSES:
        create_topic(broker, f"{topic}-{processes}")
        count = total_bytes // RECORD_BYTES // processes
        with together(processes, _produce, broker.bootstrap_servers, f"{topic}-{processes}", count) as jobs:
            pass
        delete_topic(broker, f"{topic}-{processes}")
        shares = [job.result() for job in jobs]
        seconds = max(ended for _, ended, _ in shares) - min(began for began, _, _ in shares)
        waits = [wait for _, _, some in shares for wait in some]
        who = "1 process" if processes == 1 else f"{processes} processes"
        figures[f"produce 1 kB from {who}, MB/s"] = count * processes * RECORD_BYTES / 1e6 / seconds
        figures[f"acknowledged p99 to {who}, ms"] = percentile(waits, 0.99)
    return figures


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
