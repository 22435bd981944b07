"""Measures the latency that a light producer sees while the brokers do other work."""

import os
import time
from collections.abc import Sequence
from concurrent.futures import Future
from typing import Any

from confluent_kafka import KafkaError, Producer

from bench.broker.measurements import (
    PARTITIONS,
    SINGLE_BYTES,
    SINGLE_RATE,
    create_topic,
    percentile,
)
from bench.harness.brokers import Broker, client_settings


class SteadyWriter:
    """Writes single records to a new topic at a fixed rate, to measure the acknowledgement latency."""

    def __init__(self, broker: Broker, topic: str) -> None:
        create_topic(broker, topic)
        self._topic = topic
        self._producer = Producer({**client_settings(broker), "acks": "all", "linger.ms": 0})
        for count in range(SINGLE_RATE):
            _acknowledged_ms(self._producer, topic, count)  # warms connections up

    def p99_ms_until(self, jobs: Sequence[Future[Any]]) -> float:
        """Write until one of the jobs is done, and return the 99th percentile of the latency."""
        latencies: list[float] = []
        due = time.monotonic()
        while not latencies or not any(job.done() for job in jobs):
            due += 1 / SINGLE_RATE
            latencies.append(_acknowledged_ms(self._producer, self._topic, len(latencies)))
            time.sleep(max(0.0, due - time.monotonic()))
        return percentile(latencies, 0.99)


def _acknowledged_ms(producer: Producer, topic: str, number: int) -> float:
    """Write one record, and return the milliseconds until it is acknowledged. Raises RuntimeError if it fails."""
    outcome: list[KafkaError | None] = []
    began = time.monotonic()
    producer.produce(topic, os.urandom(SINGLE_BYTES), partition=number % PARTITIONS, on_delivery=lambda e, _: outcome.append(e))
    while not outcome:
        producer.poll(1)
    if outcome[0] is not None:
        raise RuntimeError(f"a single record failed: {outcome[0]}")
    return (time.monotonic() - began) * 1000
