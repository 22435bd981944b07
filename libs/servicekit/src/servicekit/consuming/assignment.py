"""The partitions that a consumer is assigned, each with its position: the offset of the next record to apply.

The positions here are copies of those in the projection's store. A rebalance starts a partition at its stored position, whatever
offset Kafka has for the group. Whenever copy and store differ, the consumer seeks to the stored position.

Offsets are not consecutive: transaction markers, aborted records and compaction leave gaps. So a record beyond the position is
simply the next one, with two exceptions. If the log now starts after the position, records were deleted unread, and the client
has jumped over them. And if the partition was revoked during the poll, the record may stem from the earlier assignment, which was
at another position. A seek needs no such care, because librdkafka discards what it has fetched before, and every caller drops the
rest of the current poll.
"""

import logging
import re
from collections.abc import Callable, Sequence

from confluent_kafka import OFFSET_END, Consumer, KafkaError, Message, TopicPartition, __version__

from servicekit.consuming.commits import OffsetCommits
from servicekit.consuming.continuity import Continuity, StartsOver, offsets_of
from servicekit.consuming.failures import FailedRecords
from servicekit.consuming.positions import DependencyDown, Partition, PositionMoved, Projection
from servicekit.consuming.progress import ReadingProgress
from servicekit.consuming.records import partition_of

log = logging.getLogger(__name__)
# During a rebalance, librdkafka pauses the partitions that a consumer keeps, and resumes them behind the last message that it has
# returned. Before version 2.13.2 it took an end-of-partition notice for a record there, and so skipped one (pull request 5213).
_SKIPS_AT_REBALANCE = [int(number) for number in re.findall("[0-9]+", str(__version__))] < [2, 13, 2]


class Assignment:
    """The only writer of `positions`. It tells the commits, the progress and the failed records of each change.

    `continuity` detects recreated or truncated topics, if the store supports that. Topics for which `is_ignored` is true are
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
        continuity: Continuity | None,
        is_ignored: Callable[[str], bool] = lambda topic: False,
    ) -> None:
        self._projection, self.positions = projection, positions
        self._commits, self._progress, self._failed, self._continuity = commits, progress, failed, continuity
        self._is_ignored = is_ignored
        self._jumps_back: dict[Partition, int] = {}  # The offset that was last read before the position, for `check_gap`.
        self._revoked: set[Partition] = set()  # The partitions that were revoked since the last call of `check`.
        self._doubted: set[Partition] = set()  # Those that were revoked during the poll that is being applied.
        self._has_placeholders = False  # Whether the store was down during a rebalance, so that some positions are unknown.

    def reset(self) -> None:
        """Forget the partitions of the previous client."""
        self.positions.clear()
        self._jumps_back.clear()
        self._revoked.clear()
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
        self._keep_places(consumer)
        wanted = [(p.topic, p.partition) for p in partitions if not self._is_ignored(p.topic)]
        try:
            positions = self._projection.store.begin(wanted)
            self._commits.add_urgent(positions)
        except DependencyDown as error:
            log.warning("no positions: %s", error)
            # The assignment has to be accepted anyway. `check` then drops what was read, and the consumer waits for the store.
            self._has_placeholders = True
            positions = dict.fromkeys(wanted, 0)
        for partition in partitions:
            partition.offset = positions.get((partition.topic, partition.partition), OFFSET_END)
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
            self._revoked.add(partition)
            self._commits.forget(partition)
            self._progress.left_end(partition)
            self._failed.forget(partition)
        self._failed.resume_lost(consumer)
        self._keep_places(consumer)

    def _keep_places(self, consumer: Consumer) -> None:
        """Make an older client resume at the positions after a rebalance, because a record that it skips looks like a gap."""
        if _SKIPS_AT_REBALANCE:
            for partition, position in self.positions.items():
                consumer.seek(TopicPartition(*partition, position))

    def advance(self, partition: Partition, position: int) -> None:
        """Note that the store now has this position, so that it is committed to Kafka as well."""
        self.positions[partition] = position
        self.forget_gap(partition)
        self._commits.add(partition)
        self._progress.stalls.advanced(partition)

    def reposition(self, consumer: Consumer) -> None:
        """Seek to the projection's position in every partition. Raises DependencyDown if the store is not available."""
        stored = self._projection.store.begin(self.positions)
        self._commits.add_urgent(stored)
        for partition, position in stored.items():
            if position != self.positions[partition]:
                self._failed.forget(partition)
        self.positions.update(stored)
        self._has_placeholders = False
        self._revoked.clear()  # The seeks below discard everything that was fetched earlier.
        self._progress.reset()
        for partition, position in stored.items():
            consumer.seek(TopicPartition(*partition, position))

    def check(self, consumer: Consumer, messages: Sequence[Message]) -> None:
        """Check that the positions are known, and that the topics are still those to which they refer.

        Call it before the messages of a poll are applied. Raises DependencyDown, TopicChanged or PositionMoved.
        """
        self._doubted, self._revoked = self._revoked, set()
        if self._has_placeholders:
            raise DependencyDown("the store was not available when partitions were assigned")
        if self._continuity is not None:
            # A store that starts over can afford to notice a recreated topic late, unless the offsets jump back.
            first_offsets = {partition_of(message): message.offset() or 0 for message in reversed(messages)}
            jumps_back = any(offset < self.positions.get(partition, 0) for partition, offset in first_offsets.items())
            can_wait = not jumps_back and isinstance(self._projection.store, StartsOver)
            self._continuity.check_ids(consumer, list(self.positions), is_idle=can_wait or not messages)

    def is_next(self, consumer: Consumer, partition: Partition, position: int, offset: int) -> bool:
        """Return whether the message at `offset` is the next one after `position`, perhaps behind an ordinary gap."""
        if offset <= position or partition in self._doubted:
            return offset == position
        # Each Fetch response tells the client where the log starts, so this usually takes no request.
        start, _ = consumer.get_watermark_offsets(TopicPartition(*partition), cached=True)
        if start < 0:
            start = offsets_of(consumer, partition).start
        return start <= position

    def check_range(self, consumer: Consumer, message: Message) -> None:
        """If a record or a partition's end is not the next one, check whether records were deleted unread."""
        partition, error = partition_of(message), message.error()
        position = self.positions.get(partition)
        has_offset = error is None or error.code() == KafkaError._PARTITION_EOF
        if self._continuity is None or position is None or not has_offset:
            return
        if not self.is_next(consumer, partition, position, int(message.offset() or 0)):
            self._continuity.check_range(consumer, partition, position)

    def check_gap(self, partition: Partition, offset: int) -> None:
        """Raise PositionMoved if the message at `offset` may be stale, so that the consumer seeks and reads again.

        An offset before the position is accepted when it comes a second time, because the log then really ends before it.
        """
        position = self.positions[partition]
        is_stale = offset != position and partition in self._doubted
        if offset < position and self._jumps_back.get(partition) != offset:
            self._jumps_back[partition] = offset
            is_stale = True
        if is_stale:
            raise PositionMoved(f"{partition[0]}-{partition[1]}: expected {position}, read {offset}")

    def forget_gap(self, partition: Partition) -> None:
        self._jumps_back.pop(partition, None)
