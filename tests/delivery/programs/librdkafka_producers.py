"""Idempotent producers of librdkafka, driven by the commands that client_workload.py describes."""

import sys
from contextlib import suppress

from confluent_kafka import KafkaError, KafkaException, Message, Producer


def print_report(error: KafkaError | None, message: Message) -> None:
    offset = message.offset()
    print(message.value().decode(), f"error {error}" if error else f"offset {-1 if offset is None else offset}")


def send(producer: Producer, topic: str, partition: int, value: str) -> None:
    try:
        producer.produce(topic, value, partition=partition, on_delivery=print_report)
    except KafkaException as error:
        print(value, "error", error)


def flush(producer: Producer) -> None:
    # A fatal error interrupts the flush, sometimes as a SystemError. It fails the remaining records, so the ledger learns of it.
    while len(producer):
        with suppress(KafkaException, SystemError):
            producer.flush()


def main(bootstrap_servers: str) -> None:
    settings = {"bootstrap.servers": bootstrap_servers, "enable.idempotence": True, "reconnect.backoff.max.ms": 500}
    for line in sys.stdin:
        match line.split():
            case "producer", records, _:
                producer = Producer(settings | {"batch.num.messages": records, "log_level": 2})
            case "send", topic, partition, value:
                send(producer, topic, int(partition), value)
            case ["flush"]:
                flush(producer)
                print("done", flush=True)
            case _:
                raise ValueError(f"no such command: {line}")


if __name__ == "__main__":
    main(sys.argv[1])
