"""Client load for chaos tests: a producer of numbered records for each partition, a consumer group, and a ledger of both.

The ledger records what was sent, acknowledged, read and committed; violations go into `failed` at once. The clients are
confluent-kafka, and kafka-python for one partition. Faults are in `chaos_faults`, and the final checks in `chaos_check`.
"""

import logging
import math
import threading
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from kafka import KafkaProducer
from tinykraft_wire.client.failover import METADATA_REFRESH_MS, RESPONSE_TIMEOUT_MS, with_failover

TOPIC = "ledger"
PARTITIONS = 4
# The partition whose producer is kafka-python's.
OTHER_CLIENT = PARTITIONS - 1
GROUP = "readers"
MEMBERS = 2
# Between two bursts. Small ones meet a fault more often in mid-flight; large ones cost the brokers a fraction of the CPU.
DENSE_SECONDS, SPARSE_SECONDS = 0.01, 0.05
# Longer than any one fault lasts: a record that is not acknowledged in this time is a failure.
DELIVERY_TIMEOUT_SECONDS = 120
END_TIMEOUT_SECONDS = 150.0
# Lost connections are expected here, so they are not logged.
QUIET = {"log_level": 2, "reconnect.backoff.ms": 50, "reconnect.backoff.max.ms": 500}


class Load:
    """Producers, a group, and the ledger. Numbers of a partition's records are 0, 1, 2, … in the order of sending."""

    CLIENTS = (*(f"producer-{index}" for index in range(PARTITIONS)), *(f"member-{index}" for index in range(MEMBERS)))

    def __init__(
        self,
        bootstrap_servers: str,
        *,
        dense: bool = True,
        per_second: int = 200,
        pipelined: bool = True,
        short_timeouts: bool = False,
        on_host: Callable[[str], AbstractContextManager[object]] = nullcontext,
    ) -> None:
        """`per_second`: records of each partition. Unless `pipelined`, librdkafka has one record of each in flight.

        With `short_timeouts`, the clients soon give up on a broker that hangs. Each of `CLIENTS` is made in `on_host(name)`.
        """
        self._short_timeouts, self._on_host = short_timeouts, on_host
        self._bootstrap = bootstrap_servers
        self._pipelined = pipelined
        self._pause_seconds = DENSE_SECONDS if dense else SPARSE_SECONDS
        self._burst = round(per_second * self._pause_seconds)
        self.sent = [0] * PARTITIONS
        # Number -> offset for each partition; an offset is negative when the broker knew the record already and said no more.
        self.acknowledged: list[dict[int, int]] = [{} for _ in range(PARTITIONS)]
        # Offset -> number for each partition, as members of the group got them.
        self.read: list[dict[int, int]] = [{} for _ in range(PARTITIONS)]
        # The highest offset whose commit was answered.
        self.committed = [0] * PARTITIONS
        self.failed: list[str] = []
        # The longest time without an acknowledgement for each partition, in seconds.
        self.silences = [0.0] * PARTITIONS
        self._heard_at = [math.inf] * PARTITIONS
        self._producing_ends = threading.Event()
        self._reading_ends = threading.Event()
        self._producing = [
            threading.Thread(target=self._guarded(run), daemon=True) for run in (self._produce, self._produce_otherwise)
        ]
        self._reading = [
            threading.Thread(target=self._guarded(self._consume), args=(index,), daemon=True) for index in range(MEMBERS)
        ]

    def _guarded(self, run: Callable[..., None]) -> Callable[..., None]:
        def guarded(*arguments: int) -> None:
            try:
                run(*arguments)
            except Exception as error:
                self.failed.append(f"{run.__name__} ended: {error!r}")
                raise

        return guarded

    def _client(self, name: str, kind: Callable[[dict[str, Any]], Any], settings: dict[str, Any]) -> Any:
        with self._on_host(name):
            return kind(with_failover(settings) if self._short_timeouts else settings)

    def start(self) -> None:
        for thread in [*self._producing, *self._reading]:
            thread.start()

    @property
    def acknowledged_count(self) -> int:
        return sum(len(offsets) for offsets in self.acknowledged)

    def stop_producing(self) -> None:
        """Stop the producers and wait until every record is acknowledged or reported in `failed`."""
        self._producing_ends.set()
        for thread in self._producing:
            thread.join(END_TIMEOUT_SECONDS)
            assert not thread.is_alive(), "the producers do not end"

    def stop_reading(self) -> None:
        self._reading_ends.set()
        for thread in self._reading:
            thread.join(60)
            assert not thread.is_alive(), "the group does not end"

    def end(self) -> None:
        """Stop producing and reading at once, without waiting for records in flight."""
        self._producing_ends.set()
        self._reading_ends.set()

    # Producing.

    def _produce(self) -> None:
        settings = {
            "bootstrap.servers": self._bootstrap,
            "enable.idempotence": True,
            "acks": "all",
            "delivery.timeout.ms": DELIVERY_TIMEOUT_SECONDS * 1000,
            "linger.ms": 2,
            "error_cb": lambda error: self._note_fatal("producer", error),
            **QUIET,
        }
        producers = [self._client(f"producer-{index}", Producer, settings) for index in range(OTHER_CLIENT)]
        while not self._producing_ends.is_set():
            for partition, producer in enumerate(producers):
                producer.poll(0)
                for _ in range(self._burst):
                    if len(producer) and not self._pipelined:
                        break
                    number = self.sent[partition]
                    try:
                        producer.produce(TOPIC, value_of(partition, number), partition=partition, on_delivery=self._delivered)
                    except BufferError:
                        break
                    self.sent[partition] += 1
            time.sleep(self._pause_seconds)
        for partition, producer in enumerate(producers):
            if left := producer.flush(DELIVERY_TIMEOUT_SECONDS):
                self.failed.append(f"{left} records for partition {partition} were never answered")

    def _delivered(self, error: KafkaError | None, message: Message) -> None:
        partition, number = read_value(message)
        if error is not None:
            self.failed.append(f"record {number} for partition {partition}: {error}")
            return
        offset = message.offset()
        self._acknowledged(partition, number, -1 if offset is None else int(offset))

    def _acknowledged(self, partition: int, number: int, offset: int) -> None:
        ledger = self.acknowledged[partition]
        if number in ledger:
            self.failed.append(f"record {number} for partition {partition} was acknowledged twice")
        ledger[number] = offset
        now = time.monotonic()
        self.silences[partition] = max(self.silences[partition], now - self._heard_at[partition])
        self._heard_at[partition] = now

    def _produce_otherwise(self) -> None:
        """The same with kafka-python, a client that shares no code with the others."""
        logging.getLogger("kafka").setLevel(logging.CRITICAL)
        partition = OTHER_CLIENT
        timeouts = {"request_timeout_ms": RESPONSE_TIMEOUT_MS, "metadata_max_age_ms": METADATA_REFRESH_MS}
        make_producer = partial(
            KafkaProducer,
            bootstrap_servers=self._bootstrap,
            enable_idempotence=True,
            acks="all",
            delivery_timeout_ms=DELIVERY_TIMEOUT_SECONDS * 1000,
            linger_ms=2,
            reconnect_backoff_ms=50,
            reconnect_backoff_max_ms=500,
        )
        with self._on_host(f"producer-{partition}"):
            producer = make_producer(**timeouts) if self._short_timeouts else make_producer()
        while not self._producing_ends.is_set():
            for _ in range(self._burst):
                number = self.sent[partition]
                future = producer.send(TOPIC, value_of(partition, number), partition=partition)
                self.sent[partition] += 1
                future.add_callback(lambda metadata, number=number: self._acknowledged(partition, number, int(metadata.offset)))
                future.add_errback(
                    lambda error, number=number: self.failed.append(f"record {number} for partition {partition}: {error!r}")
                )
            time.sleep(self._pause_seconds)
        producer.flush(DELIVERY_TIMEOUT_SECONDS)
        producer.close(DELIVERY_TIMEOUT_SECONDS)

    def _note_fatal(self, who: str, error: KafkaError) -> None:
        if error.fatal():
            self.failed.append(f"{who}: {error}")

    # Reading.

    def _consume(self, index: int) -> None:
        starts: dict[int, int] = {}

        def assigned(_: Consumer, partitions: list[TopicPartition]) -> None:
            starts.update({partition.partition: self.committed[partition.partition] for partition in partitions})

        settings: dict[str, Any] = {
            "bootstrap.servers": self._bootstrap,
            "group.id": GROUP,
            "auto.offset.reset": "earliest",
            # librdkafka queues commits while the coordinator moves, and later sends them in any order, so the committed offset
            # could go back through no fault of the broker. Committing one at a time avoids that.
            "enable.auto.commit": False,
            "session.timeout.ms": 6000,
            "partition.assignment.strategy": "cooperative-sticky",
            "error_cb": lambda error: self._note_fatal("consumer", error),
            **QUIET,
        }
        consumer = self._client(f"member-{index}", Consumer, settings)
        consumer.subscribe([TOPIC], on_assign=assigned)
        uncommitted = False
        while not self._reading_ends.is_set():
            for message in consumer.consume(500, 0.1):
                if message.error() is None:
                    self._got(message, starts)
                    uncommitted = True
            uncommitted = uncommitted and not self._commit(consumer)
        try:
            consumer.close()
        except KafkaException as error:
            self.failed.append(f"closing a consumer: {error}")

    def _commit(self, consumer: Consumer) -> bool:
        """Commit what was read. Returns False if it must be retried. Only a successful commit enters the ledger."""
        try:
            answered = consumer.commit(asynchronous=False) or []
        except KafkaException as error:
            # After a rebalance there may be nothing left to commit: whoever has the partitions now reads it again.
            return bool(error.args[0].code() == KafkaError._NO_OFFSET)
        for partition in answered:
            if partition.error is None and partition.offset >= 0:
                self.committed[partition.partition] = max(self.committed[partition.partition], partition.offset)
        return all(partition.error is None for partition in answered)

    def _got(self, message: Message, starts: dict[int, int]) -> None:
        partition, number = read_value(message)
        offset = int(message.offset() or 0)
        start = starts.pop(partition, 0)
        if offset < start:
            self.failed.append(f"partition {partition}: a member began at {offset} after offset {start} was committed")
        before = self.read[partition].setdefault(offset, number)
        if before != number:
            self.failed.append(f"partition {partition}: offset {offset} was record {before} and is now {number}")


def value_of(partition: int, number: int) -> bytes:
    return b"%d %d %s" % (partition, number, b"x" * (number % 200))


def read_value(message: Message) -> tuple[int, int]:
    """Partition and number of a record."""
    value = message.value()
    assert isinstance(value, bytes)
    partition, number, _ = value.split(b" ")
    assert message.partition() == int(partition)
    return int(partition), int(number)
