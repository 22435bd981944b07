"""Transactional producers that a test drives step by step, so that a transaction can stay open across a cluster change.

librdkafka speaks the older protocol; Java speaks version 2 (KIP-890) where `transaction.version` is 2.
"""

import subprocess
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Protocol

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from peers.java import PROGRAM_FLAGS, compiled, jars, java

SOURCE = Path(__file__).with_name("java") / "Stepwise.java"
PARTITIONS = 3
STEP_SECONDS = 120
# The longest that a broker allows.
TRANSACTION_MS = 900_000


class Producers(Protocol):
    """One producer for each transactional id; the id is also the group whose offset it commits."""

    def do(self, transactional_id: str, step: str, *arguments: object) -> None:
        """`begin`, `send TOPIC PARTITION VALUE`, `offset TOPIC OFFSET`, `commit` or `abort`; it must succeed."""


class Librdkafka:
    def __init__(self, bootstrap_servers: str) -> None:
        self._servers = bootstrap_servers
        self._producers: dict[str, Producer] = {}

    def do(self, transactional_id: str, step: str, *arguments: object) -> None:
        """Each transaction gets a new producer.

        One that has seen its group's coordinator leave the cluster hangs when it sends offsets again (librdkafka issue 5511).
        """
        if step == "begin":
            settings = {"transactional.id": transactional_id, "transaction.timeout.ms": TRANSACTION_MS, "log_level": 0}
            self._producers[transactional_id] = Producer({"bootstrap.servers": self._servers, **settings})
        producer = self._producers[transactional_id]
        match step, arguments:
            case "begin", ():
                producer.init_transactions(STEP_SECONDS)
                producer.begin_transaction()
            case "send", (topic, partition, value):
                errors = []
                producer.produce(topic, value, partition=partition, on_delivery=lambda error, _: errors.append(error))
                producer.flush(STEP_SECONDS)
                assert errors == [None], f"{transactional_id} sent {value}: {errors}"
            case "offset", (topic, offset):
                with closing(_consumer(self._servers, transactional_id)) as consumer:
                    group = consumer.consumer_group_metadata()
                producer.send_offsets_to_transaction([TopicPartition(topic, 0, offset)], group, STEP_SECONDS)
            case "commit", ():
                producer.commit_transaction(STEP_SECONDS)
            case "abort", ():
                producer.abort_transaction(STEP_SECONDS)
            case _:
                raise ValueError(f"no such step: {step} {arguments}")


class Java:
    def __init__(self, process: "subprocess.Popen[str]") -> None:
        self._process = process

    def do(self, transactional_id: str, step: str, *arguments: object) -> None:
        print(transactional_id, step, *arguments, file=self._process.stdin, flush=True)
        answer = next((line for line in self._process.stdout or () if line.startswith("step: ")), "the program has ended")
        assert answer == "step: ok\n", f"{transactional_id} {step} {arguments}: {answer}"


@contextmanager
def java_producers(bootstrap_servers: str) -> Iterator[Java]:
    arguments = [*PROGRAM_FLAGS, "Stepwise", bootstrap_servers, str(TRANSACTION_MS)]
    command = java(arguments, classpath=[compiled(SOURCE), *jars()])
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield Java(process)
        finally:
            process.kill()


def _consumer(bootstrap_servers: str, group: str, isolation: str = "read_committed") -> Consumer:
    settings = {"group.id": group, "isolation.level": isolation, "enable.auto.commit": False, "enable.partition.eof": True}
    return Consumer({"bootstrap.servers": bootstrap_servers, "fetch.wait.max.ms": 50, "log_level": 0, **settings})


def visible(bootstrap_servers: str, topic: str, isolation: str = "read_committed") -> list[list[str]]:
    """The values of each partition, from its beginning to where this kind of reader has to stop."""
    values: list[list[str]] = [[] for _ in range(PARTITIONS)]
    ended: set[int] = set()
    deadline = time.monotonic() + STEP_SECONDS
    with closing(_consumer(bootstrap_servers, "reader", isolation)) as consumer:
        consumer.assign([TopicPartition(topic, index, 0) for index in range(PARTITIONS)])
        while len(ended) < PARTITIONS:
            assert time.monotonic() < deadline, f"only the partitions {ended} of {topic} were read to their ends"
            for message in consumer.consume(1000, 0.05):
                if (error := message.error()) is None:
                    values[message.partition()].append(message.value().decode())
                elif error.code() == KafkaError._PARTITION_EOF:
                    ended.add(message.partition())
    return values


def committed_offset(bootstrap_servers: str, group: str, topic: str, isolation: str = "read_committed") -> int | None:
    """Return the committed offset of partition 0. `read_committed` waits while a transaction has one pending (KIP-447)."""
    with closing(_consumer(bootstrap_servers, group, isolation)) as consumer:
        (found,) = consumer.committed([TopicPartition(topic, 0)], STEP_SECONDS)
    assert found.error is None, f"the offset of {group}: {found.error}"
    return found.offset if found.offset >= 0 else None
