"""Measures the latency of acknowledgements at fixed shares of a maximum throughput.

The load is an open loop: every record is due at a fixed time, whatever has become of earlier ones, and its latency counts from
that time. So a stall of the broker or the client shows in every record that it delays (no coordinated omission).
"""

import os
import statistics
import time
from functools import partial

from confluent_kafka import KafkaError, Message, Producer

from bench.broker.measurements import PARTITIONS, PRODUCER, RUN, TIMEOUT_SECONDS, create_topic, delete_topic, percentile
from bench.harness.brokers import Broker, client_settings
from bench.harness.memory import resident_free_memory
from bench.report.table import LOAD_LATENCY, LOAD_MAXIMUM, LOAD_PERCENTILES, LOAD_PERCENTS, Figures

RECORD_BYTES = 1000
# Every 16th record is timed, and the client looks for acknowledgements at least after 256 records or a millisecond.
SAMPLE_EVERY, BURST_MAX, TICK_SECONDS = 16, 256, 0.001
UNCOUNTED_SECONDS = 0.5
MAXIMUM_TRIES = 3
# Records a second that no client reaches.
UNLIMITED = 1e12


def maximum(broker: Broker, topic: str, total_bytes: int) -> float:
    """Return the records per second that the brokers take from this client when all are due at once."""
    count = total_bytes // RECORD_BYTES
    return count / statistics.median(_offer(broker, f"{topic}-{number}", UNLIMITED, count)[0] for number in range(MAXIMUM_TRIES))


def latencies(broker: Broker, topic: str, records_per_second: float, seconds: float) -> Figures:
    """Offer each share of `records_per_second` for `seconds`, and return the percentiles."""
    figures = {LOAD_MAXIMUM: records_per_second * RECORD_BYTES / 1e6}
    for percent in LOAD_PERCENTS:
        rate = records_per_second * percent / 100
        _, waits = _offer(broker, f"{topic}-{percent}", rate, int(rate * (UNCOUNTED_SECONDS + seconds)))
        counted = [wait * 1000 for due, wait in waits if due >= UNCOUNTED_SECONDS]
        figures |= {LOAD_LATENCY.format(share, percent): percentile(counted, share / 100) for share in LOAD_PERCENTILES}
    return figures


def _offer(broker: Broker, topic: str, rate: float, count: int) -> tuple[float, list[tuple[float, float]]]:
    """Send `count` records at `rate`. Return the seconds until the last answer, and the due time and latency of each sample."""
    create_topic(broker, topic)
    # The queue has room for all records, so that the client never makes the load wait.
    unbounded = {"queue.buffering.max.messages": count + 1, "queue.buffering.max.kbytes": count * RECORD_BYTES // 1000 + 1}
    producer = Producer(client_settings(broker) | PRODUCER | unbounded)
    value, waits, failures, sent = os.urandom(RECORD_BYTES), [], [], 0
    # Every leader has answered before the clock starts.
    for partition in range(PARTITIONS):
        producer.produce(topic, value, partition=partition)
    producer.flush(TIMEOUT_SECONDS)

    def delivered(due: float, error: KafkaError | None, _: Message) -> None:
        waits.append((due, time.monotonic() - began - due))
        if error is not None:
            failures.append(error)

    with resident_free_memory(count * RECORD_BYTES * (broker.replication_factor + 1)):
        began = time.monotonic()
        while sent < count:
            due_by_now = min(count, int((time.monotonic() - began) * rate) + 1)
            until = min(due_by_now, sent + BURST_MAX)
            for index in range(sent, until):
                callback = None if index % SAMPLE_EVERY else partial(delivered, index / rate)
                producer.produce(topic, value, None, index // RUN % PARTITIONS, callback)
            sent = until
            producer.poll(0 if sent < due_by_now else TICK_SECONDS)
        left = producer.flush(TIMEOUT_SECONDS)
        seconds = time.monotonic() - began
    if left or failures:
        raise RuntimeError(f"{broker.name}: {left} records left, {len(failures)} failed: {failures[:3]}")
    delete_topic(broker, topic)
    return seconds, waits
