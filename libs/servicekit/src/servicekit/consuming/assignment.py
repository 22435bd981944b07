"""The partitions that a consumer is assigned, each with its position: the offset of the next record to apply.

The positions here are copies of those in the projection's store. A rebalance starts a partition at its stored position, whatever
offset Kafka has for the group. Whenever copy and store differ, the consumer seeks to the stored position.

Offsets are not consecutive: transaction markers, aborted records and compaction leave gaps. So a record beyond the position is
simply the next one, with two exceptions. If the log now starts after the position, records were deleted unread, and the client
has jumped over them. And if a rebalance or a connection error came during the poll, the record may stem from another position or
another log. The partition's messages are then dropped and fetched again. A seek needs no such care, because librdkafka discards
what it has fetched before, and every caller drops the rest of the current poll.
"""

import logging
import re
import time
from collections.abc import Callable, Sequence

from confluent_kafka import OFFSET_END, Consumer, KafkaError, Message, TopicPartition, __version__

from servicekit.consuming.commits import OffsetCommits
from servicekit.consuming.continuity import Continuity, StartsOver, offsets_of
from servicekit.consuming.failures import FailedRecords
from servicekit.consuming.overlap import Overlap
from servicekit.consuming.positions import DependencyDown, Partition, PositionMoved, Projection, StartRefused, Step
from servicekit.consuming.progress import FROZEN_SECONDS, ReadingProgress
from servicekit.consuming.records import partition_of

log = logging.getLogger(__name__)
# During a rebalance, librdkafka pauses the partitions that a consumer keeps, and resumes them behind the last message that it has
# returned. Before version 2.13.2 it took an end-of-partition notice for a record there, and so skipped one (pull request 5213).
_SKIPS_AT_REBALANCE = [int(number) for number in re.findall("[0-9]+", str(__version__))] < [2, 13, 2]


