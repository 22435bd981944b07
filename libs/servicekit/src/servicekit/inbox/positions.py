"""Stores the inbox consumer's positions (next offsets) in the database, to change in one transaction with the handlers' rows."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime, timedelta

from django.db import connections
from django.dispatch import Signal

from servicekit.consuming.last_records import LastRecord, to_text
from servicekit.consuming.positions import Partition, PositionMoved, Progress, Step
from servicekit.db import plain_sql
from servicekit.db.pruning import Pruning
from servicekit.inbox.models import ConsumedEvent, ConsumedPosition, database
from servicekit.inbox.outages import guarded

# How long the ids of handled events are stored. A duplicate that arrives later than this takes effect again.
KEEP = timedelta(days=30)
# How far back a log that has changed is read again. The ids must outlast that reading, and clocks differ.
REWIND = KEEP - timedelta(days=1)
_MOVE = 'UPDATE consumed_position SET "next" = %s, {} = %s WHERE topic = %s AND "partition" = %s AND "next" = %s'
progressed = Signal()
"""The Django signal that the inbox sends about once a second. `progress` maps each assigned partition to its `Progress`."""


class TablePositions:
    """Implements `Positions` and its optional interfaces on a table. `guarded` raises DependencyDown in an outage."""

    def __init__(self) -> None:
        self._pruning = Pruning(KEEP, {ConsumedEvent: "consumed_at"}, database())

    def adopt(self) -> None:
        """The consumer calls this to prepare its store. Nothing is needed here, because migrations create the tables."""

    def begin(self, partitions: Iterable[Partition]) -> dict[Partition, int]:
        with guarded():
            rows = [
                ConsumedPosition.objects.using(database()).get_or_create(topic=topic, partition=number, defaults={"next": 0})[0]
                for topic, number in partitions
            ]
        return {(row.topic, row.partition): row.next for row in rows}

    def positions(self, partitions: Sequence[Partition]) -> dict[Partition, int | None]:
        entries = self.with_ids(partitions)
        return {partition: entries[partition][0] if partition in entries else None for partition in partitions}

    def with_ids(self, partitions: Sequence[Partition]) -> dict[Partition, tuple[int, str]]:
        # Each position comes with its topic's id. An idle worker asks every second, and plain SQL is much cheaper than the ORM.
        with guarded():
            rows = plain_sql.rows("SELECT p.topic, p.partition, p.next, p.topic_id FROM consumed_position p", using=database())
        entries = {(topic, number): (position, topic_id) for topic, number, position, topic_id in rows}
        return {partition: entries[partition] for partition in partitions if partition in entries}

    def last_records(self, partitions: Sequence[Partition]) -> dict[Partition, LastRecord | None]:
        with guarded():
            rows = plain_sql.rows("SELECT p.topic, p.partition, p.last_record FROM consumed_position p", using=database())
        return {(topic, number): LastRecord.parse(text) for topic, number, text in rows if (topic, number) in partitions}

    def prepare_rewind(self, last: LastRecord | None, offset_at: Callable[[datetime], int]) -> int:
        """Go back as far as the stored ids reach, so that they drop every event that was handled before."""
        horizon = datetime.now(UTC) - REWIND
        if last is None:
            return offset_at(horizon)
        began = datetime.fromtimestamp(last.origin_ms / 1000, UTC)
        if began > horizon:
            # What lay before the origin was left out on purpose, as by INBOX_START. Only newer records there are read.
            # An earlier rewind may have put the origin among events whose ids have expired since.
            return min(max(last.origin, offset_at(horizon)), offset_at(began))
        # The new records follow the lost ones in time, even if the consumer was stopped for longer than ids are kept.
        return offset_at(datetime.fromtimestamp(min(horizon.timestamp(), last.seen_ms / 1000), UTC))

    def take(self, step: Step) -> None:
        """Move the position from `step.expected` to `step.next`. Raises PositionMoved if another is stored.

        Call it first in the step's transaction: SQLite waits for its write lock only in a transaction that has not read yet.
        """
        self._move(step, "last_record", to_text(step.last_record))

    def _move(self, step: Step, column: str, value: str) -> None:
        if not plain_sql.execute(
            _MOVE.format(column), step.next, value, step.topic, step.partition, step.expected, using=database()
        ):
            raise PositionMoved(f"{step.topic}-{step.partition}: {step.expected} was expected, but another is stored")

    def take_all(self, steps: Sequence[Step]) -> None:
        """Call `take` for each step. A dead letter's replay has no steps, but its transaction must also begin with a write."""
        for step in steps:
            self.take(step)
        if not steps and connections[database()].vendor == "sqlite":
            # This changes no row. It only makes SQLite take the write lock.
            ConsumedPosition.objects.using(database()).filter(topic="").update(next=0)

    def bind(self, step: Step, topic_id: str) -> None:
        with guarded():
            self._move(step, "topic_id", topic_id)

    def skip(self, step: Step) -> None:
        with guarded():
            self.take(step)

    def move(self, positions: Mapping[Partition, int], topic_ids: Mapping[str, str]) -> None:
        """Store these positions, whatever they are now. A running consumer's next `take` then fails, and it seeks to them."""
        rows = [
            ConsumedPosition(topic=topic, partition=number, next=position, topic_id=topic_ids[topic])
            for (topic, number), position in sorted(positions.items())  # The consumer locks them in this order too.
        ]
        with guarded():
            ConsumedPosition.objects.using(database()).bulk_create(
                rows, update_conflicts=True, unique_fields=["topic", "partition"], update_fields=["next", "topic_id"]
            )

    def note_progress(self, progress: Mapping[Partition, Progress]) -> None:
        progressed.send(type(self), progress=progress)

    def mark_ends(self, partitions: Iterable[Partition]) -> None:
        """Prune the ids of old events. The inbox does not record ends, but this call comes about once a second."""
        with guarded():
            self._pruning.prune_if_due()
