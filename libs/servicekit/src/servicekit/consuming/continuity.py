"""Whether a log still is the one that a stored position belongs to, for effects that no comparison repairs.

Invariants: a record takes effect only after its topic's id was compared with the stored one; in a replaced topic reading starts
again at the beginning. A position moves past records that were never read only with an error that counts them. A store
that `StartsOver` is emptied in both cases.
"""

import logging
import time
from collections.abc import Sequence
from typing import Protocol, runtime_checkable

from confluent_kafka import Consumer, KafkaException, TopicPartition

from servicekit.consuming.positions import DependencyDown, Partition, PositionMoved, Step
from servicekit.consuming.topics import TIMEOUT_SECONDS, Topics

log = logging.getLogger(__name__)
# How often an idle consumer compares the ids. A new topic that ends at the stored position sends no sign.
IDLE_SECONDS = 5.0


@runtime_checkable
class PositionsWithIds(Protocol):
    """Positions that are stored with the id of their topic."""

    def with_ids(self, partitions: Sequence[Partition]) -> dict[Partition, tuple[int, str]]:
        """The stored positions, each with its topic's id; that is empty until `bind`. DependencyDown."""

    def bind(self, step: Step, topic_id: str) -> None:
        """Take the step, and store the id. PositionMoved, DependencyDown."""

    def skip(self, step: Step) -> None:
        """See `Positions`."""


@runtime_checkable
class StartsOver(Protocol):
    """A store that has nothing but what the log has, and would keep deleted things if it went on behind a gap."""

    def start_over(self) -> None:
        """Forget all effects and all positions. DependencyDown."""


class TopicChanged(Exception):
    """A topic was deleted or replaced. The consumer has to join its group anew, with nothing left of the former one."""


class Continuity:
    """See the module. `lost`: how many records of each partition were deleted unread, since this process started.

    It asks the cluster through a client of its own, never through `consumer`.
    """

    def __init__(self, bootstrap_servers: str, group: str, store: PositionsWithIds) -> None:
        self._topics, self._store = Topics(bootstrap_servers, group), store
        self._checked_at = 0.0
        self.lost: dict[Partition, int] = {}

    def problem(self) -> str | None:
        counts = ", ".join(f"{count} of {topic}-{number}" for (topic, number), count in sorted(self.lost.copy().items()))
        return f"records were deleted before they were read: {counts}. Restart the worker to clear this" if counts else None

    def check_ids(self, consumer: Consumer, partitions: Sequence[Partition], *, is_idle: bool) -> None:
        """Call it between reading records and applying them. TopicChanged, PositionMoved, DependencyDown."""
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
        replaced, has_moved = set(), False
        for partition, (position, stored_id) in self._store.with_ids(partitions).items():
            topic_id = topics[partition[0]].id
            if not stored_id:
                # A position of an earlier release stays. A new one has lost nothing, wherever the log begins.
                start = position or self._offsets(partition).start
                self._store.bind(Step(*partition, position, start), topic_id)
                has_moved |= start != position
            elif stored_id != topic_id:
                self._start_over(f"the topic {partition[0]} was replaced, or this is another cluster")
                self._store.bind(Step(*partition, position, 0), topic_id)
                replaced.add(partition[0])
                what = f"its id was {stored_id} and is {topic_id}; what the former topic had from offset {position} on is lost"
                log.error("%s-%d is read from its beginning: %s", *partition, what)
        if replaced:
            raise TopicChanged(f"the topic {', '.join(sorted(replaced))} was replaced, or this is another cluster")
        if has_moved:
            raise PositionMoved("new positions begin where their logs begin")

    def check_range(self, consumer: Consumer, partition: Partition, position: int) -> None:
        """Call it when the log answers with another offset than `position`. PositionMoved, DependencyDown.

        A gap within the log is no loss: compaction and transactions leave them.
        """
        offsets = self._offsets(partition)
        if offsets.start <= position <= offsets.stop:
            return
        self._start_over(f"{partition[0]}-{partition[1]} has offsets {offsets.start} to {offsets.stop}, and not {position}")
        self._store.skip(Step(*partition, position, offsets.start))
        if position < offsets.start:
            count = offsets.start - position
            self.lost[partition] = self.lost.get(partition, 0) + count
            what = f"offsets {position} to {offsets.start - 1} were deleted before they were read; raise the topic's retention"
            log.error("%d records of %s-%d are lost: %s", count, *partition, what)
        else:
            log.error(
                "%s-%d ends at %d, before the position %d, and is read from its beginning", *partition, offsets.stop, position
            )
        raise PositionMoved(f"{partition[0]}-{partition[1]} begins at {offsets.start}")

    def _offsets(self, partition: Partition) -> range:
        """DependencyDown."""
        try:
            return self._topics.offsets(*partition)
        except KafkaException as error:
            raise _no_offsets(partition, error) from error

    def _start_over(self, why: str) -> None:
        """TopicChanged if the store does. DependencyDown."""
        if isinstance(self._store, StartsOver):
            self._store.start_over()
            raise TopicChanged(f"{why}; everything is read again")


def offsets_of(consumer: Consumer, partition: Partition) -> range:
    """From the start of a log to its end. DependencyDown."""
    try:
        return range(*consumer.get_watermark_offsets(TopicPartition(*partition), timeout=TIMEOUT_SECONDS))
    except KafkaException as error:
        raise _no_offsets(partition, error) from error


def _no_offsets(partition: Partition, error: KafkaException) -> DependencyDown:
    return DependencyDown(f"no broker tells the offsets of {partition[0]}-{partition[1]}: {error.args[0].str()}")
