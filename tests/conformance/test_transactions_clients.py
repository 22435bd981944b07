"""Transactions with unmodified clients, against our broker and against Apache Kafka.

Each client commits and aborts records and offsets, is fenced by its successor, and reads with both isolation levels.
"""

import asyncio
import warnings
from collections.abc import Callable
from pathlib import Path
from typing import Any

import aiokafka
import confluent_kafka
import kafka
import pytest
from confluent_kafka import KafkaError, KafkaException
from peers.java import compiled, run_program
from waiting import wait_until

from .conftest import Target

MakeTopic = Callable[..., str]
SOURCE = Path(__file__).with_name("java") / "Transactions.java"
TIMEOUT_SECONDS = 60
# The first three transactions: the value of each, and whether it commits. A fourth writes "fenced" and is aborted by a new
# producer with the same transactional id (the successor), which then commits "last".
PLAN = [(b"kept", True), (b"dropped", False), (b"kept too", True)]
# Transaction n also sends the consumer offset n. These are the group's committed offsets after each of the three.
OFFSETS = [1, 1, 3]
# What a consumer reads in the end, by isolation level.
READ = {
    "read_committed": [b"kept", b"kept too", b"last"],
    "read_uncommitted": [b"kept", b"dropped", b"kept too", b"fenced", b"last"],
}


def librdkafka_producer(target: Target, name: str, **settings: Any) -> confluent_kafka.Producer:
    own = {"bootstrap.servers": target.bootstrap_servers, "transactional.id": name, "linger.ms": 0, "log_level": 0}
    producer = confluent_kafka.Producer(own | settings)
    producer.init_transactions(TIMEOUT_SECONDS)
    return producer


def librdkafka_consumer(target: Target, group: str, isolation: str = "read_committed") -> confluent_kafka.Consumer:
    settings = {"bootstrap.servers": target.bootstrap_servers, "group.id": group, "isolation.level": isolation}
    return confluent_kafka.Consumer({**settings, "enable.auto.commit": False, "fetch.wait.max.ms": 20})


def librdkafka_write(producer: confluent_kafka.Producer, topic: str, value: bytes) -> None:
    # Otherwise librdkafka looks for a new topic only once a second.
    producer.list_topics(topic, timeout=TIMEOUT_SECONDS)
    producer.begin_transaction()
    producer.produce(topic, value, partition=0)
    assert producer.flush(TIMEOUT_SECONDS) == 0


def librdkafka_read(target: Target, topic: str, isolation: str, count: int) -> list[bytes | None]:
    consumer = librdkafka_consumer(target, "readers", isolation)
    consumer.assign([confluent_kafka.TopicPartition(topic, 0, 0)])
    values = [message.value() for message in consumer.consume(count, TIMEOUT_SECONDS)]
    consumer.close()
    return values


def test_librdkafka_commits_aborts_and_is_fenced(target: Target, make_topic: MakeTopic) -> None:
    source, topic, name = make_topic(), make_topic(), target.fresh("librdkafka")
    producer, consumer = librdkafka_producer(target, name), librdkafka_consumer(target, name)
    consumer.subscribe([source])
    wait_until(lambda: consumer.poll(0.02) is None and consumer.assignment(), "the consumer has its partition")
    offsets = []
    for offset, (value, commit) in enumerate(PLAN, 1):
        librdkafka_write(producer, topic, value)
        position = [confluent_kafka.TopicPartition(source, 0, offset)]
        producer.send_offsets_to_transaction(position, consumer.consumer_group_metadata(), TIMEOUT_SECONDS)
        (producer.commit_transaction if commit else producer.abort_transaction)(TIMEOUT_SECONDS)
        offsets.append(consumer.committed(position, TIMEOUT_SECONDS)[0].offset)
    assert offsets == OFFSETS
    librdkafka_write(producer, topic, b"fenced")
    # Three records and their three markers precede the open transaction, so the last stable offset is 6.
    assert consumer.get_watermark_offsets(confluent_kafka.TopicPartition(topic, 0), TIMEOUT_SECONDS) == (0, 6)
    consumer.close()
    successor = librdkafka_producer(target, name)
    with pytest.raises(KafkaException) as refusal:
        producer.commit_transaction(TIMEOUT_SECONDS)
    assert (refusal.value.args[0].code(), refusal.value.args[0].fatal()) == (KafkaError._FENCED, True)
    librdkafka_write(successor, topic, b"last")
    successor.commit_transaction(TIMEOUT_SECONDS)
    assert {isolation: librdkafka_read(target, topic, isolation, len(values)) for isolation, values in READ.items()} == READ


def test_librdkafka_continues_after_a_refused_record(target: Target, make_topic: MakeTopic) -> None:
    topic = make_topic(max_message_bytes="1000")
    producer = librdkafka_producer(target, target.fresh("librdkafka"))
    librdkafka_write(producer, topic, b"dropped")
    producer.produce(topic, bytes(2000), partition=0)
    # The refused record leaves a gap in the sequences. The client learns that in its next transaction, and raises its epoch.
    for expected in (KafkaError.MSG_SIZE_TOO_LARGE, KafkaError.OUT_OF_ORDER_SEQUENCE_NUMBER):
        with pytest.raises(KafkaException) as refusal:
            producer.commit_transaction(TIMEOUT_SECONDS)
        assert (refusal.value.args[0].code(), refusal.value.args[0].txn_requires_abort()) == (expected, True)
        producer.abort_transaction(TIMEOUT_SECONDS)
        librdkafka_write(producer, topic, b"kept")
    producer.commit_transaction(TIMEOUT_SECONDS)
    assert librdkafka_read(target, topic, "read_committed", 1) == [b"kept"]
    assert librdkafka_read(target, topic, "read_uncommitted", 2) == [b"dropped", b"kept"]


