"""A topic with `flush.messages=1`: how many records a second are acknowledged to producers that wait for each one."""

import os
import time

from confluent_kafka import KafkaError, Producer

from bench.broker.measurements import SINGLE_BYTES, TIMEOUT_SECONDS, create_topic, delete_topic, percentile
from bench.harness.brokers import Broker
from bench.harness.processes import together, wait_for_start
from bench.report.table import Figures

PROCESSES = (1, 8)
# Not timed: connections are opened, and a JVM compiles what it has not run yet.
WARM_UP_SECONDS = 2.0


def flush_each_record(broker: Broker, topic: str, seconds: float) -> Figures:
    """One producer process, then eight, all writing to one partition."""
    figures: Figures = {}
    for processes in PROCESSES:
        name = f"{topic}-{processes}"
        create_topic(broker, name, partitions=1, settings={"flush.messages": "1"})
        with together(processes, _produce, broker.bootstrap_servers, name, seconds) as jobs:
            pass
        delete_topic(broker, name)
        waits = [job.result() for job in jobs]
        who = "1 producer" if processes == 1 else f"{processes} producers"
        figures[f"flush.messages=1, {who}, records/s"] = sum(len(some) / sum(some) for some in waits)
        figures[f"flush.messages=1, {who}, p99, ms"] = percentile([wait for some in waits for wait in some], 0.99) * 1000
    return figures


def _produce(bootstrap_servers: str, topic: str, seconds: float) -> list[float]:
    """In a client process: the seconds until each record was acknowledged."""
    producer = Producer({"bootstrap.servers": bootstrap_servers, "acks": "all", "linger.ms": 0})
    _one_by_one(producer, topic, 0)
    wait_for_start()
    _one_by_one(producer, topic, WARM_UP_SECONDS)
    return _one_by_one(producer, topic, seconds)


def _one_by_one(producer: Producer, topic: str, seconds: float) -> list[float]:
    """Send one record, and more until the time is over. Raises RuntimeError if one fails."""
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
