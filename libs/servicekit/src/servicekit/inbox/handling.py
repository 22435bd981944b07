"""The inbox (idempotent consumer): registers event handlers, and calls them once for each Kafka event.

A handler's writes to the inbox's database, the event's id and the position (the next offset to read) are committed in one
transaction. So those writes happen once, wherever a process dies, and also if the event arrives again within 30 days
(`positions.KEEP`). A `Step` is a compare-and-set of one partition's position.
"""

import logging
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, replace
from typing import Any, TypeVar, overload

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import InternalError, connections, transaction
from django.dispatch import Signal
from django.utils.module_loading import autodiscover_modules

from servicekit.consuming.positions import Step
from servicekit.consuming.records import TOMBSTONE, Record
from servicekit.consuming.retries import RetryLater as RetryLater  # noqa: PLC0414 - handlers import it from here
from servicekit.consuming.retries import RetryPolicy
from servicekit.consuming.runner import GroupConsumer
from servicekit.consuming.subscriptions import matches
from servicekit.correlation import correlated
from servicekit.db.sqlite_lock import write_lock
from servicekit.envelope import Envelope, EventType, UnknownType, topic_of
from servicekit.inbox import decoders, deduplication
from servicekit.inbox.calling import SAVEPOINT_ADVICE, HandlerFailed, call, check_handler
from servicekit.inbox.commit_callbacks import CommitCallbacks
from servicekit.inbox.models import database
from servicekit.inbox.outages import close_broken_connections, guarded
from servicekit.inbox.positions import TablePositions
from servicekit.inbox.starting import StartingPositions, configured_start
from servicekit.runtime import project

log = logging.getLogger(__name__)
_SKIPPED_TYPES_MAX = 100
Handler = Callable[[Envelope], Any]
H = TypeVar("H", bound=Handler)
Data = TypeVar("Data")
OtherData = TypeVar("OtherData")  # What else a handler accepts, which matters to a further decorator on it.
Result = TypeVar("Result")
before_handlers = Signal()
"""The Django signal that is sent in each transaction before its handlers run, so that locks for all `envelopes` can be taken."""


@dataclass(frozen=True)
class Subscription:
    """A handler and the topic that it has named. Without a topic it gets the events of all topics."""

    handler: Handler
    topic: str | None = None


_handlers: dict[str, list[Subscription]] = {}
_topics: set[str] = set()


@overload
def handles(  # type: ignore[overload-overlap]  # An EventType is also a str, and this signature comes first.
    event_type: EventType[Data], *, topic: str | None = None
) -> Callable[[Callable[[Envelope[Data | OtherData]], Result]], Callable[[Envelope[Data | OtherData]], Result]]: ...


@overload
def handles(event_type: str, *, topic: str | None = None) -> Callable[[H], H]: ...


def handles(event_type: str, *, topic: str | None = None) -> Callable[[Any], Any]:
    """Register the decorated function as a handler for events of this type on this topic.

    Put it in the module `consumers` of an installed app, where `manage.py worker` finds it. The function may be async, and gets
    the event as an `Envelope`. It runs in a transaction that also records the event as handled, so its database writes happen
    once. Other effects, such as sending a mail, can be repeated. With an `EventType`, mypy checks that it accepts the data.

    If it raises an exception, its writes are rolled back and the event is retried after each of INBOX_RETRY_DELAYS. Then the
    event becomes a dead letter. Raise `RetryLater` to postpone an event without using up those retries.

    `topic` is required unless the type is described in `servicekit.envelope.KINDS`; a leading `^` makes it a regular expression,
    which leaves out dead letter topics. The type `TOMBSTONE` asks for the topic's tombstones, which are otherwise skipped.
    Raises ValueError if it is missing, and TypeError if an argument is not a string or the function is a generator.
    """
    if not all(isinstance(name, str) for name in (event_type, topic or "")):
        raise TypeError(f'write @handles("TYPE", topic="TOPIC"), once for each type and topic; found {event_type!r}, {topic!r}')

    def register(handler: H) -> H:
        check_handler(handler)
        topic_name = topic_of(event_type, topic)
        _topics.add(topic_name)
        _handlers.setdefault(event_type, []).append(Subscription(handler, topic_name))
        return handler

    return register


