"""The partitions that a consumer is assigned, each with its position: the offset of the next record to apply.

The positions here are copies of those in the projection's store. A rebalance starts a partition at its stored position, whatever
offset Kafka has for the group. Whenever copy and store differ, the consumer seeks to the stored position.
"""

import logging
from collections.abc import Sequence

from confluent_kafka import Consumer, KafkaError, Message, TopicPartition

from servicekit.consuming.commits import OffsetCommits
from servicekit.consuming.continuity import Continuity, StartsOver
from servicekit.consuming.failures import FailedRecords
from servicekit.consuming.positions import DependencyDown, Partition, PositionMoved, Projection
from servicekit.consuming.progress import ReadingProgress
from servicekit.consuming.records import partition_of

log = logging.getLogger("servicekit.consuming.runner")


class Assignment:
    """The only writer of `positions`. It tells the commits, the progress and the failed records of each change.

    `continuity` detects recreated or truncated topics, if the store supports that.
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
    ) -> None:
        self._projection, self.positions = projection, positions
        self._commits, self._progress, self._failed, self._continuity = commits, progress, failed, continuity
        self._gaps: dict[Partition, int] = {}  # The offset that was last read instead of the expected one, for `check_gap`.
        self._has_placeholders = False  # Whether the store was down during a rebalance, so that some positions are unknown.

    def reset(self) -> None:
        """Forget the partitions of the previous client."""
        self.positions.clear()
        self._gaps.clear()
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
        try:
            positions = self._projection.store.begin([(p.topic, p.partition) for p in partitions])
            self._commits.add_urgent(positions)
        except DependencyDown as error:
            log.warning("no positions: %s", error)
            # The assignment has to be accepted anyway. `check` then drops what was read, and the consumer waits for the store.
            self._has_placeholders = True
            positions = {(p.topic, p.partition): 0 for p in partitions}
        for partition in partitions:
            partition.offset = positions[partition.topic, partition.partition]
        self.positions.update(positions)
        consumer.incremental_assign(partitions)
        log.info("assigned %s", ", ".join(f"{t}-{p} from {offset}" for (t, p), offset in positions.items()) or "nothing")

    def on_revoke(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        """Rebalance callback: commit the positions while this member still owns the partitions, and then forget them."""
        self._commits.commit(consumer, [(p.topic, p.partition) for p in partitions], asynchronous=False)
        self.on_lost(consumer, partitions)

    def on_lost(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        """Rebalance callback: forget partitions that may already belong to another member."""
        for partition in [(p.topic, p.partition) for p in partitions]:
            self.positions.pop(partition, None)
            self._commits.forget(partition)
            self._progress.left_end(partition)
            self._failed.forget(partition)
        self._failed.resume_lost(consumer)

    def advance(self, partition: Partition, position: int) -> None:
        """Note that the store now has this position, so that it is committed to Kafka as well."""
        self.positions[partition] = position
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
        self._progress.reset()
        for partition, position in stored.items():
            consumer.seek(TopicPartition(*partition, position))

    def check(self, consumer: Consumer, messages: Sequence[Message]) -> None:
        """Check that the positions are known, and that the topics are still those to which they refer.

        Call it before the messages of a poll are applied. Raises DependencyDown, TopicChanged or PositionMoved.
        """
        if self._has_placeholders:
            raise DependencyDown("the store was not available when partitions were assigned")
        if self._continuity is not None:
            # A store that starts over can afford to notice a recreated topic late, if no jump of the offsets reveals it.
            first_offsets = {partition_of(message): message.offset() for message in reversed(messages)}
            can_wait = first_offsets.items() <= self.positions.items() and isinstance(self._projection.store, StartsOver)
            self._continuity.check_ids(consumer, list(self.positions), is_idle=can_wait or not messages)

    def check_range(self, consumer: Consumer, message: Message) -> None:
        """If a record or a partition's end has an unexpected offset, check whether records were deleted unread."""
        partition, error = partition_of(message), message.error()
        has_offset = error is None or error.code() == KafkaError._PARTITION_EOF
        if self._continuity is not None and has_offset and self.positions.get(partition) not in (None, message.offset()):
            self._continuity.check_range(consumer, partition, self.positions[partition])

    def check_gap(self, partition: Partition, offset: int) -> None:
        """Raise PositionMoved the first time that `offset` is read instead of the expected one.

        The record may have been fetched before a seek, so the consumer seeks and reads again. If the same offset comes again, the
        gap is real and is accepted: records were deleted or compacted, or the log ends before the position.
        """
        expected = self.positions[partition]
        if offset != expected and self._gaps.get(partition) != offset:
            self._gaps[partition] = offset
            raise PositionMoved(f"{partition[0]}-{partition[1]}: expected {expected}, read {offset}")

    def forget_gap(self, partition: Partition) -> None:
        del self._gaps[partition]
