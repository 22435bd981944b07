"""Tests the inbox with handlers that use common Django patterns: caught database errors, async code, routers and replicas.

Each handler must either take effect exactly once, or fail with an exception so that the consumer can retry it.

The inbox is a Kafka consumer that commits a handler's writes, the event's id (`ConsumedEvent`) and its position (the next offset)
in one transaction. `handles(type, topic=...)` registers a handler; a topic that starts with `^` is a regular expression. The
tests imitate a shop whose handlers add a customer for each event of the type `joined`.
"""

import asyncio
import functools
import sqlite3
import sys
import uuid
from contextlib import closing, suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from asgiref.sync import sync_to_async
from django.core.exceptions import ImproperlyConfigured
from django.db import DatabaseError, IntegrityError, close_old_connections, connection, connections, transaction
from django.test import TestCase as DjangoCase
from django.utils import timezone
from servicekit.consuming.positions import DependencyDown, Step
from servicekit.correlation import current_id
from servicekit.db import pruning
from servicekit.envelope import Envelope
from servicekit.inbox import handling
from servicekit.inbox.calling import HandlerFailed
from servicekit.inbox.handling import BatchInbox, handles
from servicekit.inbox.models import ClosedLetter, ConsumedEvent
from servicekit.inbox.positions import KEEP

pytestmark = pytest.mark.usefixtures("database")
on_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
on_postgresql = pytest.mark.parametrize("database", ["postgresql"], indirect=True)
# Any table with a unique column will do for the effects.
Customer = ClosedLetter


def joined(name):
    """Return a new event whose subject is this name, and whose correlation id is "a-test"."""
    return Envelope(str(uuid.uuid4()), "shop", "joined", 1, datetime.now(UTC), name, None, None, "a-test", {})


def customers():
    return sorted(Customer.objects.using("default").values_list("pk", flat=True))


def add(event):
    Customer.objects.create(pk=event.subject)


class Shop:
    """Registers handlers and delivers events as the consumer does, singly or as batches."""

    def __init__(self, in_batches):
        self.in_batches = in_batches

    @property
    def inbox(self):
        return BatchInbox(handling._handlers, handling.make_inbox().topics)

    def on(self, handler, topic="people"):
        handles("joined", topic=topic)(handler)

    def position(self, topic="people"):
        return self.inbox.store.begin([(topic, 0)])[topic, 0]

    def deliver(self, event, topic="people"):
        step = Step(topic, 0, self.position(topic), self.position(topic) + 1)
        if self.in_batches:
            self.inbox.apply_all([step], [replace(event, topic=topic)])
        else:
            self.inbox.apply(step, event)


@pytest.fixture(params=[False, True], ids=["singly", "in batches"])
def shop(request, monkeypatch):
    monkeypatch.setattr(handling, "_handlers", {})
    return Shop(request.param)


def sql(statement):
    with connection.cursor() as cursor:
        cursor.execute(statement)


def catches_integrity_error(event):
    with suppress(IntegrityError):
        add(event)


async def catches_it_in_a_coroutine(event):
    with suppress(IntegrityError):
        await Customer.objects.acreate(pk=event.subject)


def rolls_back_and_goes_on(event):
    sql("ROLLBACK")
    Customer.objects.exists()


async def is_cancelled(event):
    raise asyncio.CancelledError


@pytest.mark.full
@pytest.mark.parametrize(
    ("faulty_handler", "message"),
    [
        (catches_integrity_error, "catches_integrity_error returned, but left its transaction marked for rollback"),
        (catches_it_in_a_coroutine, "marked for rollback"),
        (lambda event: transaction.set_rollback(True), "marked for rollback"),
        (lambda event: close_old_connections(), "closed the database connection"),
        (lambda event: (close_old_connections(), add(event)), "closed the database connection"),
        (rolls_back_and_goes_on, "rolled back"),
        (lambda event: sys.exit(0), "SystemExit"),
        (is_cancelled, "CancelledError"),
        (lambda event: (value for value in ()), "is a generator"),
    ],
)
def test_handler_that_returns_without_committing_its_work_raises_handler_failed(shop, faulty_handler, message):
    shop.on(add)
    shop.on(faulty_handler)
    with pytest.raises(HandlerFailed, match=message):
        shop.deliver(joined("ada"))
    assert (customers(), shop.position(), ConsumedEvent.objects.count()) == ([], 0, 0)


@on_postgresql
def test_caught_raw_sql_error_raises_handler_failed(shop):
    def handler(event):
        add(event)
        with suppress(DatabaseError):
            sql("SELECT 1 / 0")

    shop.on(handler)
    with pytest.raises(HandlerFailed, match="aborted its transaction"):
        shop.deliver(joined("ada"))
    assert (customers(), shop.position()) == ([], 0)


def test_an_error_may_be_caught_around_a_savepoint(shop):
    def handler(event):
        with suppress(IntegrityError), transaction.atomic():
            add(event)

    shop.on(handler)
    for name in ("ada", "ada", "bob"):
        shop.deliver(joined(name))
    assert (customers(), shop.position()) == (["ada", "bob"], 3)


