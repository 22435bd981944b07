"""Stores the inbox consumer's positions (next offsets) in the database, to change in one transaction with the handlers' rows."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import timedelta

from django.db import connections
from django.dispatch import Signal

from servicekit.consuming.positions import Partition, PositionMoved, Progress, Step
from servicekit.db import plain_sql
from servicekit.db.pruning import Pruning
from servicekit.inbox.models import ConsumedEvent, ConsumedPosition, database
from servicekit.inbox.outages import guarded

# How long the ids of handled events are stored. A duplicate that arrives later than this takes effect again.
KEEP = timedelta(days=30)
_TAKE = 'UPDATE consumed_position SET "next" = %s{} WHERE topic = %s AND "partition" = %s AND "next" = %s'
progressed = Signal()
"""The Django signal that the inbox sends about once a second. `progress` maps each assigned partition to its `Progress`."""


class TablePositions:
    """Implements `Positions`, `PositionsWithIds` and `KeepsProgress` on a table. `guarded` raises DependencyDown in an outage."""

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

    def take(self, step: Step, **changes: str) -> None:
        """Move the position from `step.expected` to `step.next`, and set `changes`. Raises PositionMoved if another is stored.

        Call it first in the step's transaction: SQLite waits for its write lock only in a transaction that has not read yet.
        """
        sql = _TAKE.format("".join(f", {column} = %s" for column in changes))
        if not plain_sql.execute(sql, step.next, *changes.values(), step.topic, step.partition, step.expected, using=database()):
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
            self.take(step, topic_id=topic_id)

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
