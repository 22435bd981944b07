"""The setting BOARD_PARTITIONS, and the topic that tells the relays from when on each number of partitions applies (ADR 0094).

`servicekit.outbox.partitioning` reads that topic. A board that has never had more than the default does not have it.
"""

import json
import os
import time
from contextlib import closing, suppress

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition

from board_cli.deployment import kafka_clients
from board_cli.errors import CliError

VARIABLE = "BOARD_PARTITIONS"
DEFAULT, MAXIMUM = 3, 64
HISTORY_TOPIC = "partition-history"
# Running relays cache the history for 20 seconds, and consumers need as long to find new partitions.
NOTICE_SECONDS = 60
TIMEOUT_SECONDS = 10


def configured() -> int:
    """Return the number of partitions that the environment asks for. Raises CliError if it is invalid."""
    text = os.environ.get(VARIABLE) or str(DEFAULT)
    with suppress(ValueError):
        if DEFAULT <= int(text) <= MAXIMUM:
            return int(text)
    raise CliError(f"{VARIABLE} must be a whole number from {DEFAULT} to {MAXIMUM}, not {text!r}")


def recorded(bootstrap_servers: str) -> int:
    """Return the newest number in the history. Raises KafkaException if the history cannot be read."""
    count = DEFAULT
    with closing(Consumer(kafka_clients.for_consumer(bootstrap_servers, {"enable.partition.eof": True}))) as consumer:
        consumer.assign([TopicPartition(HISTORY_TOPIC, 0, OFFSET_BEGINNING)])
        while (message := consumer.poll(TIMEOUT_SECONDS)) is not None:
            if (error := message.error()) is not None:
                if error.code() == KafkaError._PARTITION_EOF:
                    return count
                raise KafkaException(error)
            # The relays skip a foreign record as well.
            with suppress(ValueError, LookupError, TypeError, OverflowError):
                count = int(json.loads(message.value() or b"")["partitions"])
    raise KafkaException(KafkaError(KafkaError._TIMED_OUT, f"no broker serves the topic {HISTORY_TOPIC}"))


def record(bootstrap_servers: str, count: int, delay_seconds: float | None) -> None:
    """Spread the ids that are made after the delay over `count` partitions, or all ids if the delay is None.

    Raises KafkaException unless the record is acknowledged.
    """
    from_ms = 0 if delay_seconds is None else int((time.time() + delay_seconds) * 1000)
    reliable = {"acks": "all", "delivery.timeout.ms": TIMEOUT_SECONDS * 1000}
    producer = Producer(kafka_clients.for_producer(bootstrap_servers, reliable))
    reports: list[KafkaError | None] = []
    value = json.dumps({"from_ms": from_ms, "partitions": count}).encode()
    producer.produce(HISTORY_TOPIC, value, partition=0, on_delivery=lambda error, _: reports.append(error))
    producer.flush()
    if reports[0] is not None:
        raise KafkaException(reports[0])
