"""Decides what becomes of a record that a consumer cannot apply: a retry, or a dead letter.

- An unreadable record becomes a dead letter at once.
- A record whose effect or decoder fails pauses its partition, and becomes a dead letter when its `RetryPolicy` has no try left.
- Rather than send more than DEAD_IN_A_ROW_MAX dead letters in a row, the consumer stops: it is probably at fault itself.
"""

import logging
from collections.abc import Mapping

from confluent_kafka import Consumer, Message, TopicPartition

from servicekit.consuming.commits import OffsetCommits
from servicekit.consuming.dead_letters import DeadLetters, Failure, StoresLetters, explain
from servicekit.consuming.overlap import Overlap
from servicekit.consuming.positions import Partition, Projection, Step
from servicekit.consuming.records import Record
from servicekit.consuming.retries import Retries, RetryLater
from servicekit.envelope import BadEvent, Envelope
from servicekit.runtime import crash_points

log = logging.getLogger(__name__)
DEAD_IN_A_ROW_MAX = 20


class TooManyDeadLetters(Exception):
    """DEAD_IN_A_ROW_MAX records in a row became dead letters, so the consumer stops until its process is restarted."""


class FailedRecords:
    """Holds the records that wait for a retry, and keeps their partitions paused. `positions` has the assigned partitions."""

    def __init__(
        self,
        projection: Projection,
        positions: Mapping[Partition, int],
        commits: OffsetCommits,
        retries: Retries,
        dead_letters: DeadLetters,
        *,
        overlap: Overlap,
    ) -> None:
        self._projection, self._positions, self._commits = projection, positions, commits
        self._overlap, self._retries, self._dead_letters = overlap, retries, dead_letters
        self.paused: set[Partition] = set()  # The partitions that the client has paused for a retry.
        self._dead_in_a_row = 0

    def reset(self) -> None:
        """Forget the waiting records of the previous client. They are fetched again, and their tries still count."""
        self._retries.waiting.clear()
        self.paused.clear()

    def forget(self, partition: Partition) -> None:
        """Drop the partition's waiting record, because the partition is lost or has another position now."""
        self._retries.waiting.pop(partition, None)

    def is_waiting(self, partition: Partition) -> bool:
        return partition in self._retries.waiting

    def seconds_until_due(self) -> float:
        return self._retries.seconds_until_due()

    def warning(self) -> str | None:
        """Describe the waiting records for /readyz. Any thread may call this."""
        return self._retries.describe()

    def note_success(self) -> None:
        self._dead_in_a_row = 0

    def retry_or_dead_letter(self, message: Message, step: Step, envelope: Envelope | None, error: Exception) -> None:
        """Schedule the next try of a record, or send its dead letter if it has no try left.

        `error` comes from the handler of `envelope`, or without one from the topic's decoder.
        """
        partition = (step.topic, step.partition)
        # The timestamp identifies the record. The event's id would not, if a decoder made a new one for each try.
        delay = self._retries.schedule(partition, message, str(message.timestamp()[1]), error)
        outlook = "it has no try left" if delay is None else f"the next try is in {delay:g} s"
        place = f"{step.topic}-{step.partition} offset {message.offset()}"
        if envelope is None:
            log.error("the decoder failed at %s; %s", place, outlook, exc_info=error)
        elif isinstance(error, RetryLater):
            log.warning("event %s of type %s is postponed by %r; %s", envelope.id, envelope.type, error, outlook)
        else:
            event = f"event {envelope.id} of type {envelope.type}"
            log.error("%s has no effect; %s. Its handler failed at %s", event, outlook, place, exc_info=error)
        if delay is None:
            culprit = "effect" if envelope else "decoder"
            reason = explain(f"the {culprit} failed {self._retries.count(partition)} times: {error!r}", error)
            self.dead_letter(message, step, Failure.of(error, reason, envelope.type if envelope else ""))

    def reject(self, message: Message, step: Step, error: BadEvent) -> None:
        """Make a dead letter of an invalid record, for which a retry would change nothing."""
        self.dead_letter(message, step, Failure.of(error, explain(str(error), error)))

    def dead_letter(self, message: Message, step: Step, failure: Failure) -> None:
        """Send the dead letter, and then advance the position. A crash in between repeats the dead letter, but never loses it."""
        if self._dead_in_a_row >= DEAD_IN_A_ROW_MAX:
            raise TooManyDeadLetters(
                f"{DEAD_IN_A_ROW_MAX} records in a row became dead letters, and the next would too, at "
                f"{step.topic}-{step.partition} offset {message.offset()}: {failure.reason}. "
                "Consuming stopped until this process is restarted"
            )
        store = self._projection.store
        self._dead_letters.send(message, failure.reason, is_stored=isinstance(store, StoresLetters))
        crash_points.reach("consumer.after-dead-letter-before-commit")
        if isinstance(store, StoresLetters):
            store.skip_with_letter(step, Record.of(message), failure)
        else:
            store.skip(step)
        self._dead_in_a_row += 1

    def due_partitions(self) -> list[Partition]:
        """Return the partitions whose waiting record should be tried again now."""
        return self._retries.due()

    def take(self, consumer: Consumer, partition: Partition) -> Message:
        """Return the partition's waiting record for its next try."""
        # Pause the partition first if it is not paused yet, because only the resume fetches the records after this one again.
        self.update_pauses(consumer)
        return self._retries.waiting.pop(partition).message

    def update_pauses(self, consumer: Consumer) -> None:
        """Pause the partitions in which a record waits for its retry, and resume the others at their positions."""
        waiting = set(self._retries.waiting)
        if newly_waiting := waiting - self.paused:
            consumer.pause([TopicPartition(*partition) for partition in newly_waiting])
        for partition in self.paused - waiting:
            self._overlap.seek(consumer, [partition])
            consumer.resume([TopicPartition(*partition)])
            self._commits.add_urgent([partition])
        self.paused = waiting

    def resume_lost(self, consumer: Consumer) -> None:
        """Resume the partitions that are no longer assigned, or librdkafka would keep them paused when they come back."""
        if lost := self.paused - self._positions.keys():
            self.paused -= lost
            consumer.resume([TopicPartition(*partition) for partition in lost])
