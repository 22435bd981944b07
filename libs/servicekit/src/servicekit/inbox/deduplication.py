"""Records which events have taken effect, so that one that arrives again is recognized. Call it in the inbox's transaction."""

import hashlib
from collections.abc import Iterable, Sequence

from django.db.models import QuerySet

from servicekit.envelope import Envelope
from servicekit.inbox.models import EVENT_ID_MAX, ConsumedEvent, database


def _events() -> QuerySet[ConsumedEvent]:
    return ConsumedEvent.objects.using(database())


def _digest(envelope: Envelope, *topic: str) -> str:
    return hashlib.sha256(repr((envelope.source, envelope.id, *topic)).encode()).hexdigest()


def note(envelope: Envelope) -> str | None:
    """Record the event. Returns the key of its new row, or None if the event is known.

    The key is the event's id, or a digest if the id is too long or is taken by another source.
    """
    digest, source = _digest(envelope), {"source": envelope.source}
    if len(envelope.id) <= EVENT_ID_MAX and not exists(digest):
        row, is_new = _events().get_or_create(event_id=envelope.id, defaults=source)
        # An empty source stands for any. If the id belongs to another source's event, fall back to the digest.
        if row.source in ("", envelope.source):
            return envelope.id if is_new else None
    return digest if _events().get_or_create(event_id=digest, defaults=source)[1] else None


def note_all(envelopes: Sequence[Envelope]) -> list[str | None]:
    """Do `note` for each event. Usually all of them are new, and that takes only two statements."""
    ids = {envelope.id for envelope in envelopes if len(envelope.id) <= EVENT_ID_MAX}
    if len(ids) < len(envelopes) or _events().filter(event_id__in=[*ids, *map(_digest, envelopes)]).exists():
        return [note(envelope) for envelope in envelopes]
    _events().bulk_create(ConsumedEvent(event_id=envelope.id, source=envelope.source) for envelope in envelopes)
    return [envelope.id for envelope in envelopes]


def note_topic(envelope: Envelope, topic: str) -> str:
    """Record that the handlers of this topic have had the event. Returns the key of the new row."""
    return _events().create(event_id=_digest(envelope, topic), source=envelope.source).event_id


def noted_topics(envelope: Envelope, topics: Iterable[str]) -> set[str]:
    keys = {_digest(envelope, topic): topic for topic in topics}
    return {keys[key] for key in _events().filter(event_id__in=keys).values_list("event_id", flat=True)}


def exists(key: str) -> bool:
    return _events().filter(event_id=key).exists()