class Inbox:
    """Calls handlers for events, in transactions of the inbox's database. It implements `servicekit.consuming.Projection`."""

    def __init__(self, handlers: Mapping[str, Sequence[Handler | Subscription]], topics: Iterable[str] = ()) -> None:
        self.store = TablePositions()
        self.types: Container[str] = handlers.keys()
        self._handlers = handlers
        self.topics = sorted(topics)
        self._skipped_types: set[tuple[str, str]] = set()  # The topics and types that have been logged.

    def reads(self, topic: str) -> bool:
        return any(matches(pattern, topic) for pattern in self.topics)

    def subscriptions(self, event_type: str, topic: str | None = None) -> list[Subscription]:
        """Return the subscriptions that get this type on this topic, or on any topic if `topic` is None.

        A topic that no handler of any type has named is treated like None, so that its events are not dropped. A project's tests
        make such topics up, and librdkafka reads some regular expressions differently than Python.
        """
        type_subscriptions = [
            subscription if isinstance(subscription, Subscription) else Subscription(subscription)
            for subscription in self._handlers[event_type]
        ]
        return [
            subscription
            for subscription in type_subscriptions
            if topic is None or subscription.topic is None or matches(subscription.topic, topic) or not self.reads(topic)
        ]

    def subscriptions_of(self, envelope: Envelope, topic: str | None = None) -> list[Subscription]:
        """Return the `subscriptions` for an event's type. A tombstone with a type of its own also goes to those of TOMBSTONE."""
        found = self.subscriptions(envelope.type, topic)
        if envelope.is_tombstone and envelope.type != TOMBSTONE and TOMBSTONE in self._handlers:
            found += self.subscriptions(TOMBSTONE, topic)
        return found

    def decode_record(self, record: Record) -> Envelope:
        """Return the event in a record. The first one of each skipped type is logged, which reveals a misspelt type."""
        try:
            return decoders.decode(record, self.types)
        except UnknownType as skipped:
            if (record.topic, skipped.type) not in self._skipped_types and len(self._skipped_types) < _SKIPPED_TYPES_MAX:
                self._skipped_types.add((record.topic, skipped.type))
                log.info("skipping records of %s: %s", record.topic, skipped)
            raise

    def apply(self, step: Step, envelope: Envelope) -> None:
        """Handle one event and advance the position in one transaction. A replayed event leaves the position as it is."""
        self._transact([] if step.is_repeated else [step], [replace(envelope, topic=step.topic)], nullcontext())

    def _transact(self, steps: Sequence[Step], envelopes: Sequence[Envelope], lock: AbstractContextManager[None]) -> None:
        """Advance the positions and handle the events in one transaction. It is committed unless this raises an exception."""
        close_broken_connections()
        is_in_handler = False
        callbacks = CommitCallbacks(database())
        # `guarded` turns a database outage into DependencyDown.
        with guarded(is_in_handler=lambda: is_in_handler), lock, transaction.atomic(using=database()):
            # Advance the positions in sorted order, or two workers could deadlock on them during a rebalance.
            self.store.take_all(sorted(steps, key=lambda step: (step.topic, step.partition)))
            with callbacks.collect(*envelopes):
                before_handlers.send(type(self), envelopes=envelopes)
                calls, keys = self._claim(envelopes)
            is_in_handler = True
            for envelope, handlers in calls:
                with correlated(envelope.correlationid), callbacks.collect(envelope):
                    for handler in handlers:
                        call(handler, envelope)
            if keys:  # Any one of the new rows shows whether the transaction has survived the handlers.
                _check_transaction(keys[0])
        callbacks.run()

    def _claim(self, envelopes: Sequence[Envelope]) -> tuple[list[tuple[Envelope, list[Handler]]], list[str]]:
        """Record the events as handled. Return each event with the handlers that are to get it, and the keys of the new rows."""
        # An event without a handler for this topic is not recorded, since it may still arrive on a topic that has one.
        events = [envelope for envelope in envelopes if self.subscriptions_of(envelope, envelope.topic)]
        new_keys = deduplication.note_all(events) if len(events) > 1 else list(map(deduplication.note, events))
        keys = [key for key in new_keys if key is not None]
        calls: list[tuple[Envelope, list[Handler]]] = []
        for envelope, key in zip(events, new_keys, strict=True):
            type_subs = self.subscriptions_of(envelope)
            topic_subs = self.subscriptions_of(envelope, envelope.topic)
            due_subs = topic_subs if key is not None else []  # A key of None means that the event is a duplicate.
            if len(topic_subs) < len(type_subs):
                # This type also has handlers on other topics, and each must get the event once. So it is recorded per topic too.
                handled_topics = deduplication.noted_topics(envelope, {sub.topic for sub in type_subs if sub.topic})
                # The event is known from another topic, so only the handlers that have not had it there are due.
                if handled_topics and key is None:
                    past_handlers = [sub.handler for sub in type_subs if sub.topic in handled_topics]
                    due_subs = [sub for sub in topic_subs if sub.topic and sub.handler not in past_handlers]
                new_topics = {sub.topic for sub in due_subs} - handled_topics
                keys += [deduplication.note_topic(envelope, topic) for topic in new_topics if topic]
            # Call each handler once, even if it is registered twice, or with two names that both match this topic.
            handlers = [sub.handler for sub in due_subs]
            calls.append((envelope, [handler for index, handler in enumerate(handlers) if handler not in handlers[:index]]))
        return calls, keys


