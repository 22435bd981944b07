"""Chooses the partition of each outbox event so that a key stays in its partition when the topic gets more of them.

A key is an id that contains its creation time, and is hashed modulo the partition count of that time. The history is the list of
those counts (periods) in HISTORY_TOPIC. This module reads and caches it, and `partition_history` has the arithmetic.
"""

import math
import time
from collections.abc import Collection

from confluent_kafka import OFFSET_BEGINNING, KafkaError, KafkaException, Producer, TopicPartition
from django.conf import settings
from tinykraft_wire.client.closing import closing_consumer

from servicekit.config.project import bootstrap_servers, outbox_creates_topics, service_name
from servicekit.envelope import KINDS
from servicekit.outbox.partition_history import HISTORY_TOPIC, History, Period, partition_of
from servicekit.outbox.refusals import NO_HISTORY, reason_of
from servicekit.worker.kafka_reader import is_end, reader

# How long the history is cached. A period is written 60 s before it begins; the other 40 s allow for slow writes and clock skew.
CACHE_SECONDS = 20.0
TIMEOUT_SECONDS = 3.0
# No topic has this partition. Choosing it for a missing topic makes the send fail, even if the topic is created meanwhile.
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
    with closing_consumer(reader(bootstrap_servers(), f"{service_name()}-relay", tells_end=True, is_quiet=True)) as consumer:
        consumer.assign([TopicPartition(HISTORY_TOPIC, 0, OFFSET_BEGINNING)])
        while (message := consumer.poll(TIMEOUT_SECONDS)) is not None:
            if history is None:  # The first message shows whether the oldest records were deleted.
                history = History(has_beginning=message.offset() == 0)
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
        self._counts: dict[str, int] = {}  # The present number of partitions of each topic that exists.
        self._read_at = -math.inf
        self._needs_history = getattr(settings, "OUTBOX_NEEDS_PARTITION_HISTORY", False)
        self._is_history_missing = False

    def refresh(self, producer: Producer, topics: Collection[str]) -> None:
        """Read the history unless the cached one is still valid for these topics.

        Raises HistoryMissing, and so does `choose` until a later call succeeds. Raises KafkaException if a request fails.
        """
        self._initial = {kind.topic: kind.partitions for kind in KINDS.values()}
        event_topics = self._initial.keys() & topics
        now = time.time()  # The cache must age by the wall clock, as ids do. The monotonic clock stops while the machine sleeps.
        is_cache_fresh = 0 <= now - self._read_at < CACHE_SECONDS
        if not event_topics or (all(map(self._has_initial_partitions, event_topics)) and is_cache_fresh):
            return
        metadata = producer.list_topics(timeout=TIMEOUT_SECONDS).topics
        self._counts = {name: count for name in self._initial if name in metadata and (count := len(metadata[name].partitions))}
        self._read_at, self._is_history_missing = -math.inf, True  # These values remain if the next line raises.
        self._update_history(_read() if HISTORY_TOPIC in metadata else History())
        self._read_at, self._is_history_missing = now, False

    def _update_history(self, history: History) -> None:
        """Cache this history, unless only the cached one explains the partition counts. Raises HistoryMissing if neither does."""
        if not history.has_beginning:  # Without its early periods it would misplace old keys, so it counts as empty.
            history = History()
        # Every increase of partitions is announced in the history first, so a higher count shows that records are missing.
        excess_counts = {count for name, count in self._counts.items() if count > max(history.announced, self._initial[name])}
        # An empty history also replaces the cached one if no topic has grown, because the cluster is then a new one.
        if history.periods or (self._counts and not excess_counts):
            self._history = history.periods
        newest_cached_count = {period.partitions for period in self._history[-1:]}  # Empty if no period is cached.
        if self._needs_history and not excess_counts <= newest_cached_count:
            raise HistoryMissing

    def _has_initial_partitions(self, topic: str) -> bool:
        return topic in self._counts and self._counts[topic] >= self._initial[topic]

    def choose(self, topic: str, key: bytes) -> int | None:
        """Return the key's partition, or None to leave the choice to the client. Raises HistoryMissing if it is unknown."""
        if topic not in self._initial:
            return None
        if self._is_history_missing:
            raise HistoryMissing
        if self._has_initial_partitions(topic) or self._history:
            return partition_of(key, self._history, self._initial[topic])
        # The topic is missing or has too few partitions. The client chooses, unless the topic is missing and may not be created.
        return _NO_PARTITION if self._needs_history and topic not in self._counts and not outbox_creates_topics() else None
