"""Records the ids of handled events in `ConsumedEvent`, to recognize duplicates. Call it in the handlers' transaction."""

import hashlib
from collections.abc import Iterable, Sequence

from django.db.models import QuerySet

from servicekit.db import plain_sql
from servicekit.envelope import Envelope
from servicekit.inbox.models import EVENT_ID_MAX, FIRST_GROUP_ID, ConsumedEvent, database

_INSERT = """INSERT INTO consumed_event (event_id, source, consumed_at) SELECT %s, %s, %s
    WHERE NOT EXISTS (SELECT 1 FROM consumed_event WHERE event_id = %s) ON CONFLICT DO NOTHING"""
_INSERT_ALL = "INSERT INTO consumed_event (event_id, source, consumed_at) VALUES {}"
_COPY = "INSERT INTO consumed_event (event_id, source, consumed_at) SELECT %s || substr(event_id, %s), source, consumed_at {}"
# This begins the keys of all groups but the first. CloudEvents allows no control character in an id.
_MARK = "\x1f"


def _events() -> QuerySet[ConsumedEvent]:
    return ConsumedEvent.objects.using(database())


def _can_be_key(event_id: str) -> bool:
    return len(event_id) <= EVENT_ID_MAX and not event_id.startswith(_MARK)


class HandledEvents:
    """The events that one group has handled.

    Groups share the table, and each key begins with its group's prefix. A column for the group would need another primary key,
    and so a migration that rebuilds the index of a large table.
    """

    def __init__(self, group_id: int) -> None:
        self._prefix = "" if group_id == FIRST_GROUP_ID else f"{_MARK}{group_id}:"

    def _digest(self, envelope: Envelope, *topic: str) -> str:
        return self._prefix + hashlib.sha256(repr((envelope.source, envelope.id, *topic)).encode()).hexdigest()

    def note(self, envelope: Envelope) -> str | None:
        """Record the event. Returns the key of its new row, or None if the event is known.

        Ids are unique only per source (publisher). The key is the id, or a digest of source and id if that is too long or taken.
        """
        digest = self._digest(envelope)
        if _can_be_key(envelope.id):
            key = self._prefix + envelope.id
            if _insert(key, envelope.source, digest):
                return key
            # Rows of earlier releases have an empty source, which matches any. If another source has this id, use the digest.
            if _events().filter(event_id=key, source__in=("", envelope.source)).exists():
                return None
        return digest if _insert(digest, envelope.source, digest) else None

    def note_all(self, envelopes: Sequence[Envelope]) -> list[str | None]:
        """Do `note` for each event. Usually all of them are new, and that takes only two statements."""
        sources = {self._prefix + envelope.id: envelope.source for envelope in envelopes if _can_be_key(envelope.id)}
        if len(sources) < len(envelopes) or exists(*sources, *map(self._digest, envelopes)):
            return [self.note(envelope) for envelope in envelopes]  # An id is too long, repeated in the batch, or already stored.
        now = plain_sql.current_time(database())
        values = [value for key, source in sources.items() for value in (key, source, now)]
        plain_sql.execute(_INSERT_ALL.format(", ".join(["(%s, %s, %s)"] * len(sources))), *values, using=database())
        return list(sources)

    def note_topic(self, envelope: Envelope, topic: str) -> str:
        """Record that this topic's handlers have had an event that may arrive on several topics. Returns the new row's key."""
        return _events().create(event_id=self._digest(envelope, topic), source=envelope.source).event_id

    def noted_topics(self, envelope: Envelope, topics: Iterable[str]) -> set[str]:
        """Return those of `topics` for which `note_topic` has recorded this event."""
        keys = {self._digest(envelope, topic): topic for topic in topics}
        return {keys[key] for key in _events().filter(event_id__in=keys).values_list("event_id", flat=True)}

    def copy_to(self, other: "HandledEvents") -> None:
        """Record that another group, which has no rows yet, has handled the same events."""
        rows, pattern = self._own_rows()
        plain_sql.execute(_COPY.format(rows), other._prefix, len(self._prefix) + 1, pattern, using=database())

    def forget_all(self) -> None:
        rows, pattern = self._own_rows()
        plain_sql.execute(f"DELETE {rows}", pattern, using=database())

    def _own_rows(self) -> tuple[str, str]:
        """Return the SQL that selects the group's rows, and its parameter."""
        if self._prefix:
            return "FROM consumed_event WHERE event_id LIKE %s", f"{self._prefix}%"
        return "FROM consumed_event WHERE event_id NOT LIKE %s", f"{_MARK}%"


def _insert(key: str, source: str, digest: str) -> bool:
    """Add a row unless the key is taken, or the event is stored under its digest. Return whether it was added."""
    return bool(plain_sql.execute(_INSERT, key, source, plain_sql.current_time(database()), digest, using=database()))


def exists(*keys: str) -> bool:
    """Return whether any of these keys is stored."""
    sql = f"SELECT 1 FROM consumed_event WHERE event_id IN ({plain_sql.places(keys)})"  # noqa: S608 - only placeholders
    return bool(plain_sql.rows(sql, *keys, using=database()))