class BatchInbox(Inbox):
    """An inbox that handles the events of a poll in one transaction, for the setting INBOX_IN_BATCHES.

    If a batch fails, it is rolled back and its events are handled one by one, so a handler may run again for the same event.
    """

    def apply_all(self, steps: Sequence[Step], envelopes: Sequence[Envelope]) -> None:
        self._transact(steps, envelopes, write_lock(database()))


def _check_transaction(key: str) -> None:
    """Raise HandlerFailed unless the row that was written before the handlers ran can still be read.

    Django does not notice when raw SQL aborts or ends a transaction, whose COMMIT PostgreSQL then silently rolls back.
    """
    try:
        is_intact = deduplication.exists(key)
    except InternalError as error:
        raise HandlerFailed(f"a handler returned after an SQL error had aborted its transaction. {SAVEPOINT_ADVICE}") from error
    if not is_intact:
        raise HandlerFailed("a handler returned after its transaction was rolled back. To undo its writes, raise an exception")


def make_inbox() -> Inbox:
    """Return the `Projection` that calls the handlers of all installed apps. Name it as `make_projection` of a `ReplaysView`."""
    autodiscover_modules("consumers")
    return (BatchInbox if getattr(settings, "INBOX_IN_BATCHES", False) else Inbox)(_handlers, _topics)


def make_consumer() -> GroupConsumer | None:
    """Create the inbox's consumer for the worker, or return None if there are no handlers.

    Raises ImproperlyConfigured if a setting is missing or invalid, or if the inbox's database has AUTOCOMMIT off.
    """
    inbox = make_inbox()
    if not inbox.topics:
        return None
    for topic in decoders.topic_names():
        if not inbox.reads(topic):
            log.warning("the decoder of %s is not used, because no handler names that topic", topic)
    if not connections[database()].settings_dict["AUTOCOMMIT"]:
        raise ImproperlyConfigured(f"the inbox needs AUTOCOMMIT in the database {database()}: Django commits nothing without it")
    # Let the broker create a topic that nobody has published to yet, if its own settings allow that.
    overrides = {"allow.auto.create.topics": "true" if project.outbox_creates_topics() else "false"}
    retries = RetryPolicy(project.inbox_retry_delays(), project.inbox_retry_later_seconds())
    needs_all = bool(getattr(settings, "INBOX_NEEDS_ALL_TOPICS", False))
    servers, group = project.bootstrap_servers(), project.inbox_group()
    inbox.store = StartingPositions(servers, group, inbox.topics, configured_start())
    return GroupConsumer(servers, group, inbox.topics, inbox, overrides, retries=retries, needs_all_topics=needs_all)
