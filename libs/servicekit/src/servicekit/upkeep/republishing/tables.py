"""The interface that a service implements so that its database can be republished to Kafka as events.

The setting REPUBLISH names a `Publisher` with one `Table` for each kind of row. A row has parts that separate events describe,
such as an article's content and its like count. `Fact` makes the events in the log comparable with those built from the rows.
"""

import hashlib
import json
from abc import ABC, abstractmethod
from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar

from django.db.models import Model
from django.utils.module_loading import import_string

from servicekit.config.project import service_setting
from servicekit.envelope import KINDS, SOURCES, BadEvent
from servicekit.outbox.publishing import NewEvent

# This replaces the digest if the log has two different values with the same version.
CONFLICT = ""


@dataclass(frozen=True)
class Fact:
    """The value that an event gives one part of a row. Events with the same meaning have equal values.

    `keep` has the fields that are needed to publish the row's deletion. It goes into a temporary file, so it must not hold
    user-written text.
    """

    row_id: int
    part: str
    value: Any
    keep: Mapping[str, str] = field(default_factory=dict)

    @property
    def digest(self) -> str:
        return hashlib.blake2b(json.dumps(self.value).encode(), digest_size=12).hexdigest()


@dataclass(frozen=True)
class LoggedPart:
    """The newest state of one part of a row in the log."""

    version: int
    digest: str
    keep: Mapping[str, str]


def fact_of(table: "Table", event: NewEvent) -> Fact:
    """Return the fact in a new event, after converting it to the newest schema version, as was done with the log's events."""
    if not isinstance(event.data, Mapping):
        raise BadEvent("data", f"a republished event needs a JSON object, found {type(event.data).__name__}")
    kind = KINDS.get(event.type)
    if kind is None or event.dataversion == kind.type.versions[-1]:
        return table.fact(event.type, event.data)
    return table.fact(event.type, kind.type.read(event.dataversion, event.data))


class Logged:
    """The state of one row in the log, by part.

    `version_for` sets `is_corrected` if the log differs from the database, and `note_deletion` sets `is_gone` if only the log has
    the row. `is_applied` is false if a consumer may have missed one of the row's events.
    """

    def __init__(self, table: "Table", parts: Mapping[str, LoggedPart], *, is_applied: bool = True) -> None:
        self._table, self.parts, self.is_applied = table, parts, is_applied
        self.is_corrected = self.is_gone = False

    def version_for(self, *events: NewEvent) -> int:
        """Return the version to publish these events with: their own, or a higher one if the log is newer or differs."""
        assert isinstance(events[0].aggregate, tuple)
        row_version = version = events[0].aggregate[1]  # `aggregate` is the row's (id, version)
        for event in events:
            fact = fact_of(self._table, event)
            in_log = self.parts.get(fact.part)
            if in_log is None:
                continue
            if in_log.version > row_version or (in_log.version == row_version and in_log.digest != fact.digest):
                version = max(version, in_log.version + 1)  # consumers apply only a version above the one that they have
                self.is_corrected = True
        return version

    def note_deletion(self, deletion: NewEvent) -> bool:
        """Record that the database lacks this row, and return whether the deletion still has to be published."""
        fact = fact_of(self._table, deletion)
        self.is_gone = fact.part in self.parts and self.parts[fact.part].digest != fact.digest  # equal: deleted in the log too
        return self.is_gone


class Table(ABC):
    """Describes how to republish rows with integer primary keys. `types` are the event types that describe them."""

    models: ClassVar[Sequence[type[Model]]]
    types: ClassVar[Container[str]]

    @abstractmethod
    def fact(self, event_type: str, data: Mapping[str, Any]) -> Fact:
        """Return the fact in an event of one of `types`."""

    @abstractmethod
    def restate(self, logged: Mapping[int, Logged]) -> Iterator[NewEvent]:
        """In a transaction: lock the rows with these ids, raise their versions where needed, and yield their whole state.

        For an id that only the log has, yield its deletion.
        """


def set_versions(row: Model, **versions: int) -> None:
    """Save the version fields of the row whose values have changed."""
    changed = [name for name, version in versions.items() if getattr(row, name) != version]
    for name in changed:
        setattr(row, name, versions[name])
    if changed:
        row.save(update_fields=changed)


@dataclass(frozen=True)
class Publisher:
    """A service: the source of its events, and its tables in the order in which they are published.

    `resent_types` are the events that the tables cannot restate, such as the deletion of a row that the log has lost too. After
    a loss of the log, those that the outbox still has are sent again, with their ids.
    """

    source: str
    tables: Sequence[Table]
    resent_types: Container[str] = ()

    @property
    def topics(self) -> list[str]:
        return sorted(topic for topic, sources in SOURCES.items() if self.source in sources)


def configured_publisher() -> Publisher | None:
    """Return the publisher that the setting REPUBLISH names, or None."""
    path = service_setting("REPUBLISH")
    return import_string(path) if path else None
