"""Writes the transactions of `./board bench fsync`. librdkafka uses the older transaction protocol."""

import os
import time

from confluent_kafka import Producer

from bench.broker.measurements import (
    PARTITIONS,
    PRODUCER,
    TIMEOUT_SECONDS,
)
from bench.harness.brokers import Broker

RECORDS, RECORD_BYTES = 100, 100


class Committer:
    """A librdkafka producer of transactions, each of which writes to all partitions of a topic."""

    def __init__(self, broker: Broker, topic: str, transactional_id: str) -> None:
        own = {"bootstrap.servers": broker.bootstrap_servers, "transactional.id": transactional_id, "log_level": 0}
        self._producer = Producer({**PRODUCER, **own})
        self._producer.init_transactions(TIMEOUT_SECONDS)
        self._producer.list_topics(topic, timeout=TIMEOUT_SECONDS)
        self._topic = topic

    def write(self, records: int, value: bytes) -> None:
        self._producer.begin_transaction()
        for index in range(records):
            self._producer.produce(self._topic, value, partition=index % PARTITIONS)
        self._producer.commit_transaction(TIMEOUT_SECONDS)

    def commit_for(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        value = os.urandom(RECORD_BYTES)
        while time.monotonic() <= end:
            self.write(RECORDS, value)
