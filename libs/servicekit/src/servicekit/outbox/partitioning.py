"""The relay's partitioner. It reads and caches the history that `partition_history` describes."""

import math
import time
from collections.abc import Collection
from contextlib import closing

from confluent_kafka import OFFSET_BEGINNING, KafkaError, KafkaException, Producer, TopicPartition

from servicekit.envelope import KINDS
from servicekit.outbox.partition_history import HISTORY_TOPIC, Period, parse_period, partition_of
from servicekit.runtime.kafka_reader import is_end, reader
from servicekit.runtime.project import bootstrap_servers, service_name

# How long the history is cached. A period is announced a minute ahead, and the rest allows for slow writes and clock skew.
CACHE_SECONDS = 20.0
TIMEOUT_SECONDS = 3.0


def read_history() -> list[Period]:
    """Read HISTORY_TOPIC to its end. Raises KafkaException if that fails."""
    history: list[Period] = []
    with closing(reader(bootstrap_servers(), f"{service_name()}-relay", tells_end=True, is_quiet=True)) as consumer:
        consumer.assign([TopicPartition(HISTORY_TOPIC, 0, OFFSET_BEGINNING)])
        while (message := consumer.poll(TIMEOUT_SECONDS)) is not None:
            if is_end(message):
                return history
            if message.error() is not None:
                raise KafkaException(message.error())
            if period := parse_period(message.value()):
                history.append(period)
    raise KafkaException(KafkaError(KafkaError._TIMED_OUT, f"no broker serves the topic {HISTORY_TOPIC}"))


class Partitioner:
    """Chooses the partitions in the topics of `servicekit.envelope.KINDS`. Call `refresh` after reading a batch of rows."""

    def __init__(self) -> None:
        self._history: list[Period] = []
        self._initial: dict[str, int] = {}
        # The topics that exist with at least their initial number of partitions.
        self._ready: set[str] = set()
        self._read_at = -math.inf

    def refresh(self, producer: Producer, topics: Collection[str]) -> None:
        """Read the history unless the cached one is still valid for these topics. Raises KafkaException if that fails."""
        self._initial = {kind.topic: kind.partitions for kind in KINDS.values()}
        # Ids follow the wall clock, which unlike the monotonic one also runs while the machine sleeps.
        wanted, now = self._initial.keys() & topics, time.time()
        if not wanted or (wanted <= self._ready and 0 <= now - self._read_at < CACHE_SECONDS):
            return
        found = producer.list_topics(timeout=TIMEOUT_SECONDS).topics
        if HISTORY_TOPIC in found:
            self._history = read_history()
        elif self._history and any(
            name in found and 0 < len(found[name].partitions) < self._history[-1].partitions for name in wanted
        ):
            # Only a new log has fewer partitions. Otherwise the topic is hidden, for example by an ACL, and its history holds.
            self._history = []
        self._ready = {name for name, count in self._initial.items() if name in found and len(found[name].partitions) >= count}
        self._read_at = now

    def choose(self, topic: str, key: bytes) -> int | None:
        """Return the key's partition, or None to leave the choice to the client, which also reports a missing topic."""
        if topic in self._ready or (self._history and topic in self._initial):
            return partition_of(key, self._history, self._initial[topic])
        return None
