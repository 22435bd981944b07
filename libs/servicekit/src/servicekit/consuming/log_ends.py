"""The start and end offsets of the log, and whether a projection has applied all events up to the end."""

import time
from collections.abc import Sequence

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition

from servicekit.consuming.positions import Partition
from servicekit.consuming.store import ProjectionStore
from servicekit.runtime import kafka_config
from servicekit.runtime.project import kafka_options

# The time-out of each request, and for a consumer that is just reading the last records.
TIMEOUT_SECONDS = 2.0
POLL_SECONDS = 0.1
READ_AHEAD_KB = 2048
# The client looks for its coordinator, which needs DESCRIBE on the group. So all readers name the same one.
READER_GROUP = "board-reader"


class TopicMissing(Exception):
    """A topic does not exist."""


def reader(bootstrap_servers: str, name: str, *, tells_end: bool = False, is_quiet: bool = False) -> Consumer:
    """A consumer that is in no group: the client wants a group.id, and nothing is committed to it.

    `tells_end`: it returns a message with an error at the end of each partition. `is_quiet`: it logs no trouble with brokers.
    """
    return Consumer(
        {
            "bootstrap.servers": bootstrap_servers,
            **kafka_options(),
            "group.id": READER_GROUP,
            "client.id": name,
            "enable.auto.commit": False,
            # Otherwise records deleted during the read would be skipped silently.
            "auto.offset.reset": "error",
            "enable.partition.eof": tells_end,
            # Otherwise the client fetches 64 MB ahead, and pauses for a second when it has them.
            "queued.max.messages.kbytes": READ_AHEAD_KB,
            "fetch.queue.backoff.ms": 10,
            # The next assignment waits for the Fetch at the end of the last one.
            "fetch.wait.max.ms": 100,
            **kafka_config.for_consumer(),
            **({"log_level": 0} if is_quiet else {}),
        }
    )


def is_end(message: Message) -> bool:
    """Whether it tells the end of a partition. The last record does not: markers of transactions may follow it."""
    error = message.error()
    return error is not None and error.code() == KafkaError._PARTITION_EOF


def log_ranges(consumer: Consumer, topics: Sequence[str], timeout_seconds: float) -> dict[Partition, range]:
    """The offsets in every partition, up to the log end offset. TopicMissing, KafkaException."""
    metadata = consumer.list_topics(timeout=timeout_seconds)
    found: dict[Partition, range] = {}
    for topic in topics:
        if topic not in metadata.topics:
            raise TopicMissing(f"there is no topic {topic}")
        for number in sorted(metadata.topics[topic].partitions):
            found[topic, number] = range(*consumer.get_watermark_offsets(TopicPartition(topic, number), timeout=timeout_seconds))
    return found


def is_read(bootstrap_servers: str, topics: Sequence[str], store: ProjectionStore) -> bool:
    """Whether the projection has applied all events in the log. False also when no broker returns the end offsets."""
    consumer = reader(bootstrap_servers, "comparison")
    try:
        ranges = log_ranges(consumer, topics, TIMEOUT_SECONDS)
    except (TopicMissing, KafkaException):
        return False
    finally:
        consumer.close()
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        positions = store.positions(list(ranges))
        if all((positions[partition] or 0) >= offsets.stop for partition, offsets in ranges.items()):
            return True
        if time.monotonic() > deadline:
            return False
        time.sleep(POLL_SECONDS)
