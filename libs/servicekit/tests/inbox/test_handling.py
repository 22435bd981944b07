"""Tests the inbox, which commits a handler's writes, the event's id and the consumer's position in one transaction.

The inbox is a Kafka consumer that gives each event its effect exactly once. `apply` raises `PositionMoved` if `expected` is not
the stored position, and `DependencyDown` in an outage, which makes the consumer pause without counting a failure of the event.
"""

import itertools
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime

import pytest
from asgiref.sync import sync_to_async
from at_once import at_once
from django.db import OperationalError, connection
from django.db.transaction import TransactionManagementError
from servicekit.consuming.positions import DependencyDown, PositionMoved, Step
from servicekit.envelope import Envelope, decode
from servicekit.inbox import handling
from servicekit.inbox.handling import BatchInbox, Inbox, handles, make_consumer
from servicekit.inbox.models import ConsumedEvent
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import NewEvent, publish
from servicekit.outbox.tasks import enqueue

pytestmark = pytest.mark.usefixtures("database")
PLACE = ("orders", 0)  # The topic and the partition.
_numbers = itertools.count(1)


def placed() -> Envelope:
    """Return a new event of a type that has no schema."""
    return Envelope(
        id=f"event-{next(_numbers)}",
        source="shop",
        type="order.placed",
        dataversion=1,
        time=datetime(2026, 3, 1, tzinfo=UTC),
        subject="7",
        aggregate=None,
        aggregateversion=None,
        correlationid="a-test",
        data={"item": "tea"},
    )


def pack(event: Envelope) -> None:
    """A handler whose effect is one row in the outbox."""
    publish(NewEvent("parcel.packed", event.subject, event.data, topic="parcels"))


def inbox_of(*handlers: Callable[[Envelope], None]) -> Inbox:
    """Return an inbox with these handlers for `order.placed`, at position 0."""
    inbox = Inbox({"order.placed": handlers})
    assert inbox.store.begin([PLACE]) == {PLACE: 0}
    return inbox


def effects() -> int:
    """Return how many runs of `pack` were committed."""
    return OutboxEvent.objects.count()


def test_handler_writes_position_and_event_id_are_committed_together() -> None:
    inbox, event = inbox_of(pack), placed()
    inbox.apply(Step(*PLACE, 0, 1), event)
    assert [decode(bytes(row.value), {"parcel.packed"}).data for row in OutboxEvent.objects.all()] == [{"item": "tea"}]
    assert inbox.store.positions([PLACE]) == {PLACE: 1}
    assert ConsumedEvent.objects.get().event_id == event.id


def test_failing_handler_rolls_back_itself_and_earlier_handlers() -> None:
    def fail(event: Envelope) -> None:
        raise ZeroDivisionError

    inbox, event = inbox_of(pack, fail), placed()
    with pytest.raises(ZeroDivisionError):
        inbox.apply(Step(*PLACE, 0, 1), event)
    assert (effects(), ConsumedEvent.objects.count(), inbox.store.positions([PLACE])) == (0, 0, {PLACE: 0})


def test_an_event_that_was_sent_twice_has_one_effect() -> None:
    inbox, event = inbox_of(pack), placed()
    inbox.apply(Step(*PLACE, 0, 1), event)
    inbox.apply(Step(*PLACE, 1, 2), event)
    assert effects() == 1
    assert inbox.store.positions([PLACE]) == {PLACE: 2}


def test_a_record_that_is_read_again_has_no_effect() -> None:
    """The position alone protects against it, which matters because event ids are not kept forever."""
    inbox = inbox_of(pack)
    inbox.apply(Step(*PLACE, 0, 1), placed())
    with pytest.raises(PositionMoved):
        inbox.apply(Step(*PLACE, 0, 1), placed())
    assert effects() == 1


def test_only_one_of_several_workers_applies_the_same_record() -> None:
    """This happens when a worker stalls for so long that its partitions are given to another worker."""
    inbox, event = inbox_of(pack), placed()
    moved: list[str] = []

    def take() -> None:
        try:
            inbox.apply(Step(*PLACE, 0, 1), event)
        except PositionMoved as error:
            moved.append(str(error))

    at_once([take] * 4)
    assert (effects(), len(moved)) == (1, 3)


def test_database_outage_raises_dependency_down_and_the_event_is_retried() -> None:
    answers = iter([False, True])

    def shaky(event: Envelope) -> None:
        if not next(answers):
            raise OperationalError("the server is gone")
        pack(event)

    inbox, event = inbox_of(shaky), placed()
    with pytest.raises(DependencyDown, match="the server is gone"):
        inbox.apply(Step(*PLACE, 0, 1), event)
    inbox.apply(Step(*PLACE, 0, 1), event)
    assert effects() == 1


def test_wrong_column_name_is_not_treated_as_an_outage() -> None:
    def misspell(event: Envelope) -> None:
        raise OperationalError("no such column: ordr")

    with pytest.raises(OperationalError, match="ordr"):
        inbox_of(misspell).apply(Step(*PLACE, 0, 1), placed())


def running(*statements: str) -> Callable[[Envelope], None]:
    """Return a handler that executes these SQL statements."""

    def handler(event: Envelope) -> None:
        with connection.cursor() as cursor:
            for statement in statements:
                cursor.execute(statement)
                if cursor.description is not None:
                    cursor.fetchall()

    return handler


