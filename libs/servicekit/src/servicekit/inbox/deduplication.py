"""Records the ids of handled events in `ConsumedEvent`, to recognize duplicates. Call it in the handlers' transaction."""

import hashlib
from collections.abc import Iterable, Sequence

from django.db import connections
from django.db.models import QuerySet
from django.utils import timezone

from servicekit.db import plain_sql
from servicekit.envelope import Envelope
from servicekit.inbox.models import EVENT_ID_MAX, ConsumedEvent, database

_INSERT = """INSERT INTO consumed_event (event_id, source, consumed_at) SELECT %s, %s, %s
    WHERE NOT EXISTS (SELECT 1 FROM consumed_event WHERE event_id = %s) ON CONFLICT DO NOTHING"""


def _events() -> QuerySet[ConsumedEvent]:
    return ConsumedEvent.objects.using(database())


def _digest(envelope: Envelope, *topic: str) -> str:
    return hashlib.sha256(repr((envelope.source, envelope.id, *topic)).encode()).hexdigest()


def note(envelope: Envelope) -> str | None:
    """Record the event. Returns the key of its new row, or None if the event is known.

    Ids are unique only per source (publisher). The key is the id, or a digest of source and id if the id is too long or taken.
    """
    digest = _digest(envelope)
    if len(envelope.id) <= EVENT_ID_MAX:
        if _insert(envelope.id, envelope.source, digest):
            return envelope.id
        # Rows of earlier releases have an empty source, which matches any. If another source has this id, use the digest.
        if _events().filter(event_id=envelope.id, source__in=("", envelope.source)).exists():
            return None
    return digest if _insert(digest, envelope.source, digest) else None


def _insert(key: str, source: str, digest: str) -> bool:
    """Add a row unless the key is taken, or the event is stored under its digest. Return whether it was added."""
    now = connections[database()].ops.adapt_datetimefield_value(timezone.now())
    return bool(plain_sql.execute(_INSERT, key, source, now, digest, using=database()))


def note_all(envelopes: Sequence[Envelope]) -> list[str | None]:
    """Do `note` for each event. Usually all of them are new, and that takes only two statements."""
    ids = {envelope.id for envelope in envelopes if len(envelope.id) <= EVENT_ID_MAX}
    if len(ids) < len(envelopes) or _events().filter(event_id__in=[*ids, *map(_digest, envelopes)]).exists():
        return [note(envelope) for envelope in envelopes]  # An id is too long, repeated in the batch, or already stored.
    _events().bulk_create(ConsumedEvent(event_id=envelope.id, source=envelope.source) for envelope in envelopes)
    return [envelope.id for envelope in envelopes]


def note_topic(envelope: Envelope, topic: str) -> str:
    """Record that this topic's handlers have had an event that may arrive on several topics. Returns the new row's key."""
    return _events().create(event_id=_digest(envelope, topic), source=envelope.source).event_id


def noted_topics(envelope: Envelope, topics: Iterable[str]) -> set[str]:
    """Return those of `topics` for which `note_topic` has recorded this event."""
    keys = {_digest(envelope, topic): topic for topic in topics}
    return {keys[key] for key in _events().filter(event_id__in=keys).values_list("event_id", flat=True)}


def exists(key: str) -> bool:
    return bool(plain_sql.rows("SELECT 1 FROM consumed_event WHERE event_id = %s", key, using=database()))
