"""Tests `servicekit.testing`, and the warning about a call that has only a test's own transaction.

Most tests run on the sample service. The last one runs a new project's tests, under Django's runner and under pytest-django.
"""

import inspect
import sys
from collections.abc import Iterator
from dataclasses import replace
from decimal import Decimal
from pathlib import Path

import pytest
from django.db import transaction
from django.test import TestCase as DjangoCase
from servicekit.envelope import BadEvent, Envelope
from servicekit.inbox import TOMBSTONE, Record, RetryLater, decoders, decodes, handles, handling, plain_json
from servicekit.inbox.models import ConsumedPosition
from servicekit.outbox import NewEvent, enqueue, now, publish, unit_of_work
from servicekit.outbox.publishing import publish_all
from servicekit.testing import MissingTransactionWarning, deliver, published
from wheels import must

PLACED = NewEvent("order.placed", 7, {"price": Decimal("1.50")}, topic="orders")
TASK = "sample_service.tasks.note"
on_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)


@pytest.fixture
def received(database, monkeypatch: pytest.MonkeyPatch) -> list[Envelope]:
    """The events that a handler of `order.placed` has got. No other handler is registered."""
    monkeypatch.setattr(handling, "_handlers", {})
    events: list[Envelope] = []
    handles("order.placed", topic="orders")(events.append)
    return events


@pytest.fixture
def in_test_case(database) -> Iterator[None]:
    """Open the transaction that Django's TestCase opens."""
    opened = DjangoCase._enter_atomics()
    yield
    DjangoCase._rollback_atomics(opened)


def test_published_lists_events_in_order_and_no_tasks(database) -> None:
    long_subject = "x" * 200
    with transaction.atomic():
        publish(PLACED)
        enqueue(TASK, "a")
        publish(NewEvent("parcel.packed", long_subject, {}, topic="parcels"))
        publish(replace(PLACED, topic="archive"))
    assert [(event.topic, event.type, event.subject, event.data, event.offset) for event in published()] == [
        ("orders", "order.placed", "7", {"price": "1.50"}, None),
        ("parcels", "parcel.packed", long_subject, {}, None),
        ("archive", "order.placed", "7", {"price": "1.50"}, None),
    ]
    assert [event.topic for event in published("order.placed")] == ["orders", "archive"]
    assert [event.type for event in published(topic="parcels")] == ["parcel.packed"]
    assert published("order.placed", topic="parcels") == []


@on_sqlite
@pytest.mark.parametrize(
    ("options", "data"),
    [
        ({"headers": {"tenant": "acme"}}, {"price": "1.50"}),
        ({"bare": True}, {"price": "1.50"}),
        ({"bare": True, "data": b"\0avro"}, b"\0avro"),
        ({"tombstone": True, "data": None}, None),
    ],
)
def test_published_lists_every_kind_of_record(database, options: dict, data: object) -> None:
    with transaction.atomic():
        publish(replace(PLACED, **options))
    assert [(event.type, event.subject, event.source, event.data) for event in published()] == [
        ("order.placed", "7", "sample_service", data)
    ]


@on_sqlite
def test_a_bare_payload_is_delivered_only_if_the_worker_could_read_it(received: list[Envelope]) -> None:
    deliver(replace(PLACED, bare=True))
    with transaction.atomic():
        publish(replace(PLACED, bare=True, data=b"\0avro"))
    deliver(*published())
    with pytest.raises(BadEvent, match="not JSON"):
        deliver(replace(PLACED, bare=True, data=b"\0avro", headers={"content-type": "application/json"}))
    assert [event.data for event in received] == [{"price": "1.50"}, b"\0avro"]


def test_deliver_passes_an_event_through_json_and_publishes_nothing(received: list[Envelope]) -> None:
    delivered = deliver(PLACED)
    deliver(replace(delivered, id="another", data={"price": Decimal(2)}))
    assert [(event.topic, event.subject, event.data) for event in received] == [
        ("orders", "7", {"price": "1.50"}),
        ("orders", "7", {"price": "2"}),
    ]
    assert received[0] == delivered
    assert (published(), ConsumedPosition.objects.count()) == ([], 0)