class Assignment:
    """The only writer of `positions`. It tells the commits, the progress and the failed records of each change.

    `continuity` detects recreated or trimmed topics, if the store supports that. Topics for which `is_ignored` is true are
    assigned like all others, but get no position and are not read.
    """

    def __init__(
        self,
        projection: Projection,
        positions: dict[Partition, int],
        commits: OffsetCommits,
        progress: ReadingProgress,
        failed: FailedRecords,
        *,
        overlap: Overlap,
        continuity: Continuity | None,
        is_ignored: Callable[[str], bool] = lambda topic: False,
    ) -> None:
        self._projection, self.positions, self._overlap = projection, positions, overlap
        self._commits, self._progress, self._failed, self._continuity = commits, progress, failed, continuity
        self._is_ignored = is_ignored
        self._doubted: set[Partition] = set()  # The partitions whose messages in the current poll cannot be trusted.
        self._has_placeholders = False  # Whether the store was down during a rebalance, so that some positions are unknown.
        self._awake_at = time.time()  # Only the wall clock counts the time of a machine's sleep.

    def reset(self) -> None:
        """Forget the partitions of the previous client."""
        self.positions.clear()
        self._doubted.clear()
        self._has_placeholders = False
        self._commits.reset()
        self._progress.reset()
        self._failed.reset()

    def problem(self) -> str | None:
        """Describe the records that were deleted before they were read, for /readyz. Any thread may call this."""
        return self._continuity.problem() if self._continuity is not None else None

    def on_assign(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        """Rebalance callback: start each new partition at the projection's position, and not at the committed offset."""
        if self._continuity is not None:
            self._continuity.assigned()
        self._keep_places()
        wanted = [(p.topic, p.partition) for p in partitions if not self._is_ignored(p.topic)]
        try:
            positions = self._projection.store.begin(wanted)
            self._overlap.load(positions)
            self._commits.add_urgent(positions)
        except (DependencyDown, StartRefused) as error:
            log.warning("no positions: %s", error)
            # The assignment has to be accepted anyway. `check` then drops what was read, and the consumer asks the store again.
            self._has_placeholders = True
            positions = dict.fromkeys(wanted, 0)
        offsets = self._overlap.resume(positions)
        for partition in partitions:
            partition.offset = offsets.get((partition.topic, partition.partition), OFFSET_END)
        self.positions.update(positions)
        consumer.incremental_assign(partitions)
        if ignored := [p for p in partitions if self._is_ignored(p.topic)]:
            consumer.pause(ignored)
        log.info("assigned %s", ", ".join(f"{t}-{p} from {offset}" for (t, p), offset in positions.items()) or "nothing")

    def on_revoke(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        """Rebalance callback: commit the positions while this member still owns the partitions, and then forget them."""
        self._commits.commit(consumer, [(p.topic, p.partition) for p in partitions], asynchronous=False)
        self.on_lost(consumer, partitions)

    def on_lost(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        """Rebalance callback: forget partitions that may already belong to another member."""
        for partition in [(p.topic, p.partition) for p in partitions]:
            self.positions.pop(partition, None)
            self._doubted.add(partition)
            self._commits.forget(partition)
            self._progress.left_end(partition)
            self._failed.forget(partition)
        self._failed.resume_lost(consumer)
        self._keep_places()

    def _keep_places(self) -> None:
        """Make an older client resume at the positions after a rebalance, because a record that it skips looks like a gap."""
        if _SKIPS_AT_REBALANCE:
            self.doubt_all()

    def on_error(self, error: KafkaError) -> None:
        """The client's callback for errors of its connections. The broker may come back with another log."""
        log.warning("the broker: %s", error.str())
        self.doubt_all()

    def doubt_all(self) -> None:
        """Have the next `check` drop what the client has fetched, and resume every partition at its position."""
        self._doubted.update(self.positions)

    def _doubt_after_pause(self) -> None:
        """A process that was suspended has seen no connection error. Each step counts, so that slow handlers are no pause."""
        before, self._awake_at = self._awake_at, time.time()
        if self._awake_at - before > FROZEN_SECONDS:
            self.doubt_all()

    def advance(self, step: Step) -> None:
        """Note that the store has made this step of `Overlap.step`, so that the position is committed to Kafka as well."""
        assert step.last_record is not None
        partition = (step.topic, step.partition)
        self.positions[partition] = step.next
        self._overlap.last_records[partition] = step.last_record
        self._commits.add(partition)
        self._progress.stalls.advanced(partition)
        self._doubt_after_pause()

    def reposition(self, consumer: Consumer) -> None:
        """Seek to the projection's position in every partition. Raises DependencyDown if the store is not available."""
        stored = self._projection.store.begin(self.positions)
        self._overlap.load(stored)
        self._commits.add_urgent(stored)
        for partition, position in stored.items():
            if position != self.positions[partition]:
                self._failed.forget(partition)
        self.positions.update(stored)
        self._has_placeholders = False
        self._doubted.clear()  # The seeks below discard everything that was fetched earlier.
        self._progress.reset()
        self._overlap.seek(consumer, stored)

    def check(self, consumer: Consumer, messages: list[Message]) -> list[Message]:
        """Check that the positions are known, and that the logs are still those to which they refer.

        Return the messages of this poll that are to be applied. Raises DependencyDown, TopicChanged or PositionMoved.
        """
        if self._has_placeholders:
            raise DependencyDown("the store was not available when partitions were assigned")
        self._doubt_after_pause()
        if self._doubted:
            messages = self._drop_doubted(consumer, messages)
        if self._continuity is not None:
            # A store that starts over can afford to notice a recreated topic late.
            can_wait = isinstance(self._projection.store, StartsOver)
            self._continuity.check_ids(consumer, list(self.positions), is_idle=can_wait or not messages)
        return self._overlap.check(consumer, messages)

    def _drop_doubted(self, consumer: Consumer, messages: Sequence[Message]) -> list[Message]:
        """Return the messages without those of the doubted partitions, which the client fetches again."""
        doubted, self._doubted = self._doubted & self.positions.keys(), set()
        # A partition that has sent nothing since its last seek needs no other, so frequent errors cannot keep it from starting.
        polled = set(map(partition_of, messages))
        stale = {partition for partition in doubted if partition in polled or not self._overlap.awaits_first(partition)}
        self._overlap.seek(consumer, stale)
        if stale:
            self._commits.add_urgent(stale)
        for partition in stale:
            self._progress.left_end(partition)
        return [message for message in messages if partition_of(message) not in stale]

    def is_next(self, consumer: Consumer, partition: Partition, position: int, offset: int) -> bool:
        """Return whether the message at `offset` is the next one after `position`, perhaps behind an ordinary gap."""
        if offset <= position:
            return offset == position
        # Each Fetch response tells the client where the log starts, so this usually takes no request.
        start, _ = consumer.get_watermark_offsets(TopicPartition(*partition), cached=True)
        if start < 0:
            start = offsets_of(consumer, partition).start
        return start <= position

    def check_offset(self, consumer: Consumer, message: Message) -> None:
        """Raise PositionMoved if a record or a partition's end lies before the position, or behind records deleted unread."""
        partition, offset = partition_of(message), int(message.offset() or 0)
        position = self.positions[partition]
        if offset < position:  # The client has gone back by itself. After the consumer's seek, `Overlap` finds out why.
            raise PositionMoved(f"{partition[0]}-{partition[1]}: expected {position}, read {offset}")
        if self._continuity is not None and not self.is_next(consumer, partition, position, offset):
            self._continuity.check_range(consumer, partition, position)
