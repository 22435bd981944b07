"""The inbox (idempotent consumer): registers event handlers, and calls them once for each Kafka event.

A handler's writes to the inbox's database, the event's id and the position (the next offset to read) are committed in one
transaction. So those writes happen once, wherever a process dies, and also if the event arrives again within 30 days
(`positions.KEEP`). Each consumer group has its own `Inbox`, and so its own transactions, positions and ids. A `Step` is a
compare-and-set of one partition's position.
"""

import logging
import re
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from contextvars import copy_context
from dataclasses import dataclass, replace
from typing import Any, TypeVar, overload

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import InternalError, connections, transaction
from django.dispatch import Signal

from servicekit.config import project
from servicekit.consuming.positions import Step
from servicekit.consuming.records import TOMBSTONE, Record
from servicekit.consuming.retries import RetryLater as RetryLater  # noqa: PLC0414 - handlers import it from here
from servicekit.consuming.retries import RetryPolicy
from servicekit.consuming.runner import GroupConsumer
from servicekit.consuming.subscriptions import matches
from servicekit.correlation import correlated
from servicekit.db.sqlite_lock import write_lock
from servicekit.envelope import Envelope, EventType, topic_of
from servicekit.inbox import decoders, deduplication, discovery
from servicekit.inbox.calling import SAVEPOINT_ADVICE, HandlerFailed, call, check_handler, copies, name_of
from servicekit.inbox.commit_callbacks import CommitCallbacks
from servicekit.inbox.isolation import new_context
from servicekit.inbox.models import database
from servicekit.inbox.outages import close_broken_connections, guarded
from servicekit.inbox.positions import TablePositions
from servicekit.inbox.starting import Start, StartingPositions, configured_start
from servicekit.inbox.stored_groups import Declared, HandlerNames

log = logging.getLogger(__name__)
GROUP_NAME_MAX = 200
Handler = Callable[[Envelope], Any]
H = TypeVar("H", bound=Handler)
Data = TypeVar("Data")
OtherData = TypeVar("OtherData")  # What else a handler accepts, which matters to a further decorator on it.
Result = TypeVar("Result")
before_handlers = Signal()
"""The Django signal that is sent in each transaction before its handlers run, so that locks for all `envelopes` can be taken."""


@dataclass(frozen=True)
class Subscription:
    """A handler with the topic and the group that it has named. Without a topic it gets the events of all topics."""

    handler: Handler
    topic: str | None = None
    group: str | None = None


_handlers: dict[str, list[Subscription]] = {}
_topics: set[str] = set()


@overload
def handles(  # type: ignore[overload-overlap]  # An EventType is also a str, and this signature comes first.
    event_type: EventType[Data], *, topic: str | None = None, group: str | None = None
) -> Callable[[Callable[[Envelope[Data | OtherData]], Result]], Callable[[Envelope[Data | OtherData]], Result]]: ...


@overload
def handles(event_type: str, *, topic: str | None = None, group: str | None = None) -> Callable[[H], H]: ...


def handles(event_type: str, *, topic: str | None = None, group: str | None = None) -> Callable[[Any], Any]:
    """Register the decorated function as a handler for events of this type on this topic.

    Put it in the module `consumers` of an installed app, where `manage.py worker` finds it. The function may be async, and gets
    the event as an `Envelope`. It runs in a transaction that also records the event as handled, so its database writes happen
    once. Other effects, such as sending a mail, can be repeated. With an `EventType`, mypy checks that it accepts the data.

    If it raises an exception, its writes are rolled back and the event is retried after each of INBOX_RETRY_DELAYS. Then the
    event becomes a dead letter. Raise `RetryLater` to postpone an event without using up those retries.

    `topic` is required unless the type is declared by an `EventType`; a leading `^` makes it a regular expression,
    which leaves out dead letter topics. The type `TOMBSTONE` asks for the topic's tombstones, which are otherwise skipped.
    Raises ValueError if it is missing, and TypeError if an argument is not a string or the function is a generator.

    `group` names the handler's consumer group, by default INBOX_GROUP. The handlers of one group share an event's transaction,
    retries and dead letter, whereas groups are independent of each other.
    """
    if not all(isinstance(name, str) for name in (event_type, topic or "")):
        raise TypeError(f'write @handles("TYPE", topic="TOPIC"), once for each type and topic; found {event_type!r}, {topic!r}')
    if group is not None:
        check_group_name(group)

    def register(handler: H) -> H:
        check_handler(handler)
        topic_name = topic_of(event_type, topic)
        _handlers.setdefault(event_type, []).append(Subscription(handler, topic_name, group))
        return handler

    return register


