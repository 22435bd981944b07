"""Creates the topic greetings, and writes six records to it. Records with the same key go to the same partition."""

import os

from confluent_kafka import KafkaError, Message, Producer
from confluent_kafka.admin import AdminClient, NewTopic

servers = os.environ.get("KAFKA_BOOTSTRAP_SERVERS", "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094")

admin = AdminClient({"bootstrap.servers": servers})
failure = admin.create_topics([NewTopic("greetings", num_partitions=3)], request_timeout=15)["greetings"].exception()
if failure and failure.args[0].code() != KafkaError.TOPIC_ALREADY_EXISTS:
    raise SystemExit(f"no topic was created at {servers}: {failure.args[0].str()}")


def report(error: KafkaError | None, record: Message) -> None:
    if error:
        raise SystemExit(f"a record was not written: {error.str()}")
    print(f"key {record.key()!r}: partition {record.partition()} offset {record.offset()}")


# With acks=all, a record counts as written when all in-sync replicas have it.
producer = Producer({"bootstrap.servers": servers, "acks": "all", "delivery.timeout.ms": 15_000})
for name in ["minji", "sora", "jun"] * 2:
    producer.produce("greetings", key=name, value=f"Hello, {name}!", on_delivery=report)  # This only queues the record.
producer.flush()  # Waits for the brokers' responses, and calls `report` for each record.
