"""Stores the Kafka offsets (positions) of the search index in its database, so that both change in one transaction.

The consumer calls `IndexPositions` through the protocol `Positions` and its optional interfaces, such as `StartsOver`, of
`servicekit.consuming`. A generation is one copy of the index, and its shape is the version of its format (see `tables`). A `Step`
is a compare-and-set of one partition's offset, from `expected` to `next`. `guarded()` turns database outages into DependencyDown.
"""

import logging
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from django.db import connection
from servicekit.consuming.last_records import LastRecord, to_text
from servicekit.consuming.positions import NewerShape, Partition, PositionMoved, Progress, Step
from servicekit.inbox.outages import guarded
from servicekit.outbox.log_checks import new_doubt

from search.engines import run
from search.tables import OLDEST_SHAPE, SHAPE, Generation

log = logging.getLogger(__name__)


def now_ms() -> int:
    return time.time_ns() // 1_000_000


@dataclass(frozen=True)
class Freshness:
    """How current the index is: the time since it last had no lag (None if unknown), and the share of the log it has read."""

    age_ms: int | None
    percent: int


def _shape(rows: list[dict[str, Any]]) -> int:
    return int(rows[0].get("shape", OLDEST_SHAPE))


def _doubt(rows: list[dict[str, Any]]) -> str:
    return max(str(row.get("doubt", "")) for row in rows)  # The row of a partition that was added later has none.


