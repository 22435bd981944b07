"""The transactional producer that the drill in `transactions.py` kills. As a program it writes records and never commits.

It prints the offset of its first record, and exits when its standard input closes, so it never outlives the drill.
"""

import sys

from confluent_kafka import KafkaError, KafkaException, Message, Producer
from tinykraft_wire.client.delivery_reports import delivery_error

from board_cli.deployment import kafka_clients

TRANSACTIONAL_ID = "drill-worker"
ORDERS = ("A", "B", "C")  # The records' values, which stand for customers' orders.
TIMEOUT_SECONDS = 30.0
TRANSACTION_TIMEOUT_MS = 120_000  # If the drill itself is killed, the coordinator aborts its open transaction after this time.


def take_over(bootstrap_servers: str) -> Producer:
    """Return a producer that has fenced all earlier ones with this id, aborting their transaction. Raises KafkaException."""
    settings = {"transactional.id": TRANSACTIONAL_ID, "transaction.timeout.ms": TRANSACTION_TIMEOUT_MS}
    producer = Producer(kafka_clients.for_producer(bootstrap_servers, settings))
    producer.init_transactions(TIMEOUT_SECONDS)
    return producer


def write_orders(producer: Producer, topic: str) -> int:
    """Write ORDERS in a new transaction, which stays open, and return the first offset. Raises KafkaException."""
    answers: list[tuple[KafkaError | None, Message]] = []
    producer.begin_transaction()
    for order in ORDERS:
        producer.produce(topic, order.encode(), partition=0, on_delivery=lambda *answer: answers.append(answer))
    if producer.flush(TIMEOUT_SECONDS):
        raise KafkaException(KafkaError(KafkaError._TIMED_OUT))
    for answer in answers:
        if (error := delivery_error(*answer)) is not None:
            raise KafkaException(error)
    return answers[0][1].offset() or 0


def _say(line: object) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


def main(bootstrap_servers: str, topic: str, client_file: str = "") -> None:
    kafka_clients.use_file(bootstrap_servers, client_file)
    try:
        producer = take_over(bootstrap_servers)
        _say(write_orders(producer, topic))
    except KafkaException as error:
        _say(error.args[0].str())
    else:
        sys.stdin.read()


if __name__ == "__main__":
    main(*sys.argv[1:])
