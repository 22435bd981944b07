"""What a service provides to be republished: its tables, and how their rows and their events say the same.

The setting REPUBLISH names a `Publisher`. This module does not import Kafka.
"""

import hashlib
import json
from abc import ABC, abstractmethod
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from itertools import groupby
from operator import itemgetter
from typing import Any, ClassVar, NamedTuple
from zoneinfo import ZoneInfo

from django.conf import settings
from django.db.models import Model, QuerySet
from django.utils.module_loading import import_string

from servicekit.envelope import KINDS, SOURCES
from servicekit.outbox.publishing import NewEvent, now

# For how many days the first count of a row is published again. Rankings by day are kept for fewer.
FIRST_DAYS = 9
# In place of a digest: the log says two things in one version.
CONFLICT = ""


@dataclass(frozen=True)
class Fact:
    """What an event says about one part of a row. Two events that say the same have equal values.

    `keep`: what it takes to publish the row's deletion. It is written to a temporary file, so it has no text of people.
    `is_count`: the value is a count, and readers want to know it at the end of its first day.
    """

    row_id: int
    part: str
    value: Any
    keep: Mapping[str, str] = field(default_factory=dict)
    is_count: bool = False

    @property
    def digest(self) -> str:
        return hashlib.blake2b(json.dumps(self.value).encode(), digest_size=12).hexdigest()


def day_of(time: datetime) -> date:
    """The day in the setting BOARD_ZONE."""
    return time.astimezone(ZoneInfo(settings.BOARD_ZONE)).date()


def is_recent(time: datetime) -> bool:
    return now() - time < timedelta(days=FIRST_DAYS)


class Count(NamedTuple):
    """A count at a time."""

    time: datetime
    version: int
    number: int


def first_count(times: Iterable[datetime]) -> Count | None:
    """The count at the end of the first day, from the times of what is counted, oldest first.

    It lacks what was taken back since. Each one has raised the version, so the true version is no lower.
    """
    found = None
    for number, time in enumerate(times, start=1):
        if found is not None and day_of(time) != day_of(found.time):
            break
        found = Count(time, number, number)
    return found


def first_counts(rows: QuerySet[Any], group_field: str) -> dict[int, Count | None]:
    """Return `first_count` of the rows' `created_at` for each value of `group_field`, with one query for all of them."""
    times = rows.order_by(group_field, "created_at").values_list(group_field, "created_at").iterator()
    return {key: first_count(time for _, time in group) for key, group in groupby(times, itemgetter(0))}


@dataclass(frozen=True)
class Said:
    """The newest that the log says about one part of a row. `first`: its count at the end of the first day that has one."""

    version: int
    digest: str
    keep: Mapping[str, str]
    first: Count | None


def fact_of(table: "Table", event: NewEvent) -> Fact:
    """Events of the log were upcast when they were read, so a new event is upcast too before it is compared with them."""
    kind = KINDS.get(event.type)
    return table.fact(event.type, kind.upcast(event.dataversion, event.data)[1] if kind else event.data)


class Logged:
    """What the log says about one row, by part.

    `is_corrected`: `version_for` has found that it says something else. `is_gone`: see `note_deletion`.
    `is_applied` is false if a consumer may have missed one of the row's events.
    """

    def __init__(self, table: "Table", parts: Mapping[str, Said], *, is_applied: bool = True) -> None:
        self._table, self.parts, self.is_applied = table, parts, is_applied
        self.is_corrected = self.is_gone = False

    def version_for(self, *events: NewEvent) -> int:
        """The version that readers of the log will take these events in: their own, unless it has a higher or another history."""
        assert isinstance(events[0].aggregate, tuple)
        own = version = events[0].aggregate[1]
        for event in events:
            fact = fact_of(self._table, event)
            said = self.parts.get(fact.part)
            if said is not None and (said.version > own or (said.version == own and said.digest != fact.digest)):
                version, self.is_corrected = max(version, said.version + 1), True
        return version

    def note_deletion(self, deletion: NewEvent) -> bool:
        """The database has no such row. Returns whether the log does not know that yet."""
        fact = fact_of(self._table, deletion)
        self.is_gone = fact.part in self.parts and self.parts[fact.part].digest != fact.digest
        return self.is_gone

    def first(self, part: str, own: Count | None) -> Count | None:
        """The count at the end of its first day, by the log or by the database, whichever knows more; None when it is old."""
        said = self.parts.get(part)
        known = [count for count in (said.first if said is not None else None, own) if count is not None]
        found = min(known, key=lambda count: (day_of(count.time), -count.version), default=None)
        return found if found is not None and is_recent(found.time) else None


class Restated(NamedTuple):
    """An event to publish. Without a time it is the present state."""

    event: NewEvent
    time: datetime | None = None


class Table(ABC):
    """Rows with whole numbers as primary keys. `types`: the events that say something about them."""

    models: ClassVar[Sequence[type[Model]]]
    types: ClassVar[Container[str]]

    @abstractmethod
    def fact(self, event_type: str, data: Mapping[str, Any]) -> Fact:
        """What an event of one of `types` says."""

    @abstractmethod
    def restate(self, logged: Mapping[int, Logged]) -> Iterator[Restated]:
        """In a transaction: lock the rows with these ids, raise their versions where needed, and yield their whole state.

        For an id that only the log has, yield its deletion.
        """


def set_versions(row: Model, **versions: int) -> None:
    """Store those that differ."""
    changed = [name for name, version in versions.items() if getattr(row, name) != version]
    for name in changed:
        setattr(row, name, versions[name])
    if changed:
        row.save(update_fields=changed)


@dataclass(frozen=True)
class Publisher:
    """A service: the source of its events, and its tables in the order in which they are published."""

    source: str
    tables: Sequence[Table]

    @property
    def topics(self) -> list[str]:
        return sorted(topic for topic, sources in SOURCES.items() if self.source in sources)


def configured_publisher() -> Publisher | None:
    """That of the setting REPUBLISH."""
    path = getattr(settings, "REPUBLISH", None)
    return import_string(path) if path else None
