"""Chooses the partition of each outbox event so that a key stays in its partition when the topic gets more of them.

A key is an id that contains its creation time, and is hashed modulo the partition count of that time. The history is the list of
those counts (periods) in HISTORY_TOPIC. This module reads and caches it, and `partition_history` has the arithmetic.
"""

import math
import time
from collections.abc import Collection
from contextlib import closing

from confluent_kafka import OFFSET_BEGINNING, KafkaError, KafkaException, Producer, TopicPartition
from django.conf import settings

from servicekit.envelope import KINDS
from servicekit.outbox.partition_history import HISTORY_TOPIC, History, Period, partition_of
from servicekit.outbox.refusals import NO_HISTORY, reason_of
from servicekit.runtime.kafka_reader import is_end, reader
from servicekit.runtime.project import bootstrap_servers, outbox_creates_topics, service_name

# How long the history is cached. A period is announced a minute ahead, and the rest allows for slow writes and clock skew.
CACHE_SECONDS = 20.0
TIMEOUT_SECONDS = 3.0
# Used for a missing topic. No topic has this partition, so the send fails with the reason, even if the topic appears meanwhile.
_NO_PARTITION = 2**31 - 2


class HistoryMissing(KafkaException):
    """The partitions of keys are unknown, so sending an event could move its key."""

    def __init__(self) -> None:
        super().__init__(KafkaError(KafkaError._STATE, reason_of(NO_HISTORY)))


def read_history() -> list[Period]:
    """Read HISTORY_TOPIC to its end. Raises KafkaException if that fails."""
    return _read().periods


def _read() -> History:
    history = None
    with closing(reader(bootstrap_servers(), f"{service_name()}-relay", tells_end=True, is_quiet=True)) as consumer:
        consumer.assign([TopicPartition(HISTORY_TOPIC, 0, OFFSET_BEGINNING)])
        while (message := consumer.poll(TIMEOUT_SECONDS)) is not None:
            history = history or History(has_beginning=message.offset() == 0)
            if is_end(message):
                return history
            if (error := message.error()) is not None:
                raise HistoryMissing if error.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED else KafkaException(error)
            history.add(message.value())
    raise KafkaException(KafkaError(KafkaError._TIMED_OUT, f"no broker serves the topic {HISTORY_TOPIC}"))


class Partitioner:
    """Chooses partitions in the topics of the registered event types (KINDS). Call `refresh` after reading a batch of rows.

    With the setting OUTBOX_NEEDS_PARTITION_HISTORY it refuses topics that have more partitions than the history accounts for.
    Other projects create their topics as they like, and have no history.
    """

    def __init__(self) -> None:
        self._history: list[Period] = []
        self._initial: dict[str, int] = {}  # The number of partitions of each topic before the first period.
        # The number of partitions of each topic that exists.
        self._counts: dict[str, int] = {}
        self._read_at = -math.inf
        self._needs_history = getattr(settings, "OUTBOX_NEEDS_PARTITION_HISTORY", False)
        self._is_history_missing = False

    def refresh(self, producer: Producer, topics: Collection[str]) -> None:
        """Read the history unless the cached one is still valid for these topics.

        Raises HistoryMissing, and so does `choose` until a later call succeeds. Raises KafkaException if a request fails.
        """
        self._initial = {kind.topic: kind.partitions for kind in KINDS.values()}
        # Ids follow the wall clock, which unlike the monotonic one also runs while the machine sleeps.
        wanted, now = self._initial.keys() & topics, time.time()
        if not wanted or (all(map(self._is_ready, wanted)) and 0 <= now - self._read_at < CACHE_SECONDS):
            return
        found = producer.list_topics(timeout=TIMEOUT_SECONDS).topics
        self._counts = {name: len(found[name].partitions) for name in self._initial if name in found and found[name].partitions}
        self._read_at, self._is_history_missing = -math.inf, True
        self._update_history(_read() if HISTORY_TOPIC in found else History())
        self._read_at, self._is_history_missing = now, False

    def _update_history(self, history: History) -> None:
        """Cache this history, unless only the cached one explains the partition counts. Raises HistoryMissing if neither does."""
        if not history.has_beginning:
            history = History()
        unexplained = {count for name, count in self._counts.items() if count > max(history.announced, self._initial[name])}
        # An empty history also replaces the cached one if no topic has grown, because the cluster is then a new one.
        if history.periods or (self._counts and not unexplained):
            self._history = history.periods
        if self._needs_history and unexplained - {period.partitions for period in self._history[-1:]}:
            raise HistoryMissing

    def _is_ready(self, topic: str) -> bool:
        return topic in self._counts and self._counts[topic] >= self._initial[topic]

    def choose(self, topic: str, key: bytes) -> int | None:
        """Return the key's partition, or None to leave the choice to the client. Raises HistoryMissing if it is unknown."""
        if topic not in self._initial:
            return None
        if self._is_history_missing:
            raise HistoryMissing
        if self._is_ready(topic) or self._history:
            return partition_of(key, self._history, self._initial[topic])
        return _NO_PARTITION if self._needs_history and topic not in self._counts and not outbox_creates_topics() else None
