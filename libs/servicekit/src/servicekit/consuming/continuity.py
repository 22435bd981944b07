"""Detects that a Kafka topic was recreated or has lost its beginning, which invalidates a consumer's stored positions (offsets).

A consumer keeps its positions in its own store (a database), and each change of one is a `Step`, a compare-and-set from the
expected offset to the next. A record takes effect only after its topic's id has been compared with the stored one. A recreated
topic is read from its beginning. If retention has deleted unread records, the position moves past them, with an error that counts
them. In both cases a store that implements `StartsOver` is emptied instead, and everything is read again, so its check may wait.
A log that has lost its end is left to `overlap`.
"""

import logging
import time
from collections.abc import Sequence
from typing import Protocol, runtime_checkable

from confluent_kafka import Consumer, KafkaException, TopicPartition

from servicekit.consuming.positions import DependencyDown, Partition, PositionMoved, Step
from servicekit.consuming.topics import TIMEOUT_SECONDS, Topics

log = logging.getLogger(__name__)
# How often an idle consumer compares the ids. Nothing else would reveal a new topic that ends exactly at the stored position.
IDLE_SECONDS = 5.0


@runtime_checkable
class PositionsWithIds(Protocol):
    """An optional interface of a store that records each position with its topic's id, which turns `Continuity` on.

    Every method raises DependencyDown if the store is not available.
    """

    def with_ids(self, partitions: Sequence[Partition]) -> dict[Partition, tuple[int, str]]:
        """Return each stored position with its topic's id, which is empty until `bind` has stored one."""

    def bind(self, step: Step, topic_id: str) -> None:
        """Advance the position and store the topic's id. Raises PositionMoved if `step.expected` is not the stored position."""

    def skip(self, step: Step) -> None:
        """Advance the position. Raises PositionMoved if `step.expected` is not the stored position."""


@runtime_checkable
class StartsOver(Protocol):
    """An optional interface of a store that only mirrors the log. After a gap it could miss deletions, so it is emptied."""

    def start_over(self) -> None:
        """Delete all effects and all positions. Raises DependencyDown if the store is not available."""


class TopicChanged(Exception):
    """A topic was deleted, recreated or truncated. The consumer has to join its group again with a new client."""


class Continuity:
    """Checks that a consumer's stored positions still belong to the topics that it reads.

    `lost` counts, for each partition, the records that were deleted unread since this process started. The checks use an admin
    client of their own, because on the consumer's connection a request would wait until the pending Fetch returns.
    """

    def __init__(self, bootstrap_servers: str, group: str, store: PositionsWithIds) -> None:
        self._topics, self._store = Topics(bootstrap_servers, group), store
        self._checked_at = 0.0
        self.lost: dict[Partition, int] = {}

    def problem(self) -> str | None:
        counts = ", ".join(f"{count} of {topic}-{number}" for (topic, number), count in sorted(self.lost.copy().items()))
        return f"records were deleted before they were read: {counts}. Restart the worker to clear this" if counts else None

    def assigned(self) -> None:
        """Call it after a rebalance. A hanging broker may have caused it, so the admin client reconnects to avoid that broker."""
        self._topics.reconnect()
        self._checked_at = 0.0

    def check_ids(self, consumer: Consumer, partitions: Sequence[Partition], *, is_idle: bool) -> None:
        """Compare the topics' ids with the stored ones. Call it after polling, and before applying the records.

        `is_idle` means that the check can wait, and limits it to one in IDLE_SECONDS.
        Raises TopicChanged if a topic is gone or was recreated, PositionMoved if a new position was moved to the start of its
        log, and DependencyDown if the cluster or the store does not respond.
        """
        if not partitions or (is_idle and time.monotonic() - self._checked_at < IDLE_SECONDS):
            return
        names = {topic for topic, _ in partitions}
        try:
            topics = self._topics.describe(names)
        except KafkaException as error:
            raise DependencyDown(f"no broker describes {', '.join(sorted(names))}: {error.args[0].str()}") from error
        self._checked_at = time.monotonic()
        if missing := names - topics.keys():
            raise TopicChanged(f"the topic {', '.join(sorted(missing))} does not exist any more")
        replaced_topics: set[str] = set()
        has_moved = False
        for partition, (position, stored_id) in self._store.with_ids(partitions).items():
            topic, _ = partition
            topic_id = topics[topic].id
            if not stored_id:
                # Store the id for the first time. Position 0 means a new consumer, which begins at the log's start offset.
                start = position if position != 0 else self._offsets(partition).start
                self._store.bind(Step(*partition, position, start), topic_id)
                has_moved |= start != position
            elif stored_id != topic_id:
                self._start_over_if_mirror(f"the topic {topic} was replaced, or this is another cluster")
                self._store.bind(Step(*partition, position, 0), topic_id)
                replaced_topics.add(topic)
                details = f"its id was {stored_id} and is {topic_id}; what the former topic had from offset {position} on is lost"
                log.error("%s-%d is read from its beginning: %s", *partition, details)
        if replaced_topics:
            raise TopicChanged(f"the topic {', '.join(sorted(replaced_topics))} was replaced, or this is another cluster")
        if has_moved:
            raise PositionMoved("new positions begin where their logs begin")

    def check_range(self, consumer: Consumer, partition: Partition, position: int) -> None:
        """Check that `position` is not before the log's start. Call it when a record has a higher offset than expected.

        A gap within the log is no loss, because compaction and transactions leave gaps. A position before the log is moved to
        the log's start, and PositionMoved is raised, or TopicChanged if the store starts over.
        """
        offsets = self._offsets(partition)
        if offsets.start <= position:
            return
        partition_name = f"{partition[0]}-{partition[1]}"
        self._start_over_if_mirror(f"{partition_name} has offsets {offsets.start} to {offsets.stop}, and not {position}")
        self._store.skip(Step(*partition, position, offsets.start))
        count = offsets.start - position
        self.lost[partition] = self.lost.get(partition, 0) + count
        details = f"offsets {position} to {offsets.start - 1} were deleted before they were read; raise the topic's retention"
        log.error("%d records of %s-%d are lost: %s", count, *partition, details)
        raise PositionMoved(f"{partition_name} begins at {offsets.start}")

    def _offsets(self, partition: Partition) -> range:
        """Return the partition's range of offsets. Raises DependencyDown if no broker responds."""
        try:
            return self._topics.offsets(*partition)
        except KafkaException as error:
            raise _no_offsets(partition, error) from error

    def _start_over_if_mirror(self, why: str) -> None:
        """If the store implements `StartsOver`, empty it and raise TopicChanged. Otherwise do nothing."""
        if isinstance(self._store, StartsOver):
            self._store.start_over()
            raise TopicChanged(f"{why}; everything is read again")


def offsets_of(consumer: Consumer, partition: Partition) -> range:
    """Return the partition's range of offsets, as `consumer` gets it from the broker. Raises DependencyDown if that fails."""
    try:
        return range(*consumer.get_watermark_offsets(TopicPartition(*partition), timeout=TIMEOUT_SECONDS))
    except KafkaException as error:
        raise _no_offsets(partition, error) from error


def _no_offsets(partition: Partition, error: KafkaException) -> DependencyDown:
    return DependencyDown(f"no broker tells the offsets of {partition[0]}-{partition[1]}: {error.args[0].str()}")