class IndexPositions:
    """The consumer's positions in one generation. Its methods raise DependencyDown if the database does not respond.

    `freshness` and `has_current_shape` serve requests, and let the database's own errors through.
    """

    def __init__(self, generation: Generation) -> None:
        self._generation, self._table = generation, generation.positions

    @contextmanager
    def writing(self) -> Iterator[None]:
        """Open the transaction that applies events. It must update positions in sorted order, or two could deadlock."""
        with guarded(), self._generation.engine.writing_rows():
            yield

    def adopt(self) -> None:
        """Empty an index of an older shape, so that the consumer fills it again. Raises NewerShape if its shape is newer.

        Events cannot be applied to the old index: it may lack columns, and SQLite removes a text only when it is given exactly
        the terms that the text was added with.
        """
        with guarded(), self._generation.engine.writing():
            shape = self.shape()
            if shape > SHAPE:
                raise NewerShape
            if shape < SHAPE:
                log.info("rebuilding the index, which has shape %d instead of %d", shape, SHAPE)
                self.empty(self.doubt())

    def has_current_shape(self) -> bool:
        """Whether this release can read the entries. It cannot between an upgrade and the first start of the worker."""
        return self.shape() == SHAPE

    def shape(self) -> int:
        return _shape(self._rows())

    def _rows(self) -> list[dict[str, Any]]:
        """Read the positions with whichever columns the table has, because they depend on its shape."""
        with connection.cursor() as cursor:
            cursor.execute(f"SELECT * FROM {self._table}")  # noqa: S608 - fixed names
            names = [column[0] for column in cursor.description]
            return [dict(zip(names, row, strict=True)) for row in cursor.fetchall()]

    def with_ids(self, partitions: Sequence[Partition]) -> dict[Partition, tuple[int, str]]:
        """Return each partition's next offset and its Kafka topic id, which reveals a topic that was recreated."""
        with guarded():
            rows = run(f"SELECT topic, number, next_offset, topic_id FROM {self._table}")  # noqa: S608 - fixed names
        return {(topic, number): (offset, topic_id) for topic, number, offset, topic_id in rows if (topic, number) in partitions}

    def positions(self, partitions: Sequence[Partition]) -> dict[Partition, int | None]:
        stored = self.with_ids(partitions)
        return {partition: stored[partition][0] if partition in stored else None for partition in partitions}

    def last_records(self, partitions: Sequence[Partition]) -> dict[Partition, LastRecord | None]:
        """Return the last record before each position, which reveals a log that went back."""
        with guarded():
            rows = run(f"SELECT topic, number, last_record FROM {self._table}")  # noqa: S608 - fixed names
        return {(topic, number): LastRecord.parse(text) for topic, number, text in rows if (topic, number) in partitions}

    def begin(self, partitions: Iterable[Partition]) -> dict[Partition, int]:  # Stores offset 0 for new partitions.
        wanted = sorted(partitions)
        with self.writing():
            for partition in wanted:
                run(f"INSERT INTO {self._table} (topic, number) VALUES (%s, %s) ON CONFLICT DO NOTHING", partition)  # noqa: S608 - fixed names
            return {partition: offset for partition, (offset, _) in self.with_ids(wanted).items()}

    def take(self, step: Step) -> None:
        """Advance a position, inside `writing`. Raises PositionMoved if the stored one is not the expected one."""
        self._move(step, "last_record = %s", to_text(step.last_record))

    def _move(self, step: Step, changes: str, *values: object) -> None:
        update = self._update(f"next_offset = %s, {changes}")
        if not run(f"{update} RETURNING 1", [step.next, *values, step.topic, step.partition, step.expected]):
            raise PositionMoved(f"{step.topic}-{step.partition}: {step.expected} was expected, but another is stored")

    def _update(self, changes: str) -> str:
        return f"UPDATE {self._table} SET {changes} WHERE topic = %s AND number = %s AND next_offset = %s"  # noqa: S608 - callers pass literal SQL

    def skip(self, step: Step) -> None:  # Advances the position without changing the index.
        with self.writing():
            self.take(step)

    def bind(self, step: Step, topic_id: str) -> None:
        """Advance the position and store the topic's id. The percentage in `freshness` counts from this offset on."""
        with self.writing():
            self._move(step, "topic_id = %s, first_offset = %s", topic_id, step.next)

    def start_over(self) -> None:
        """Empty the index because the log has changed. That log may lack deletions, so the new index begins with a doubt."""
        self.empty(new_doubt())

    def empty(self, doubt: str = "") -> None:
        with guarded(), self._generation.engine.writing():
            self._generation.drop()
            self._generation.create()
            run(f"UPDATE {self._table} SET doubt = %s", [doubt])  # noqa: S608 - fixed names

    def doubt(self) -> str:
        """Return the id of the doubt whether the log is complete, or an empty string. `freshness` has no age meanwhile."""
        with guarded():
            return _doubt(self._rows())

    def end_doubt(self, doubt: str) -> None:
        """Remove this doubt, and no newer one."""
        with guarded(), self._generation.engine.writing():
            run(f"UPDATE {self._table} SET doubt = '' WHERE doubt = %s", [doubt])  # noqa: S608 - fixed names

    def mark_ends(self, partitions: Iterable[Partition]) -> None:
        """Ignore that the consumer has reached these partitions' ends: `note_progress` records that, at most once a second."""

    def note_progress(self, progress: Mapping[Partition, Progress], at_ms: int | None = None) -> None:
        """Store each partition's end offset, and as `current_ms` the time (`at_ms`, or now) if the consumer is at that end."""
        rows = [
            (end, (at_ms or now_ms()) if is_at_end else None, *partition, position)
            for partition, (position, end, is_at_end) in sorted(progress.items())
        ]
        # An idle worker does this every second, so all rows take one round trip.
        with self.writing(), connection.cursor() as cursor:
            cursor.executemany(self._update("end_offset = %s, current_ms = coalesce(%s, current_ms)"), rows)

    def freshness(self) -> Freshness:
        stored = self._rows()
        if _shape(stored) != SHAPE:
            return Freshness(None, 0)
        rows = [(row["first_offset"], row["next_offset"], row["end_offset"], row["current_ms"]) for row in stored]
        done = sum(min(position, end) - first for first, position, end, _ in rows if end > first)
        total = sum(end - first for first, _, end, _ in rows if end > first)
        times = [current_ms for *_, current_ms in rows]
        if None in times or _doubt(stored):
            return Freshness(None, min(99, 100 * done // (total or 1)))
        # `abs` keeps a clock that was set back from making the index look current.
        return Freshness(max(abs(now_ms() - at) for at in times), 100 * done // total if total else 100)
