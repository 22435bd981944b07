"""Records that one system writes and another reads, in topics whose names are difficult for Windows."""

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from waiting import TIMEOUT_SECONDS

# Names of devices, a name that ends with a dot, and the longest name, whose files have paths of more than 260 characters.
NAMES = ["con.events", "NUL", "aux.", "com1.x", "x" * 249]
# In text mode, Windows would translate the line feed, and stop reading at the byte 0x1A.
BINARY = b"\n\r\n\x1a\x00"


def add_records(broker, writer):
    admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
    if missing := set(NAMES) - set(admin.list_topics(timeout=TIMEOUT_SECONDS).topics):
        for created in admin.create_topics([NewTopic(name, 1, 1) for name in missing]).values():
            created.result(TIMEOUT_SECONDS)
    producer = Producer({"bootstrap.servers": broker.bootstrap_servers, "enable.idempotence": True})
    for name in NAMES:
        producer.produce(name, writer.encode() + BINARY)
    assert producer.flush(TIMEOUT_SECONDS) == 0


def check_records(broker, writers):
    for name in NAMES:
        assert values_of(broker, name) == [writer.encode() + BINARY for writer in writers]


def values_of(broker, topic):
    """Return the values of the topic's first partition."""
    settings = {"group.id": "unused", "enable.partition.eof": True, "enable.auto.commit": False, "fetch.wait.max.ms": 10}
    consumer = Consumer({"bootstrap.servers": broker.bootstrap_servers, "auto.offset.reset": "earliest", **settings})
    try:
        consumer.assign([TopicPartition(topic, 0, 0)])
        values = []
        while not (message := consumer.poll(TIMEOUT_SECONDS)).error():
            values.append(message.value())
        assert message.error().name() == "_PARTITION_EOF"
        return values
    finally:
        consumer.close()