def test_an_envelope_is_handled_once_and_a_new_event_each_time(received: list[Envelope]) -> None:
    with transaction.atomic():
        publish(PLACED)
    (event,) = published()
    deliver(event)
    deliver(event)
    assert received == [event]
    deliver(PLACED)
    deliver(PLACED)
    assert len(received) == 3


@pytest.mark.parametrize("error", [KeyError("item"), RetryLater("busy")])
def test_an_exception_of_a_handler_rolls_back_and_reaches_the_test(received, in_test_case, error: Exception) -> None:
    errors = [error]

    @handles("order.placed", topic="orders")
    def pack(event: Envelope) -> None:
        publish(NewEvent("parcel.packed", event.subject, {}, topic="parcels"))
        if errors:
            raise errors.pop()

    with pytest.raises(type(error)):
        deliver(PLACED)
    assert published() == []
    deliver(received[0])
    assert [event.type for event in published()] == ["parcel.packed"]


@on_sqlite
@pytest.mark.parametrize(
    ("event_type", "topic"), [("order.paid", "orders"), ("order.placed", "order"), ("order.placed", "parcels")]
)
def test_an_event_that_no_handler_takes_fails(received: list[Envelope], event_type: str, topic: str) -> None:
    handles("parcel.packed", topic="parcels")(received.append)
    with pytest.raises(AssertionError, match=f"no handler takes '{event_type}' on the topic '{topic}'"):
        deliver(NewEvent(event_type, 7, {}, topic=topic))
    assert received == []