@on_sqlite
def test_a_failed_on_commit_callback_is_logged_and_the_event_is_done(shop, caplog):
    shop.on(add)
    shop.on(lambda event: transaction.on_commit(lambda: 1 / 0))
    shop.deliver(joined("ada"))
    assert (customers(), shop.position()) == (["ada"], 1)
    assert "an on_commit callback failed" in caplog.text


@pytest.mark.parametrize("shop", [True], indirect=True)
@pytest.mark.parametrize("is_robust", [False, True])
def test_a_failed_on_commit_callback_costs_no_other_event_of_its_batch(shop, caplog, is_robust):
    called = []

    def register(event):
        def send_receipt():
            assert not connection.in_atomic_block
            called.append(f"receipt {event.subject}")
            if event.subject == "bob":
                raise ValueError("this address is refused")

        transaction.on_commit(send_receipt, robust=is_robust)
        transaction.on_commit(lambda: called.append(f"later {event.subject}"))
        with suppress(LookupError), transaction.atomic():
            transaction.on_commit(lambda: called.append("rolled back"))
            raise LookupError

    shop.on(register)
    shop.on(lambda event: transaction.on_commit(lambda: called.append("other")))
    events = [replace(joined(name), topic="people") for name in ("ada", "bob", "eve")]
    shop.inbox.apply_all([Step("people", 0, shop.position(), 3)], events)
    later_of_bob = ["later bob"] if is_robust else []  # As in any transaction of Django.
    assert called == [
        "receipt ada",
        "later ada",
        "other",
        "receipt bob",
        *later_of_bob,
        "other",
        "receipt eve",
        "later eve",
        "other",
    ]
    assert [event.id in caplog.text for event in events] == [False, not is_robust, False]
    assert shop.position() == 3


@on_sqlite
def test_a_failed_callback_of_a_signal_receiver_costs_no_event(shop):
    def receiver(**_):
        transaction.on_commit(lambda: 1 / 0)

    called = []
    shop.on(lambda event: transaction.on_commit(lambda: called.append(event.subject)))
    handling.before_handlers.connect(receiver)
    try:
        shop.deliver(joined("ada"))
    finally:
        handling.before_handlers.disconnect(receiver)
    assert called == ["ada"]


@on_sqlite
def test_no_on_commit_callback_runs_after_a_rollback(shop):
    def handler(event):
        transaction.on_commit(lambda: called.append(event.subject))
        if event.subject == "bob":
            raise ValueError("no such customer")

    called = []
    shop.on(handler)
    events = [replace(joined(name), topic="people") for name in ("ada", "bob")]
    with pytest.raises(ValueError, match="no such customer"):
        shop.inbox.apply_all([Step("people", 0, shop.position(), 2)], events)
    shop.deliver(joined("eve"))
    assert called == ["eve"]


@on_sqlite
def test_a_test_captures_only_the_callbacks_of_its_handlers(shop):
    shop.on(lambda event: transaction.on_commit(print))
    with transaction.atomic(), DjangoCase.captureOnCommitCallbacks() as callbacks:
        shop.deliver(joined("ada"))
    assert callbacks == [print]


async def add_async(event, suffix=""):
    await asyncio.sleep(0)
    assert current_id() == "a-test"
    await Customer.objects.acreate(pk=event.subject + suffix)


class AsyncCallable:
    async def __call__(self, event):
        await add_async(event)


async def forgets_to_await(event):
    return add_async(event)


@pytest.mark.full
@pytest.mark.parametrize(
    "handler",
    [
        add_async,
        AsyncCallable(),
        functools.partial(add_async, suffix=""),
        transaction.atomic(add_async),
        sync_to_async(add),
        forgets_to_await,
    ],
)
def test_an_async_handler_runs_in_the_transaction_of_its_event(shop, handler):
    async def refuse_bob(event):
        if event.subject == "bob":
            raise LookupError(f"{await Customer.objects.acount()} customers")

    shop.on(handler)
    shop.on(refuse_bob)
    shop.deliver(joined("ada"))
    with pytest.raises(LookupError, match="2 customers"):
        shop.deliver(joined("bob"))
    assert (customers(), shop.position()) == (["ada"], 1)


@on_sqlite
def test_invalid_handler_is_rejected_at_registration(shop):
    def generator(event):
        yield

    async def async_generator(event):
        yield

    class Generating:
        def __call__(self, event):
            yield

    for handler in (generator, async_generator, functools.partial(generator), Generating()):
        with pytest.raises(TypeError, match="is a generator"):
            shop.on(handler)
    with pytest.raises(TypeError, match="must be callable"):
        shop.on(None)
    with pytest.raises(TypeError, match="write @handles"):
        handles(add)
    with pytest.raises(TypeError, match="once for each type and topic"):
        handles("joined", topic=["a", "b"])
    assert shop.inbox.topics == []


