"""Reads Kafka's topics and their end offsets without joining a group, to rebuild a projection (read model) or check its lag."""

from collections.abc import Sequence

from confluent_kafka import Consumer, TopicPartition

from servicekit.consuming.positions import Partition
from servicekit.worker.kafka_reader import READ_AHEAD_KB, READER_GROUP, is_end, reader

__all__ = [
    "POLL_SECONDS",
    "READER_GROUP",
    "READ_AHEAD_KB",
    "TIMEOUT_SECONDS",
    "TopicMissing",
    "is_end",
    "log_ranges",
    "reader",
]

TIMEOUT_SECONDS = 2.0  # The timeout of each request.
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