def check_group_name(name: object) -> None:
    """Raise ValueError unless the name can be a part of a topic's name, as it is in that of the group's dead letter topics."""
    if not isinstance(name, str) or not re.fullmatch(f"[a-zA-Z0-9._-]{{1,{GROUP_NAME_MAX}}}", name):
        raise ValueError(f"a group's name has 1 to {GROUP_NAME_MAX} ASCII letters, digits, '.', '_' or '-'; found {name!r}")


class Inbox:
    """Calls one group's handlers, in transactions of the inbox's database. It implements `servicekit.consuming.Projection`."""

    def __init__(
        self,
        handlers: Mapping[str, Sequence[Handler | Subscription]],
        topics: Iterable[str] = (),
        store: TablePositions | None = None,
    ) -> None:
        self.store = store or TablePositions(project.inbox_group(), {project.inbox_group(): {}})
        self.group = self.store.group
        self.types: Container[str] = handlers.keys()
        self._handlers = handlers
        self.topics = sorted(topics)

    @property
    def group_id(self) -> int:
        return self.store.stored_group.id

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
        return decoders.decode(record, self.types)

    def apply(self, step: Step, envelope: Envelope) -> None:
        """Handle one event and advance the position in one transaction. A replayed event leaves the position as it is."""
        self._transact([] if step.is_repeated else [step], [replace(envelope, topic=step.topic)], self.store.lock())

    def has_handled(self, envelope: Envelope) -> bool:
        """Return whether the event has handlers on its topic, and would be dropped as a duplicate for all of them."""
        handled = deduplication.HandledEvents(self.group_id)
        with guarded(), write_lock(database()), transaction.atomic(using=database()):
            self.store.take_all([])
            calls, _ = self._claim([envelope], handled)
            transaction.set_rollback(True, using=database())
        return any(not handlers for _, handlers in calls)

    def _transact(self, steps: Sequence[Step], envelopes: Sequence[Envelope], lock: AbstractContextManager[None]) -> None:
        """Advance the positions and handle the events in one transaction. It is committed unless this raises an exception."""
        close_broken_connections()
        handled = deduplication.HandledEvents(self.group_id)
        is_in_handler = False
        callbacks = CommitCallbacks(database())
        # `guarded` turns a database outage into DependencyDown.
        with guarded(is_in_handler=lambda: is_in_handler), lock, transaction.atomic(using=database()):
            # Advance the positions in sorted order, or two workers could deadlock on them during a rebalance.
            self.store.take_all(sorted(steps, key=lambda step: (step.topic, step.partition)))
            before_handlers.send(type(self), envelopes=envelopes)
            callbacks.collect(envelopes, copy_context())
            calls, keys = self._claim(envelopes, handled)
            is_in_handler = True
            for envelope, handlers in calls:
                with correlated(envelope.correlationid):
                    for handler, own_envelope in zip(handlers, copies(envelope, len(handlers)), strict=True):
                        context = new_context()
                        context.run(call, handler, own_envelope)
                        callbacks.collect([envelope], context)
            if keys:  # Any one of the new rows shows whether the transaction has survived the handlers.
                _check_transaction(keys[0])
        callbacks.run()

    def _claim(
        self, envelopes: Sequence[Envelope], handled: deduplication.HandledEvents
    ) -> tuple[list[tuple[Envelope, list[Handler]]], list[str]]:
        """Record the events as handled. Return each event with the handlers that are to get it, and the keys of the new rows."""
        # An event without a handler for this topic is not recorded, since it may still arrive on a topic that has one.
        events = [envelope for envelope in envelopes if self.subscriptions_of(envelope, envelope.topic)]
        new_keys = handled.note_all(events) if len(events) > 1 else list(map(handled.note, events))
        keys = [key for key in new_keys if key is not None]
        calls: list[tuple[Envelope, list[Handler]]] = []
        for envelope, key in zip(events, new_keys, strict=True):
            type_subs = self.subscriptions_of(envelope)
            topic_subs = self.subscriptions_of(envelope, envelope.topic)
            due_subs = topic_subs if key is not None else []  # A key of None means that the event is a duplicate.
            if len(topic_subs) < len(type_subs):
                # This type also has handlers on other topics, and each must get the event once. So it is recorded per topic too.
                handled_topics = handled.noted_topics(envelope, {sub.topic for sub in type_subs if sub.topic})
                # The event is known from another topic, so only the handlers that have not had it there are due.
                if handled_topics and key is None:
                    past_handlers = [sub.handler for sub in type_subs if sub.topic in handled_topics]
                    due_subs = [sub for sub in topic_subs if sub.topic and sub.handler not in past_handlers]
                new_topics = {sub.topic for sub in due_subs} - handled_topics
                keys += [handled.note_topic(envelope, topic) for topic in new_topics if topic]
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


