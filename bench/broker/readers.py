"""Measures how a broker copes with cold readers, which read old records from disk, and stalled readers, which never read."""

import os
import socket
import time
from collections.abc import Sequence
from concurrent.futures import Future
from contextlib import ExitStack, closing
from typing import Any

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.headers import RequestHeader, encode_request_header
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic

from bench.broker.failover import leader_and_isr
from bench.broker.measurements import (
    CONSUMER,
    PARTITIONS,
    SINGLE_BYTES,
    SINGLE_RATE,
    TIMEOUT_SECONDS,
    create_topic,
    percentile,
    read_all,
)
from bench.harness.brokers import Broker, client_settings
from bench.harness.processes import client_processes, wait_for_start
from bench.harness.usage import resident_mb
from bench.report.table import Figures

COLD_READERS, STALLED_READERS = 3, 200
ASKED_BYTES = 50_000_000
# The last version that identifies topics by name instead of by id.
FETCH_VERSION = 12
STALL_SECONDS = 30.0
READ_BYTES = 1 << 20


def cold_readers(broker: Broker, topic: str, number: int) -> Figures:
    """Measure a steady writer's latency while other processes read the uncached `topic`, until the first has finished."""
    writer = SteadyWriter(broker, f"beside-{number}")
    # In threads of this process, readers would keep the writer waiting for the interpreter lock.
    with client_processes(COLD_READERS, _read, broker.bootstrap_servers, topic) as readers:
        p99 = writer.p99_ms_until(readers)
    return {f"acknowledged p99 with {COLD_READERS} cold readers, ms": p99}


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


def _read(bootstrap_servers: str, topic: str) -> None:
    """Run one reader process, which reads the topic from offset 0 until it has half of the records."""
    with closing(Consumer({"bootstrap.servers": bootstrap_servers, **CONSUMER})) as consumer:
        ends = [consumer.get_watermark_offsets(TopicPartition(topic, index), TIMEOUT_SECONDS)[1] for index in range(PARTITIONS)]
        wait_for_start()
        read_all(consumer, topic, sum(ends) // 2)


def stalled_readers(broker: Broker, topic: str) -> Figures:
    """Measure the leader's memory growth while many clients fetch without reading. Then check that each gets its response."""
    leader, _ = leader_and_isr(broker, topic)
    # Addresses and processes are in the order of the node ids, which begin at 1.
    host, _, port = broker.bootstrap_servers.split(",")[leader - 1].rpartition(":")
    pids = [broker.pids[leader - 1]]
    before = resident_mb(pids)
    with ExitStack() as stack:
        clients = [
            stack.enter_context(socket.create_connection((host, int(port)), TIMEOUT_SECONDS)) for _ in range(STALLED_READERS)
        ]
        for client in clients:
            client.sendall(_request(topic))
        time.sleep(STALL_SECONDS)
        used = resident_mb(pids) - before
        for client in clients:
            _read_response(client)
    return {f"memory for {STALLED_READERS} clients that do not read, MB": used}


def large_fetch(topic: str) -> FetchRequest:
    partition = FetchPartition(partition=0, fetch_offset=0, partition_max_bytes=ASKED_BYTES)
    return FetchRequest(max_bytes=ASKED_BYTES, topics=[FetchTopic(topic=topic, partitions=[partition])], max_wait_ms=1000)


def _request(topic: str) -> bytes:
    header = encode_request_header(RequestHeader(FetchRequest.API_KEY, FETCH_VERSION, 1, "bench"), flexible=True)
    body = bytes(header) + b"".join(codec.encode(large_fetch(topic), FETCH_VERSION))  # type: ignore[arg-type]
    return len(body).to_bytes(4, "big") + body


def _read_response(client: socket.socket) -> None:
    """Read one response. Raises RuntimeError if it is incomplete."""
    left = int.from_bytes(client.recv(4, socket.MSG_WAITALL), "big")
    if left < ASKED_BYTES // 2:
        raise RuntimeError(f"{left} bytes were answered, {ASKED_BYTES} were asked for")
    buffer = bytearray(READ_BYTES)
    while left:
        count = client.recv_into(buffer, min(left, READ_BYTES))
        if not count:
            raise RuntimeError(f"a client that had not read for {STALL_SECONDS} s was cut off, {left} bytes before the end")
        left -= count
