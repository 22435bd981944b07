"""Reads a group's committed offsets through a consumer that never joins the group.

An admin client is no alternative for a process that must keep running. librdkafka crashes the process when an admin request does
not reach the group's coordinator (its issues 4605 and 5040), and keeps using a closed connection after all brokers were down.
"""

import threading
from collections.abc import Mapping, Sequence
from typing import Any

from confluent_kafka import Consumer, KafkaException, TopicPartition
from tinykraft_wire.client.closing import close_consumer
from tinykraft_wire.client.failover import with_failover


class CommittedOffsets:
    """The offsets of `group`, read with these settings of librdkafka. Raises KafkaException if the settings are invalid."""

    def __init__(self, group: str, settings: Mapping[str, Any]) -> None:
        # With read_committed, the coordinator would not respond while a transaction has offsets pending.
        own = {"group.id": group, "enable.auto.commit": False, "isolation.level": "read_uncommitted"}
        self._settings = with_failover({**settings, **own})
        self._consumer = Consumer(self._settings)
        self._lock = threading.Lock()

    def read(self, topics: Sequence[str], timeout_seconds: float) -> dict[tuple[str, int], int]:
        """Return the group's offsets in these topics (in all if one is a pattern). Raises KafkaException on failure."""
        with self._lock:
            try:
                return self._read(topics, timeout_seconds)
            except KafkaException:
                # This client may have forgotten all brokers (see `broker_list`), so the next call gets a new one.
                failed, self._consumer = self._consumer, Consumer(self._settings)
                close_consumer(failed)
                raise

    def _read(self, topics: Sequence[str], timeout_seconds: float) -> dict[tuple[str, int], int]:
        # None lists all topics
        names: Sequence[str | None] = [None] if any(topic.startswith("^") for topic in topics) else topics
        # Events about connections queue up in the client until it is polled.
        self._consumer.poll(0)
        partitions = [
            TopicPartition(topic, number)
            for name in names
            for topic, metadata in self._consumer.list_topics(name, timeout_seconds).topics.items()
            for number in metadata.partitions
        ]
        committed = self._consumer.committed(partitions, timeout_seconds) if partitions else []
        return {(found.topic, found.partition): found.offset for found in committed if found.offset >= 0}

    def close(self) -> None:
        close_consumer(self._consumer)
