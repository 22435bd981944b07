"""Reads Kafka's topics and their end offsets without joining a consumer group, for example to rebuild a projection."""

import time
from collections.abc import Sequence

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition

from servicekit.consuming.positions import Partition
from servicekit.consuming.store import ProjectionStore
from servicekit.runtime import kafka_config
from servicekit.runtime.project import kafka_options

# The timeout of each request, and how long `is_read` waits for a consumer that is just applying the last records.
TIMEOUT_SECONDS = 2.0
POLL_SECONDS = 0.1
READ_AHEAD_KB = 2048
# Even a client that never joins looks up its group's coordinator, which needs the permission DESCRIBE on that group. All readers
# use this group id, so that one ACL is enough.
READER_GROUP = "board-reader"


class TopicMissing(Exception):
    """A topic does not exist."""


def reader(bootstrap_servers: str, name: str, *, tells_end: bool = False, is_quiet: bool = False) -> Consumer:
    """Create a consumer for manual assignment. It has a group.id, because the client requires one, but never joins or commits.

    With `tells_end`, it returns a message at the end of each partition (see `is_end`). With `is_quiet`, it logs no broker errors.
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
            # After `assign`, the client first waits for its pending Fetch of the previous partitions, so keep that wait short.
            "fetch.wait.max.ms": 100,
            **kafka_config.for_consumer(),
            **({"log_level": 0} if is_quiet else {}),
        }
    )


def is_end(message: Message) -> bool:
    """Return whether the message reports the end of a partition.

    Waiting for the record just before the end offset would not work: it may be a transaction marker, which is never delivered.
    """
    error = message.error()
    return error is not None and error.code() == KafkaError._PARTITION_EOF


def log_ranges(consumer: Consumer, topics: Sequence[str], timeout_seconds: float) -> dict[Partition, range]:
    """Return the range of offsets of every partition of these topics.

    Raises TopicMissing if a topic does not exist, and KafkaException if a request fails.
    """
    metadata = consumer.list_topics(timeout=timeout_seconds)
    found: dict[Partition, range] = {}
    for topic in topics:
        if topic not in metadata.topics:
            raise TopicMissing(f"there is no topic {topic}")
        for number in sorted(metadata.topics[topic].partitions):
            found[topic, number] = range(*consumer.get_watermark_offsets(TopicPartition(topic, number), timeout=timeout_seconds))
    return found


def is_read(bootstrap_servers: str, topics: Sequence[str], store: ProjectionStore) -> bool:
    """Return whether the projection has applied all events that were in the log when this call began.

    It waits up to TIMEOUT_SECONDS for the consumer to get there. Returns False if the end offsets are not available.
    """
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
