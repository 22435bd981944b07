"""Stores the inbox consumer's positions (next offsets) in the database, to change in one transaction with the handlers' rows."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from datetime import UTC, datetime, timedelta
from functools import cached_property
from typing import Any

from django.db import connections, transaction
from django.db.models import QuerySet
from django.dispatch import Signal

from servicekit.consuming.dead_letters import Failure
from servicekit.consuming.last_records import LastRecord, to_text
from servicekit.consuming.positions import Partition, PositionMoved, Progress, StartRefused, Step
from servicekit.consuming.records import Record
from servicekit.db import plain_sql
from servicekit.db.pruning import Pruning
from servicekit.db.sqlite_lock import write_lock
from servicekit.inbox import letter_rows, stored_groups
from servicekit.inbox.models import ConsumedEvent, ConsumedPosition, ConsumerGroup, database
from servicekit.inbox.outages import guarded

# How long the ids of handled events are stored. A duplicate that arrives later than this takes effect again.
KEEP = timedelta(days=30)
# How far back a log that has changed is read again. The ids must outlast that reading, and clocks differ.
REWIND = KEEP - timedelta(days=1)
_SELECT = "SELECT p.topic, p.partition, {} FROM consumed_position p WHERE p.group_id = %s"
_MOVE = (
    'UPDATE consumed_position SET "next" = %s, {} = %s WHERE group_id = %s AND topic = %s AND "partition" = %s AND "next" = %s'
)
progressed = Signal()
"""The Django signal that the inbox sends about once a second for each `group`. `progress` maps its partitions to `Progress`."""


class TablePositions:
    """Implements `Positions` and its optional interfaces for one `group` of those that the project has `declared`.

    `guarded` raises DependencyDown in an outage.
    """

    def __init__(self, group: str, declared: stored_groups.Declared) -> None:
        self.group, self.declared = group, declared
        self._pruning = Pruning(KEEP, {ConsumedEvent: "consumed_at"}, database())

    @cached_property
    def stored_group(self) -> ConsumerGroup:
        """The group's row, which is created if the group is new. Raises StartRefused if it may only seem new."""
        with guarded():
            if (found := stored_groups.groups().filter(name=self.group).first()) is not None:
                return found
            stored_groups.register(self.declared)
            return stored_groups.groups().get(name=self.group)

    def lock(self) -> AbstractContextManager[None]:
        """Queue for SQLite's write lock if there are other groups, of which one could otherwise keep the rest waiting."""
        return write_lock(database()) if len(self.declared) > 1 else nullcontext()

    def rows(self) -> QuerySet[ConsumedPosition]:
        return stored_groups.positions().filter(group=self.stored_group)

    def adopt(self) -> None:
        """Store the handlers of all groups, before the consumer joins its own. Raises StartRefused if one may have moved."""
        with guarded():
            stored_groups.register(self.declared)

    def begin(self, partitions: Iterable[Partition]) -> dict[Partition, int]:
        wanted = list(partitions)
        stored = self.with_ids(wanted)
        if new_partitions := [partition for partition in wanted if partition not in stored]:
            self.store_new(dict.fromkeys(new_partitions, 0))
            stored = self.with_ids(wanted)
        return {partition: position for partition, (position, _) in stored.items()}

    def store_new(self, offsets: Mapping[Partition, int]) -> None:
        """Store first positions. Those that another worker has stored meanwhile stay."""
        group = self.stored_group
        rows = [
            ConsumedPosition(group=group, topic=topic, partition=number, next=offset)
            for (topic, number), offset in sorted(offsets.items())
        ]
        with guarded(), stored_groups.changing():
            if not stored_groups.groups().filter(id=group.id, token=group.token).exists():
                raise StartRefused(f"the group {self.group} was deleted from the database while its worker was running")
            stored_groups.positions().bulk_create(rows, ignore_conflicts=True)

    def positions(self, partitions: Sequence[Partition]) -> dict[Partition, int | None]:
        entries = self.with_ids(partitions)
        return {partition: entries[partition][0] if partition in entries else None for partition in partitions}

    def with_ids(self, partitions: Sequence[Partition]) -> dict[Partition, tuple[int, str]]:
        # Each position comes with its topic's id. An idle worker asks every second, and plain SQL is much cheaper than the ORM.
        rows = self._select("p.next, p.topic_id")
        entries = {(topic, number): (position, topic_id) for topic, number, position, topic_id in rows}
        return {partition: entries[partition] for partition in partitions if partition in entries}

    def last_records(self, partitions: Sequence[Partition]) -> dict[Partition, LastRecord | None]:
        rows = self._select("p.last_record")
        return {(topic, number): LastRecord.parse(text) for topic, number, text in rows if (topic, number) in partitions}

    def _select(self, columns: str) -> list[tuple[Any, ...]]:
        with guarded():
            return plain_sql.rows(_SELECT.format(columns), self.stored_group.id, using=database())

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
        place = (self.stored_group.id, step.topic, step.partition, step.expected)
        if not plain_sql.execute(_MOVE.format(column), step.next, value, *place, using=database()):
            raise PositionMoved(f"{step.topic}-{step.partition}: {step.expected} was expected, but another is stored")

    def take_all(self, steps: Sequence[Step]) -> None:
        """Call `take` for each step. A dead letter's replay has no steps, but its transaction must also begin with a write."""
        for step in steps:
            self.take(step)
        if not steps and connections[database()].vendor == "sqlite":
            # This changes no row. It only makes SQLite take the write lock.
            ConsumedPosition.objects.using(database()).filter(topic="").update(next=0)

    def bind(self, step: Step, topic_id: str) -> None:
        with guarded(), self.lock():
            self._move(step, "topic_id", topic_id)

    def skip(self, step: Step) -> None:
        with guarded(), self.lock():
            self.take(step)

    def skip_with_letter(self, step: Step, record: Record, failure: Failure) -> None:
        group_id = self.stored_group.id
        with guarded(), write_lock(database()), transaction.atomic(using=database()):
            self.take(step)
            letter_rows.store(group_id, record, failure)

    def close_letter(self, record: Record) -> None:
        with guarded(), write_lock(database()):
            letter_rows.open_letters().filter(group=self.stored_group, digest=letter_rows.digest_of(record)).delete()

    def move(self, positions: Mapping[Partition, int], topic_ids: Mapping[str, str]) -> None:
        """Store these positions, whatever they are now. A running consumer's next `take` then fails, and it seeks to them."""
        rows = [
            ConsumedPosition(group=self.stored_group, topic=topic, partition=number, next=position, topic_id=topic_ids[topic])
            for (topic, number), position in sorted(positions.items())  # The consumer locks them in this order too.
        ]
        with guarded():
            ConsumedPosition.objects.using(database()).bulk_create(
                rows, update_conflicts=True, unique_fields=["group", "topic", "partition"], update_fields=["next", "topic_id"]
            )

    def note_progress(self, progress: Mapping[Partition, Progress]) -> None:
        progressed.send(type(self), group=self.group, progress=progress)

    def mark_ends(self, partitions: Iterable[Partition]) -> None:
        """Prune the ids of old events. The inbox does not record ends, but this call comes about once a second."""
        with guarded():
            self._pruning.prune_if_due()
