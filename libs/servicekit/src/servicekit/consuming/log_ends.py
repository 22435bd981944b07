"""Reads Kafka's topics and their end offsets without joining a group, to rebuild a projection (read model) or check its lag."""

from collections.abc import Sequence

from confluent_kafka import Consumer, KafkaException, TopicPartition
from tinykraft_wire.client.closing import close_consumer

from servicekit.consuming.positions import Partition
from servicekit.consuming.store import ProjectionStore
from servicekit.runtime.kafka_reader import READ_AHEAD_KB, READER_GROUP, is_end, reader
from servicekit.waiting import wait_until

__all__ = [
    "POLL_SECONDS",
    "READER_GROUP",
    "READ_AHEAD_KB",
    "TIMEOUT_SECONDS",
    "TopicMissing",
    "is_end",
    "is_read",
    "log_ranges",
    "reader",
]

# The timeout of each request, and how long `is_read` waits for a consumer that is just applying the last records.
TIMEOUT_SECONDS = 2.0
POLL_SECONDS = 0.1


class TopicMissing(Exception):
    """A topic does not exist."""


def log_ranges(consumer: Consumer, topics: Sequence[str], timeout_seconds: float) -> dict[Partition, range]:
    """Return the offset range of each partition of these topics. Raises TopicMissing, or KafkaException if a request fails."""
    metadata = consumer.list_topics(timeout=timeout_seconds)
    ranges: dict[Partition, range] = {}
    for topic in topics:
        if topic not in metadata.topics:
            raise TopicMissing(f"there is no topic {topic}")
        for number in sorted(metadata.topics[topic].partitions):
            ranges[topic, number] = range(*consumer.get_watermark_offsets(TopicPartition(topic, number), timeout=timeout_seconds))
    return ranges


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
        close_consumer(consumer)

    def has_caught_up() -> bool:
        positions = store.positions(list(ranges))
        return all((positions[partition] or 0) >= offsets.stop for partition, offsets in ranges.items())

    return wait_until(has_caught_up, TIMEOUT_SECONDS, POLL_SECONDS)
