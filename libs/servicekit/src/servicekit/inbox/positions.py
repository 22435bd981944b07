"""Positions in tables of the service's database, so that they change in one transaction with the rows that events make."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import timedelta

from django.dispatch import Signal

from servicekit import plain_sql
from servicekit.consuming.positions import Partition, PositionMoved, Progress, Step
from servicekit.inbox import outages
from servicekit.inbox.models import ConsumedEvent, ConsumedPosition
from servicekit.inbox.outages import guarded as guarded  # noqa: PLC0414 - a public alias
from servicekit.pruning import Pruning

# An event that arrives again later takes effect again, which can happen if no relay ran for this long.
KEEP = timedelta(days=30)
MISTAKE = outages.MISTAKE
# Sent by the consumer about once a second, with `progress`: how far it is in each of its partitions.
progressed = Signal()


class TablePositions:
    """See `servicekit.consuming.positions.Positions` and `servicekit.consuming.continuity.PositionsWithIds`."""

    def __init__(self) -> None:
        self._pruning = Pruning(KEEP, {ConsumedEvent: "consumed_at"})

    def adopt(self) -> None:
        """There is one shape, that of the migrations."""

    def begin(self, partitions: Iterable[Partition]) -> dict[Partition, int]:
        with guarded():
            rows = [
                ConsumedPosition.objects.get_or_create(topic=topic, partition=number, defaults={"next": 0})[0]
                for topic, number in partitions
            ]
        return {(row.topic, row.partition): row.next for row in rows}

    def positions(self, partitions: Sequence[Partition]) -> dict[Partition, int | None]:
        found = self.with_ids(partitions)
        return {partition: found[partition][0] if partition in found else None for partition in partitions}

    def with_ids(self, partitions: Sequence[Partition]) -> dict[Partition, tuple[int, str]]:
        with guarded():
            rows = plain_sql.rows("SELECT p.topic, p.partition, p.next, p.topic_id FROM consumed_position p")
        found = {(topic, number): (position, topic_id) for topic, number, position, topic_id in rows}
        return {partition: found[partition] for partition in partitions if partition in found}

    def take(self, step: Step, **changes: str) -> None:
        """Inside of the transaction that the step belongs to, and first: SQLite then waits for its turn to write."""
        stored = ConsumedPosition.objects.filter(topic=step.topic, partition=step.partition, next=step.expected)
        if not stored.update(next=step.next, **changes):
            raise PositionMoved(f"{step.topic}-{step.partition}: {step.expected} was expected, but another is stored")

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
            self._pruning.turn()