def test_librdkafka_fails_when_its_transaction_timeout_is_too_long(target: Target) -> None:
    with pytest.raises(KafkaException) as refusal:
        librdkafka_producer(target, target.fresh("librdkafka"), **{"transaction.timeout.ms": 900_001})
    assert (refusal.value.args[0].code(), refusal.value.args[0].fatal()) == (KafkaError.INVALID_TRANSACTION_TIMEOUT, True)


def test_aiokafka_commits_aborts_and_is_fenced(target: Target, make_topic: MakeTopic) -> None:
    source, topic, name = aiokafka.TopicPartition(make_topic(), 0), make_topic(), target.fresh("aiokafka")
    servers = {"bootstrap_servers": target.bootstrap_servers}

    async def write() -> None:
        async with aiokafka.AIOKafkaProducer(transactional_id=name, **servers) as producer:
            for offset, (value, commit) in enumerate(PLAN, 1):
                await producer.begin_transaction()
                await producer.send_and_wait(topic, value)
                await producer.send_offsets_to_transaction({source: offset}, name)
                await (producer.commit_transaction if commit else producer.abort_transaction)()
            await producer.begin_transaction()
            await producer.send_and_wait(topic, b"fenced")
            await producer.send_offsets_to_transaction({source: 9}, name)
            async with aiokafka.AIOKafkaProducer(transactional_id=name, **servers) as successor:
                with pytest.raises(aiokafka.errors.ProducerFenced):
                    await producer.commit_transaction()
                async with successor.transaction():
                    await successor.send(topic, b"last")

    async def read(isolation: str) -> None:
        settings = {"group_id": name, "isolation_level": isolation, "enable_auto_commit": False, "fetch_max_wait_ms": 20}
        async with aiokafka.AIOKafkaConsumer(auto_offset_reset="earliest", **settings, **servers) as consumer:
            consumer.assign([aiokafka.TopicPartition(topic, 0)])
            assert [(await consumer.getone()).value for _ in READ[isolation]] == READ[isolation]
            assert await consumer.committed(source) == OFFSETS[-1]

    for step in (write, lambda: read("read_committed"), lambda: read("read_uncommitted")):
        asyncio.run(asyncio.wait_for(step(), TIMEOUT_SECONDS))


def kafka_python_consumer(target: Target, group: str, isolation: str) -> kafka.KafkaConsumer:
    settings = {"enable_auto_commit": False, "auto_offset_reset": "earliest", "consumer_timeout_ms": TIMEOUT_SECONDS * 1000}
    return kafka.KafkaConsumer(bootstrap_servers=target.bootstrap_servers, group_id=group, isolation_level=isolation, **settings)


def kafka_python_producer(target: Target, name: str) -> kafka.KafkaProducer:
    producer = kafka.KafkaProducer(bootstrap_servers=target.bootstrap_servers, transactional_id=name)
    producer.init_transactions()
    return producer


def kafka_python_write(producer: kafka.KafkaProducer, topic: str, value: bytes) -> None:
    producer.begin_transaction()
    producer.send(topic, value).get(TIMEOUT_SECONDS)


def test_kafka_python_commits_aborts_and_is_fenced(target: Target, make_topic: MakeTopic) -> None:
    source, topic, name = kafka.TopicPartition(make_topic(), 0), make_topic(), target.fresh("kafka-python")
    # Ignore warnings from kafka-python's own code.
    with warnings.catch_warnings(action="ignore"):
        producer = kafka_python_producer(target, name)
        for offset, (value, commit) in enumerate(PLAN, 1):
            kafka_python_write(producer, topic, value)
            producer.send_offsets_to_transaction({source: kafka.OffsetAndMetadata(offset, "", -1)}, name)
            (producer.commit_transaction if commit else producer.abort_transaction)()
        kafka_python_write(producer, topic, b"fenced")
        successor = kafka_python_producer(target, name)
        with pytest.raises(kafka.errors.ProducerFencedError):
            producer.commit_transaction()
        kafka_python_write(successor, topic, b"last")
        successor.commit_transaction()
        producer.close()
        successor.close()
        for isolation, values in READ.items():
            consumer = kafka_python_consumer(target, name, isolation)
            consumer.assign([kafka.TopicPartition(topic, 0)])
            assert [next(consumer).value for _ in values] == values
            assert consumer.committed(source) == OFFSETS[-1]
            consumer.close()


def test_java_client_commits_aborts_and_is_fenced(kafka_jars: str, target: Target, make_topic: MakeTopic) -> None:
    arguments = (target.bootstrap_servers, make_topic(), make_topic(), target.fresh("java"))
    done = run_program("Transactions", *arguments, classes=[compiled(SOURCE)], timeout_seconds=3 * TIMEOUT_SECONDS)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.splitlines() == [
        *(f"offset: {offset}" for offset in OFFSETS),
        "described: Ongoing epoch 3 1",
        "listed: [Ongoing]",
        "open since: 6",
        "last stable offset: 6",
        "fenced: ProducerFencedException",
        "terminated: ProducerFencedException",
        "read_committed: [kept, kept too, last]",
        "read_uncommitted: [kept, dropped, kept too, fenced, last, terminated]",
    ]