@on_sqlite
def test_a_record_goes_through_its_topics_decoder(received: list[Envelope], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(decoders, "_decoders", {})
    record = Record("orders", '{"type": "order.placed", "item": "차"}', key="7")
    with pytest.raises(BadEvent, match="give it a decoder"):
        deliver(record)
    decodes("orders")(plain_json)
    deliver(record)
    deliver(record)  # Without an id, a producer's duplicate is another event.
    assert [(event.subject, event.data["item"]) for event in received] == [("7", "차")] * 2
    with pytest.raises(TypeError, match=r"pass json\.dumps"):
        deliver(Record("orders", {"type": "order.placed"}))


@on_sqlite
@pytest.mark.parametrize("bare", [False, True])
def test_headers_reach_the_test_and_the_handler(received: list[Envelope], bare: bool) -> None:
    with unit_of_work():
        publish(replace(PLACED, headers={"tenant": "차"}, bare=bare))
    (event,) = published()
    deliver(event)
    assert event.headers["tenant"] == received[0].headers["tenant"] == "차"
    assert received[0].data == {"price": "1.50"}


@on_sqlite
def test_a_tombstone_is_delivered_once_to_a_handler_that_asks(received: list[Envelope]) -> None:
    with pytest.raises(AssertionError, match="no handler takes"):
        deliver(Record("orders", None, b"7"))
    handles(TOMBSTONE, topic="orders")(received.append)
    deliver(Record("orders", None, b"7"))
    with unit_of_work():
        publish(NewEvent("order.deleted", 8, None, topic="orders", tombstone=True))
    deliver(deliver(*published()))
    assert [(event.subject, event.is_tombstone) for event in received] == [("7", True), ("8", True)]


@on_sqlite
def test_deliver_refuses_what_publish_refuses(received: list[Envelope]) -> None:
    with pytest.raises(BadEvent, match=r"data\.tags"):
        deliver(replace(PLACED, data={"tags": {"tea"}}))


@on_sqlite
@pytest.mark.parametrize(
    "write",
    [
        lambda: publish(PLACED),
        lambda: publish(PLACED, using="default"),
        lambda: publish_all([(PLACED, now())]),
        lambda: enqueue(TASK, "a"),
    ],
)
def test_only_the_transaction_of_the_test_warns_at_the_callers_line(in_test_case, write) -> None:
    with pytest.warns(MissingTransactionWarning, match="fails in production") as caught:
        write()
    assert [(warning.filename, warning.lineno) for warning in caught] == [(__file__, inspect.getsourcelines(write)[1])]
    # Warnings are errors in this suite.
    for own_transaction in (transaction.atomic(), transaction.atomic(savepoint=False), unit_of_work()):
        with own_transaction:
            write()


SETTINGS = """
SECRET_KEY = "for tests"
ROOT_URLCONF = "shop.urls"
INSTALLED_APPS = ["shop", "servicekit", "servicekit.outbox", "servicekit.inbox"]
DATABASES = {alias: {"ENGINE": "django.db.backends.sqlite3", "NAME": alias} for alias in ("default", "billing")}
DATABASES["default"]["ATOMIC_REQUESTS"] = True
OUTBOX_DATABASES = ["default", "billing"]
"""
URLS = """
from django.db import transaction
from django.http import HttpResponse
from django.urls import path
from servicekit.outbox import NewEvent, publish

def place(request):
    publish(NewEvent("order.placed", 7, {}, topic="orders"))
    return HttpResponse()

urlpatterns = [path("atomic", place), path("careless", transaction.non_atomic_requests(lambda request: place(request)))]
"""
CONSUMERS = """
from servicekit.inbox import handles
from servicekit.outbox import NewEvent, publish

@handles("order.placed", topic="orders")
def pack(event):
    publish(NewEvent("parcel.packed", event.subject, {}, topic="parcels"))
"""
TESTS = """
import warnings

import pytest
from django import test
from django.db import transaction
from servicekit.outbox import NewEvent, publish
from servicekit.testing import MissingTransactionWarning, deliver, published

def place_and_pack(client):
    with warnings.catch_warnings(action="error", category=MissingTransactionWarning):
        client.post("/atomic")
        deliver(*published())
    assert [event.type for event in published()] == ["order.placed", "parcel.packed"]

def place_carelessly(client):
    with pytest.warns(MissingTransactionWarning) as caught:
        client.post("/careless")
    assert [warning.filename[-7:] for warning in caught if warning.category is MissingTransactionWarning] == ["urls.py"]

class OneDatabase(test.TestCase):
    def test_flow(self):
        place_and_pack(self.client)

    def test_warning(self):
        place_carelessly(self.client)

class Committing(test.TransactionTestCase):
    def test_flow(self):
        place_and_pack(self.client)

class BothDatabases(test.TestCase):
    databases = {"default", "billing"}

    def test_each_outbox_is_listed(self):
        with transaction.atomic("billing"):
            publish(NewEvent("bill.sent", 7, {}, topic="bills"))
        self.client.post("/atomic")
        assert [event.topic for event in published()] == ["orders", "bills"]
        assert [event.topic for event in published(using="billing")] == ["bills"]

    def test_a_transaction_on_another_database_does_not_count(self):
        with transaction.atomic(), pytest.warns(MissingTransactionWarning, match="using='billing'"):
            publish(NewEvent("bill.sent", 7, {}, topic="bills"), using="billing")

class NoDatabase(test.SimpleTestCase):
    def test_the_outbox_does_not_seem_empty(self):
        with pytest.raises(AssertionError, match="not allowed in SimpleTestCase"):
            published()

@pytest.mark.parametrize("fixture", ["db", "transactional_db"])
def test_flow(request, client, fixture):
    request.getfixturevalue(fixture)
    place_and_pack(client)

def test_warning(db, client):
    place_carelessly(client)
"""


@pytest.mark.full
@pytest.mark.parametrize(("runner", "summary"), [(("django", "test"), "Ran 6 tests"), (("pytest", "shop/tests.py"), "9 passed")])
def test_a_project_without_kafka_runs_its_tests(tmp_path: Path, runner: tuple[str, str], summary: str) -> None:
    (tmp_path / "shop").mkdir()
    for name, text in {"__init__": "", "settings": SETTINGS, "urls": URLS, "consumers": CONSUMERS, "tests": TESTS}.items():
        (tmp_path / f"shop/{name}.py").write_text(text)
    assert summary in must(tmp_path, sys.executable, "-m", *runner, DJANGO_SETTINGS_MODULE="shop.settings")


@pytest.mark.ci
def test_the_module_can_be_imported_before_django_is_set_up(tmp_path: Path) -> None:
    must(tmp_path, sys.executable, "-c", "import servicekit.testing")