@pytest.mark.parametrize(
    ("database", "statements"),
    [
        ("sqlite", ["SELECT json('{')"]),
        ("sqlite", ["SELECT abs(-9223372036854775808)"]),
        ("sqlite", ["SELECT CAST(x'ff' AS TEXT)"]),
        ("sqlite", ["SELECT 'a' LIKE 'b' ESCAPE 'long'"]),
        ("postgresql", ["SET LOCAL statement_timeout = 20", "SELECT pg_sleep(30)"]),
        ("postgresql", ["SELECT repeat('x', 2000000000)"]),
        ("postgresql", ["CREATE TEMP SEQUENCE few MAXVALUE 2", "SELECT currval('few')"]),
    ],
    indirect=["database"],
)
def test_operational_error_caused_by_the_event_is_not_treated_as_an_outage(statements: list[str]) -> None:
    with pytest.raises(OperationalError):
        inbox_of(running(*statements)).apply(Step(*PLACE, 0, 1), placed())


@pytest.mark.parametrize(
    ("database", "statements"),
    [
        ("sqlite", ["PRAGMA max_page_count = 1", "CREATE TABLE large AS SELECT zeroblob(50000000)"]),
        ("sqlite", ["PRAGMA query_only = ON", "DELETE FROM outbox_event"]),
        ("postgresql", ["SELECT pg_terminate_backend(pg_backend_pid())"]),
        ("postgresql", ["SET TRANSACTION READ ONLY", "DELETE FROM outbox_event"]),
        ("postgresql", ["DO $$ BEGIN RAISE deadlock_detected; END $$"]),
        ("postgresql", ["DO $$ BEGIN RAISE lock_not_available; END $$"]),
    ],
    indirect=["database"],
)
def test_outage_is_recognized_by_its_error_code(statements: list[str]) -> None:
    inbox, event = inbox_of(running(*statements)), placed()
    with pytest.raises(DependencyDown):
        inbox.apply(Step(*PLACE, 0, 1), event)
    inbox_of(pack).apply(Step(*PLACE, 0, 1), event)
    assert effects() == 1


def test_an_id_is_unique_only_within_its_source() -> None:
    """Other producers may count ids from 1, or use ids of any length.

    An id that an earlier release recorded has no source, and so matches any.
    """
    ConsumedEvent.objects.create(event_id="old")
    names = [("shop", "1"), ("stock", "1"), ("shop", "x" * 5000), ("shop", "old")]
    inbox = inbox_of(pack)
    for offset, (source, event_id) in enumerate(names * 2):
        inbox.apply(Step(*PLACE, offset, offset + 1), replace(placed(), source=source, id=event_id))
    assert effects() == 3


def test_handlers_are_registered_by_type_and_topic(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(handling, "_handlers", {})
    assert handling.make_consumers() == []
    with pytest.raises(ValueError, match=r"the topic of order\.placed is missing"):
        handles("order.placed")(pack)
    assert handling.make_consumers() == []
    assert handles("order.placed", topic="orders")(pack) is pack
    (consumer,) = handling.make_consumers()
    assert consumer.name == "consumer of sample_service-inbox"


def test_consumer_needs_all_topics_only_with_the_setting(monkeypatch: pytest.MonkeyPatch, settings) -> None:
    monkeypatch.setattr(handling, "GroupConsumer", lambda *_, needs_all_topics, **__: needs_all_topics)
    assert make_consumer() is True
    del settings.INBOX_NEEDS_ALL_TOPICS
    assert make_consumer() is False


def test_batch_handles_each_event_once_despite_duplicates() -> None:
    taken: list[Envelope] = []
    inbox, (first, second, third, fourth) = BatchInbox({"order.placed": [taken.append]}), [placed() for _ in range(4)]
    of_another_source = replace(first, source="another")
    for batch in ([first, second], [second, third], [fourth, fourth], [of_another_source], [of_another_source, first]):
        inbox.apply_all([], batch)
    assert taken == [first, second, third, fourth, of_another_source]


@pytest.mark.parametrize("function", [publish, enqueue])
def test_an_async_handler_is_told_to_use_sync_to_async(function: Callable[..., object]) -> None:
    async def direct(event: Envelope) -> None:
        function(NewEvent("parcel.packed", event.subject, {}, topic="parcels") if function is publish else "shop.tasks.pack")

    with pytest.raises(TransactionManagementError, match=rf"await sync_to_async\({function.__name__}\)"):
        inbox_of(direct).apply(Step(*PLACE, 0, 1), placed())


def test_an_async_handler_publishes_in_the_transaction_of_its_event() -> None:
    async def pack_async(event: Envelope) -> None:
        await sync_to_async(publish)(NewEvent("parcel.packed", event.subject, {}, topic="parcels"))

    with pytest.raises(ZeroDivisionError):
        inbox_of(pack_async, lambda event: 1 / 0).apply(Step(*PLACE, 0, 1), placed())
    assert effects() == 0
    inbox_of(pack_async).apply(Step(*PLACE, 0, 1), placed())
    assert effects() == 1