def test_a_handler_gets_only_its_topic_and_each_event_once(shop):
    calls = []

    def everywhere(event):
        calls.append("everywhere")

    shop.on(lambda event: calls.append("real"), "people")
    shop.on(lambda event: calls.append("test"), "^test-.*")
    shop.on(everywhere, "people")
    shop.on(everywhere, "^test-.*")
    handles("left", topic="others")(add)
    event = joined("ada")
    shop.deliver(event, "others")
    assert (calls, shop.position("others")) == ([], 1)
    shop.deliver(event, "test-people")
    assert calls == ["test", "everywhere"]
    for topic in ("people", "test-people", "people"):
        shop.deliver(event, topic)
    assert calls == ["test", "everywhere", "real"]


@on_sqlite
@pytest.mark.parametrize(
    ("named", "topic"), [("people", "made-up"), ("^people|staff$", "old-staff"), (r"^people\.[a-z[:digit:]]+", "people.7")]
)
def test_an_event_is_not_dropped_because_its_topic_matches_no_name(shop, named, topic):
    """librdkafka may deliver a topic that matches no registered name or pattern in Python. Its events are still handled."""
    shop.on(add, named)
    shop.deliver(joined("ada"), topic)
    assert customers() == ["ada"]


@on_sqlite
def test_a_handler_that_is_registered_twice_is_called_once(shop):
    calls = []
    for named in ("people", "people", "^peo.*"):
        shop.on(calls.append, named)
    shop.deliver(joined("ada"))
    assert [event.subject for event in calls] == ["ada"]


@on_sqlite
def test_an_event_that_was_recorded_without_its_topic_is_not_handled_again(shop):
    """An earlier release called the handlers of all topics, and recorded the event's id without a topic."""
    shop.on(add, "people")
    shop.on(lambda event: add(joined("test")), "test-people")
    event = joined("ada")
    ConsumedEvent.objects.create(event_id=event.id, source=event.source)
    shop.deliver(event, "people")
    shop.deliver(event, "test-people")
    assert customers() == []


@pytest.fixture
def second_database(database):
    """Adds the alias `second`, with the settings of `default` and these changes."""

    def add_alias(**changes):
        connections.settings["second"] = connections.settings["default"] | changes
        return connections["second"]

    yield add_alias
    connections["second"].close()
    del connections["second"], connections.settings["second"]


@pytest.mark.full
@on_postgresql
@pytest.mark.parametrize("catches", [False, True])
def test_second_database_reconnects_after_its_connection_was_terminated(shop, second_database, catches):
    second, counts = second_database(), []

    def handler(event):
        with suppress(*([DatabaseError] if catches else [])):
            counts.append(Customer.objects.using("second").count())

    shop.on(handler)
    shop.deliver(joined("ada"))
    sql(f"SELECT pg_terminate_backend({second.connection.info.backend_pid}, 30000)")
    with suppress(DependencyDown):
        shop.deliver(joined("bob"))
    assert counts == [0]
    shop.deliver(joined("eve"))
    assert counts == [0, 0]


@on_sqlite
def test_a_database_without_autocommit_is_refused(shop, monkeypatch):
    shop.on(add)
    monkeypatch.setitem(connection.settings_dict, "AUTOCOMMIT", False)
    with pytest.raises(ImproperlyConfigured, match="needs AUTOCOMMIT"):
        handling.make_consumer()


class Router:
    """A database router that sends all reads to one alias, and all writes to one alias."""

    def __init__(self, read, write):
        self.db_for_read, self.db_for_write = lambda model, **hints: read, lambda model, **hints: write


@on_sqlite
def test_the_inbox_never_reads_from_a_replica(shop, second_database, settings):
    """This replica has not even the tables, so any query fails."""
    second_database(NAME=":memory:")
    settings.DATABASE_ROUTERS = [Router(read="second", write="default")]
    shop.on(add)
    event, store = joined("ada"), shop.inbox.store
    shop.deliver(event)
    shop.deliver(event)
    shop.inbox.apply_all([], [event, joined("bob")])
    assert (customers(), store.positions([("people", 0)])) == (["ada", "bob"], {("people", 0): 2})
    # Pruning old event ids must not use the replica either. Make it due; `mark_ends` then runs it.
    ConsumedEvent.objects.update(consumed_at=timezone.now() - KEEP - timedelta(days=1))
    store._pruning._pruned_at -= pruning.PRUNE_SECONDS
    store.mark_ends([])
    assert not ConsumedEvent.objects.using("default").exists()


@on_sqlite
def test_the_transaction_is_in_the_database_that_the_router_names(shop, second_database, settings, tmp_path):
    connection.ensure_connection()
    with closing(sqlite3.connect(tmp_path / "second")) as copy:
        connection.connection.backup(copy)
    second_database(NAME=str(tmp_path / "second"))
    settings.DATABASE_ROUTERS = [Router(read="second", write="second")]
    shop.on(add)
    shop.on(lambda event: event.subject == "bob" and 1 / 0)
    shop.deliver(joined("ada"))
    with pytest.raises(ZeroDivisionError):
        shop.deliver(joined("bob"))
    assert (Customer.objects.get().pk, shop.inbox.store.positions([("people", 0)])) == ("ada", {("people", 0): 1})
    assert customers() == []