def _subscriptions_by_group() -> dict[str, dict[str, list[Subscription]]]:
    """Return the subscriptions of all installed apps, by group and type."""
    discovery.import_consumers()
    found: dict[str, dict[str, list[Subscription]]] = {}
    for event_type, subscriptions in _handlers.items():
        for subscription in subscriptions:
            group = subscription.group or project.inbox_group()
            found.setdefault(group, {}).setdefault(event_type, []).append(subscription)
    return found


def declared_groups() -> list[str]:
    """Return the names of the groups that have handlers."""
    return sorted(_subscriptions_by_group())


def declared_handlers() -> Declared:
    return {group: _handler_names(subscriptions) for group, subscriptions in _subscriptions_by_group().items()}


def _handler_names(subscriptions: Mapping[str, Sequence[Subscription]]) -> HandlerNames:
    return {str(event_type): sorted({name_of(sub.handler) for sub in subs}) for event_type, subs in subscriptions.items()}


def make_inbox(group: str | None = None) -> Inbox:
    """Return the `Projection` that calls a group's handlers. Name it as `make_projection` of a `ReplaysView`.

    Without `group`, that is the project's only group, or else INBOX_GROUP. Raises ImproperlyConfigured if it has no handlers,
    unless no group has any.
    """
    by_group = _subscriptions_by_group() or {project.inbox_group(): {}}
    name = group or (next(iter(by_group)) if len(by_group) == 1 else project.inbox_group())
    if name not in by_group:
        raise ImproperlyConfigured(f"no handler is in the group {name}; name one of {', '.join(sorted(by_group))}")
    topics = {sub.topic for subscriptions in by_group[name].values() for sub in subscriptions if sub.topic}
    store = TablePositions(name, declared_handlers() or {name: {}})
    return (BatchInbox if getattr(settings, "INBOX_IN_BATCHES", False) else Inbox)(by_group[name], topics, store)


def make_consumers() -> list[GroupConsumer]:
    """Create a consumer for each group, for the worker. Raises ImproperlyConfigured as `make_consumer` does."""
    groups = declared_groups()
    if len(groups) > 1 and project.console_has_dead_letters():
        raise ImproperlyConfigured(
            f"a service of the board has one consumer group, for which the console and purges care, but this one has "
            f"{', '.join(groups)}; make another service for each further group"
        )
    inboxes = [make_inbox(group) for group in groups]
    for topic in decoders.topic_names():
        if not any(inbox.reads(topic) for inbox in inboxes):
            log.warning("the decoder of %s is not used, because no handler names that topic", topic)
    return [make_consumer(group) for group in groups]


def make_consumer(group: str | None = None, *, start: Start | None = None, waits: bool = True) -> GroupConsumer:
    """Create the consumer of a group. `start` replaces INBOX_START, and without `waits` each retry is due at once.

    Raises ImproperlyConfigured if a setting is missing or invalid, or if the inbox's database has AUTOCOMMIT off.
    """
    inbox = make_inbox(group)
    if not connections[database()].settings_dict["AUTOCOMMIT"]:
        raise ImproperlyConfigured(f"the inbox needs AUTOCOMMIT in the database {database()}: Django commits nothing without it")
    # Let the broker create a topic that nobody has published to yet, if its own settings allow that.
    overrides = {"allow.auto.create.topics": "true" if project.outbox_creates_topics() else "false"}
    retries = RetryPolicy(project.inbox_retry_delays(), project.inbox_retry_later_seconds(), waits)
    needs_all = bool(getattr(settings, "INBOX_NEEDS_ALL_TOPICS", False))
    servers = project.bootstrap_servers()
    start = start or configured_start(inbox.group, inbox.store.declared)
    inbox.store = StartingPositions(inbox.store, servers, inbox.topics, start)
    return GroupConsumer(servers, inbox.group, inbox.topics, inbox, overrides, retries=retries, needs_all_topics=needs_all)
