"""Measures a topic with `flush.messages=1` (fsync for every record), with producers that wait for each acknowledgement."""

import os
import time

from confluent_kafka import KafkaError, Producer

from bench.broker.measurements import SINGLE_BYTES, TIMEOUT_SECONDS, create_topic, delete_topic, percentile
from bench.harness.brokers import Broker
from bench.harness.processes import client_processes, wait_for_start
from bench.report.table import Figures

PROCESSES = (1, 8)
# Not timed: connections are opened, and a JVM compiles what it has not run yet.
WARM_UP_SECONDS = 2.0


def flush_each_record(broker: Broker, topic: str, seconds: float) -> Figures:
    """Measure the rate and the latency of one producer process and then of eight, all writing to one partition."""
    figures: Figures = {}
    for processes in PROCESSES:
        name = f"{topic}-{processes}"
        create_topic(broker, name, partitions=1, settings={"flush.messages": "1"})
        with client_processes(processes, _produce, broker.bootstrap_servers, name, seconds) as jobs:
            pass
        delete_topic(broker, name)
        by_process = [job.result() for job in jobs]
        who = "1 producer" if processes == 1 else f"{processes} producers"
        figures[f"flush.messages=1, {who}, records/s"] = sum(len(latencies) / sum(latencies) for latencies in by_process)
        figures[f"flush.messages=1, {who}, p99, ms"] = (
            percentile([wait for latencies in by_process for wait in latencies], 0.99) * 1000
        )
    return figures


def _produce(bootstrap_servers: str, topic: str, seconds: float) -> list[float]:
    """Run one producer process, and return the latency of each record in seconds."""
    producer = Producer({"bootstrap.servers": bootstrap_servers, "acks": "all", "linger.ms": 0})
    _one_by_one(producer, topic, 0)
    wait_for_start()
    _one_by_one(producer, topic, WARM_UP_SECONDS)
    return _one_by_one(producer, topic, seconds)


def _one_by_one(producer: Producer, topic: str, seconds: float) -> list[float]:
    """Send records one at a time for `seconds`, at least one, and return their latencies. Raises RuntimeError if one fails."""
    value = os.urandom(SINGLE_BYTES)
    outcomes: list[KafkaError | None] = []
    waits: list[float] = []
    began = now = time.monotonic()
    while not waits or now - began < seconds:
        producer.produce(topic, value, partition=0, on_delivery=lambda error, _: outcomes.append(error))
        while not outcomes:
            producer.poll(TIMEOUT_SECONDS)
        if (error := outcomes.pop()) is not None:
            raise RuntimeError(f"a record failed: {error}")
        sent, now = now, time.monotonic()
        waits.append(now - sent)
    return waits
