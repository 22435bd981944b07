"""Positions in tables of the service's database, so that they change in one transaction with the rows that events make."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import timedelta

from django.db import connections
from django.dispatch import Signal

from servicekit.consuming.positions import Partition, PositionMoved, Progress, Step
from servicekit.db.pruning import Pruning
from servicekit.inbox.models import ConsumedEvent, ConsumedPosition, database
from servicekit.inbox.outages import guarded

# An event that arrives again later takes effect again, which can happen if no relay ran for this long.
KEEP = timedelta(days=30)
# Sent by the consumer about once a second, with `progress`: how far it is in each of its partitions.
progressed = Signal()


class TablePositions:
    """See `servicekit.consuming.positions.Positions` and `servicekit.consuming.continuity.PositionsWithIds`."""

    def __init__(self) -> None:
        self._pruning = Pruning(KEEP, {ConsumedEvent: "consumed_at"}, database())

    def adopt(self) -> None:
        """There is one shape, that of the migrations."""

    def begin(self, partitions: Iterable[Partition]) -> dict[Partition, int]:
        with guarded():
            rows = [
                ConsumedPosition.objects.using(database()).get_or_create(topic=topic, partition=number, defaults={"next": 0})[0]
                for topic, number in partitions
            ]
        return {(row.topic, row.partition): row.next for row in rows}

    def positions(self, partitions: Sequence[Partition]) -> dict[Partition, int | None]:
        found = self.with_ids(partitions)
        return {partition: found[partition][0] if partition in found else None for partition in partitions}

    def with_ids(self, partitions: Sequence[Partition]) -> dict[Partition, tuple[int, str]]:
        # An idle worker asks every second, and plain SQL costs a fraction of the ORM's query.
        with guarded(), connections[database()].cursor() as cursor:
            cursor.execute("SELECT p.topic, p.partition, p.next, p.topic_id FROM consumed_position p")
            rows = cursor.fetchall()
        found = {(topic, number): (position, topic_id) for topic, number, position, topic_id in rows}
        return {partition: found[partition] for partition in partitions if partition in found}

    def take(self, step: Step, **changes: str) -> None:
        """Inside of the transaction that the step belongs to, and first: SQLite then waits for its turn to write."""
        stored = ConsumedPosition.objects.using(database()).filter(topic=step.topic, partition=step.partition, next=step.expected)
        if not stored.update(next=step.next, **changes):
            raise PositionMoved(f"{step.topic}-{step.partition}: {step.expected} was expected, but another is stored")

    def take_all(self, steps: Sequence[Step]) -> None:
        """`take` for each step. A replay has none, but must begin with a write as well."""
        for step in steps:
            self.take(step)
        if not steps and connections[database()].vendor == "sqlite":
            # This changes no row. SQLite waits for the write lock only in a transaction that has not read yet.
            ConsumedPosition.objects.using(database()).filter(topic="").update(next=0)

    def bind(self, step: Step, topic_id: str) -> None:
        with guarded():
            self.take(step, topic_id=topic_id)

    def skip(self, step: Step) -> None:
        with guarded():
            self.take(step)

    def note_progress(self, progress: Mapping[Partition, Progress]) -> None:
        progressed.send(type(self), progress=progress)

    def mark_ends(self, partitions: Iterable[Partition]) -> None:
        """The lag of rows is not reported. The call comes every second, which is often enough to remove old rows."""
        with guarded():
            self._pruning.prune_if_due()
