"""Functions that handle events: `@handles("order.placed", topic="orders")` in the module `consumers` of an installed app.

Invariant: what a function writes to the default database, the id of the event and the position of its record are committed in one
transaction. So an event has its effect once, wherever a process dies, and also when the relay has sent it twice.
"""

import hashlib
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from typing import Any, TypeVar

from django.conf import settings
from django.db import transaction
from django.utils.module_loading import autodiscover_modules

from servicekit.consuming.positions import Step
from servicekit.consuming.runner import GroupConsumer
from servicekit.correlation import correlated
from servicekit.envelope import Envelope, topic_of
from servicekit.inbox.models import EVENT_ID_MAX, ConsumedEvent
from servicekit.inbox.positions import TablePositions, guarded
from servicekit.project import bootstrap_servers, inbox_group, outbox_creates_topics
from servicekit.sqlite_turns import turn

Handler = Callable[[Envelope], Any]
H = TypeVar("H", bound=Handler)
_handlers: dict[str, list[Handler]] = {}
_topics: set[str] = set()


def handles(event_type: str, *, topic: str | None = None) -> Callable[[H], H]:
    """The function is called with each event of this type. `topic`: see `servicekit.outbox.publishing.NewEvent`."""

    def register(handler: H) -> H:
        _topics.add(topic_of(event_type, topic))
        _handlers.setdefault(event_type, []).append(handler)
        return handler

    return register


class Inbox:
    """The effects of these functions: see `servicekit.consuming.runner.Projection`."""

    def __init__(self, handlers: Mapping[str, Sequence[Handler]], topics: Iterable[str] = ()) -> None:
        self.store = TablePositions()
        self.types: Container[str] = handlers.keys()
        self._handlers = handlers
        self.topics = sorted(topics)

    def apply(self, step: Step, envelope: Envelope) -> None:
        is_new = False
        with guarded(is_in_handler=lambda: is_new), transaction.atomic():
            if not step.is_repeated:
                self.store.take(step)
            is_new = _note(envelope)
            if is_new:
                for handler in self._handlers[envelope.type]:
                    handler(envelope)


class BatchInbox(Inbox):
    """With the setting INBOX_IN_BATCHES: see `servicekit.consuming.batches`. A function may run again after a rollback."""

    def apply_all(self, steps: Sequence[Step], envelopes: Sequence[Envelope]) -> None:
        with guarded(is_in_handler=lambda: True), turn(), transaction.atomic():
            for step in steps:
                self.store.take(step)
            for envelope in _note_all(envelopes):
                with correlated(envelope.correlationid):
                    for handler in self._handlers[envelope.type]:
                        handler(envelope)


def _digest(envelope: Envelope) -> str:
    return hashlib.sha256(repr((envelope.source, envelope.id)).encode()).hexdigest()


def _note_all(envelopes: Sequence[Envelope]) -> list[Envelope]:
    """Record the events; those that are new. Mostly all are, which takes two statements."""
    ids = {one.id for one in envelopes if len(one.id) <= EVENT_ID_MAX}
    if len(ids) < len(envelopes) or ConsumedEvent.objects.filter(event_id__in=[*ids, *map(_digest, envelopes)]).exists():
        return list(filter(_note, envelopes))
    ConsumedEvent.objects.bulk_create(ConsumedEvent(event_id=one.id, source=one.source) for one in envelopes)
    return list(envelopes)


def _note(envelope: Envelope) -> bool:
    """Record the event; whether it is new. It is kept under a digest if its id is too long, or is taken by another source."""
    digest, source = _digest(envelope), {"source": envelope.source}
    if len(envelope.id) <= EVENT_ID_MAX and not ConsumedEvent.objects.filter(event_id=digest).exists():
        row, is_new = ConsumedEvent.objects.get_or_create(event_id=envelope.id, defaults=source)
        if row.source in ("", envelope.source):
            return is_new
    return ConsumedEvent.objects.get_or_create(event_id=digest, defaults=source)[1]


def make_inbox() -> Inbox:
    """With the functions of all installed apps."""
    autodiscover_modules("consumers")
    return (BatchInbox if getattr(settings, "INBOX_IN_BATCHES", False) else Inbox)(_handlers, _topics)


def make_consumer() -> GroupConsumer | None:
    """For the worker; None when no function handles events. ImproperlyConfigured."""
    inbox = make_inbox()
    if not inbox.topics:
        return None
    # The broker creates a topic without any events yet, if its settings allow that.
    overrides = {"allow.auto.create.topics": "true" if outbox_creates_topics() else "false"}
    return GroupConsumer(bootstrap_servers(), inbox_group(), inbox.topics, inbox, overrides)
