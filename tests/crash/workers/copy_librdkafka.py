"""Copies each record of `in` to `out-a` and `out-b` exactly once, as a member of a group (KIP-447), with librdkafka.

Arguments: bootstrap servers, the worker's number. It aborts some transactions on purpose, and ends at an error that is fatal.
"""

import faulthandler
import itertools
import sys
import time
from collections.abc import Callable

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

ABORT_EVERY = 7
BATCH_MAX = 100
WORK_SECONDS = 0.05
# librdkafka can block for ever when it sends offsets (docs/transactions.md, Limits).
WATCHDOG_SECONDS = 15


def retried(call: Callable[[], object]) -> None:
    while True:
        try:
            call()
            return
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def batch_of(consumer: Consumer, rebalances: list[object]) -> list[Message]:
    """Collect a batch with `poll`, because `consume` also returns records of partitions that were revoked meanwhile."""
    messages: list[Message] = []
    while len(messages) < BATCH_MAX:
        message = consumer.poll(0 if messages else 1)
        if rebalances:
            rebalances.clear()
            messages.clear()
        if message is None:
            break
        if message.error() is None:
            messages.append(message)
        elif message.error().fatal() or message.error().code() == KafkaError._FATAL:
            raise KafkaException(message.error())
    return messages


def copy(producer: Producer, consumer: Consumer, messages: list[Message]) -> None:
    positions = {}
    for message in messages:
        positions[message.partition()] = TopicPartition("in", message.partition(), message.offset() + 1)
        for topic in ("out-a", "out-b"):
            producer.produce(topic, message.value(), message.key())
    faulthandler.dump_traceback_later(WATCHDOG_SECONDS, exit=True)
    try:
        retried(lambda: producer.send_offsets_to_transaction(list(positions.values()), consumer.consumer_group_metadata()))
    finally:
        faulthandler.cancel_dump_traceback_later()
    producer.flush()
    time.sleep(WORK_SECONDS)


def rewind(consumer: Consumer) -> None:
    for partition in consumer.committed(consumer.assignment()):
        consumer.seek(
            TopicPartition(partition.topic, partition.partition, partition.offset if partition.offset >= 0 else OFFSET_BEGINNING)
        )


def main(bootstrap_servers: str, number: str) -> None:
    common = {"bootstrap.servers": bootstrap_servers, "log_level": 2, "reconnect.backoff.max.ms": 500}
    producer = Producer({**common, "transactional.id": f"worker-{number}", "transaction.timeout.ms": 10_000})
    retried(producer.init_transactions)
    member = {"group.id": "workers", "group.instance.id": number, "session.timeout.ms": 6000, "heartbeat.interval.ms": 500}
    consumer = Consumer({**common, **member, "enable.auto.commit": False, "auto.offset.reset": "earliest"})
    rebalances: list[object] = []
    consumer.subscribe(["in"], on_revoke=lambda *_: rebalances.append(None))
    transactions = itertools.count(1)
    while True:
        messages = batch_of(consumer, rebalances)
        if not messages:
            continue
        producer.begin_transaction()
        try:
            copy(producer, consumer, messages)
            if next(transactions) % ABORT_EVERY:
                retried(producer.commit_transaction)
                continue
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
        retried(producer.abort_transaction)
        rewind(consumer)


if __name__ == "__main__":
    main(*sys.argv[1:3])
