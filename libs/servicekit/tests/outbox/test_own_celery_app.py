"""Tests the outbox's `enqueue` in an ordinary Django project with its own Celery app, on Celery's in-memory broker.

`enqueue` stores a Celery task in the outbox table in the caller's transaction, and the relay later hands the row to Celery. The
same table holds Kafka events; the rows of tasks have the topic QUEUE. From test_refusals.py: `write("a1")` adds an event with the
key "a" and the value "a1", `unsent()` lists the values of the unsent rows, and `outbox()` returns the output of
`manage.py outbox`.
"""

import json
import pickle
import sys
import threading
import uuid
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any
from weakref import WeakSet

import pytest
from celery import Celery, _state, signals, signature
from django.core.exceptions import ImproperlyConfigured
from django.db import transaction
from fake_broker import FakeBroker
from kombu.utils import json as kombu_json
from servicekit.outbox import celery_apps, task_messages
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending import relay as module
from servicekit.outbox.sending import relay_rows, task_sender
from servicekit.outbox.sending.relay import Relay
from servicekit.outbox.tasks import QUEUE, enqueue
from servicekit.telemetry import tracing
from waiting import wait_until

from .test_refusals import outbox, unsent, write

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
APP = """
from celery import Celery

app = Celery("own_shop", broker="memory://", fixups=[])
app.conf.update(task_routes={"own_shop.tasks.mail": {"queue": "mails"}, "weigh": {"queue": "scales"}}, accept_content=["json"])
"""
TASKS = """
from celery import shared_task
from own_shop.celery import app

@shared_task
def mail(order, *, total=None, using=None): ...

@app.task(name="weigh", serializer="pickle", shared=False)
def weigh(items): ...
"""


@pytest.fixture(autouse=True)
def no_app(settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Start each test without any Celery app. The setting JOBS would select servicekit's own app."""
    del settings.JOBS
    monkeypatch.setattr(_state, "default_app", None)
    monkeypatch.setattr(_state._tls, "current_app", None)
    # Where Celery remembers apps and shared tasks for the whole process.
    monkeypatch.setattr(_state, "_apps", WeakSet())
    monkeypatch.setattr(_state, "_on_app_finalizers", set(_state._on_app_finalizers))
    yield
    celery_apps._in_packages.cache_clear()


@pytest.fixture
def shop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    """The module of the project's tasks."""
    (tmp_path / "own_shop").mkdir()
    for name, text in {"__init__": "", "celery": APP, "tasks": TASKS}.items():
        (tmp_path / f"own_shop/{name}.py").write_text(text)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "own_shop.settings")
    from own_shop import tasks

    yield tasks
    for queue in ("celery", "mails", "scales", "urgent"):
        received(tasks, queue)
    tasks.app.close()
    for name in ("own_shop", "own_shop.celery", "own_shop.tasks"):
        del sys.modules[name]


def received(shop: Any, queue: str) -> list[Any]:
    """Remove and return the messages in one of Celery's queues."""
    with shop.app.connection_for_read() as connection, connection.SimpleQueue(queue, no_ack=True) as messages:
        messages.consumer.accept = None
        return [messages.get_nowait() for _ in range(messages.qsize())]


def send_all() -> Relay:
    """Run the relay once, and wait up to 60 s for its tasks to be sent."""
    relay = Relay(FakeBroker().make_producer)
    relay.drain_once(60)
    relay._tasks._sender.close()
    return relay


def test_tasks_keep_their_arguments_routes_serializers_and_options(shop: Any) -> None:
    order, before = uuid.uuid4(), datetime.now(UTC)
    with transaction.atomic():
        ids = [enqueue(shop.mail, order, total=Decimal("9.90")), enqueue("own_shop.tasks.mail", 2)]
        enqueue(shop.weigh, {1, 2})
        enqueue(shop.mail.s(3, using="post").set(queue="urgent", countdown=60), total=4)
        enqueue("of.another.project", "한" * 5000)  # A large argument that is not ASCII.
    after = datetime.now(UTC)
    assert received(shop, "mails") == []
    send_all()
    mails = received(shop, "mails")
    assert [message.headers["id"] for message in mails] == [str(task_id) for task_id in ids]
    assert [message.decode()[:2] for message in mails] == [[[order], {"total": Decimal("9.90")}], [[2], {}]]
    assert [pickle.loads(message.body)[0] for message in received(shop, "scales")] == [({1, 2},)]
    (urgent,) = received(shop, "urgent")
    assert urgent.decode()[:2] == [[3], {"using": "post", "total": 4}]
    assert before <= datetime.fromisoformat(urgent.headers["eta"]) - timedelta(seconds=60) <= after
    assert [message.headers["task"] for message in received(shop, "celery")] == ["of.another.project"]


def test_a_task_of_a_second_app_is_sent_by_that_app(shop: Any) -> None:
    shop.second = Celery("second", broker="memory://", fixups=[], set_as_current=False, task_default_queue="urgent")
    with shop.second, transaction.atomic():
        enqueue(shop.second.task(name="by object", shared=False)(shop.weigh.run), [])
        enqueue(shop.second.signature("by name"))
    send_all()
    assert [message.headers["task"] for message in received(shop, "urgent")] == ["by object", "by name"]


def test_row_of_an_earlier_release_is_sent_by_the_projects_app(shop: Any) -> None:
    OutboxEvent.objects.create(topic=QUEUE, key="1", value=json.dumps({"task": "own_shop.tasks.mail", "arguments": [7]}).encode())
    send_all()
    assert [(message.headers["id"], message.decode()[0]) for message in received(shop, "mails")] == [("1", [7])]


def test_invalid_task_or_option_is_rejected_by_enqueue(shop: Any) -> None:
    shop.app.conf.update(task_create_missing_queues=False, task_routes={})
    mail = shop.mail.s()
    with transaction.atomic():
        for arguments, error, text in (
            ((print,), TypeError, "a Celery task, its signature or its name"),
            ((mail,), TypeError, "order"),
            ((mail | mail, 1), TypeError, "found a chain"),
            ((mail, object()), ValueError, "not JSON serializable"),
            ((mail, "x" * 500_000), ValueError, "pass the id of a row"),
            ((mail.clone().set(queue="typo"), 1), ValueError, "typo"),
            ((mail.clone().set(serializer="pickle"), 1), ValueError, "pickle"),
            ((mail.clone().set(task_id="7"), 1), ValueError, "must be a UUID"),
            ((mail.clone().set(retry=True), 1), ValueError, "the option retry"),
        ):
            with pytest.raises(error, match=text):
                enqueue(*arguments)
    assert not OutboxEvent.objects.exists()
    shop.app.amqp.queues.create_missing = True


def test_without_an_app_enqueue_raises_and_an_existing_task_row_blocks_no_event() -> None:
    with transaction.atomic(), pytest.raises(ImproperlyConfigured, match="no Celery app was found"):
        enqueue("shop.tasks.mail", 7)
    OutboxEvent.objects.create(topic=QUEUE, key="1", value=b'{"task": "shop.tasks.mail", "arguments": [7]}')
    write("a1")
    send_all()
    assert "a1" not in unsent() and "no Celery app was found" in outbox()


def test_a_pickle_is_not_loaded_for_a_task_that_takes_json(shop: Any) -> None:
    serialized = ["application/x-python-serialize", "binary", pickle.dumps(([7], {}))]
    value = kombu_json.dumps({"task": "own_shop.tasks.mail", "app": "own_shop.celery:app", "serialized": serialized})
    OutboxEvent.objects.create(topic=QUEUE, key="1", value=value.encode())
    send_all()
    assert "ContentDisallowed" in outbox() and received(shop, "mails") == []


@pytest.mark.ci
def test_a_broker_that_hangs_delays_no_event_and_is_reported(shop: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(task_sender, "STALLED_SECONDS", 0.0)
    monkeypatch.setattr(relay_rows, "BATCH_ROWS", 2)
    answers, broker = threading.Event(), FakeBroker()

    def hang(**_: Any) -> None:
        answers.wait(120)

    with transaction.atomic():
        for order in range(5):
            enqueue(shop.mail, order)
    write("a1")
    relay = Relay(broker.make_producer)
    signals.before_task_publish.connect(hang)
    try:
        wait_until(lambda: relay._run_once(threading.Event()) == 0 and relay.problem(), "the report")
        assert broker.values("a") == ["a1"] and "no broker has taken the task" in outbox()
    finally:
        answers.set()
        signals.before_task_publish.disconnect(hang)
    wait_until(lambda: relay._run_once(threading.Event()) == 0 and not unsent(), "the tasks")
    assert [message.decode()[0] for message in received(shop, "mails")] == [[order] for order in range(5)]
    assert relay.problem() is None


def test_tasks_need_no_kafka(shop: Any, settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(relay_rows, "BATCH_ROWS", 1)
    monkeypatch.setattr(module, "BACK_OFF_SECONDS", (0.0,))
    del settings.KAFKA_BOOTSTRAP_SERVERS
    write("a1")
    with transaction.atomic():
        enqueue(shop.mail, 7)
    relay = module.make_relay()
    wait_until(lambda: relay._run_once(threading.Event()) == 0 and unsent() == ["a1"], "the task")
    assert len(received(shop, "mails")) == 1 and "KAFKA_BOOTSTRAP_SERVERS is missing" in str(relay.problem())


def test_a_task_continues_the_trace_and_keeps_its_own_headers(shop: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    parent = f"00-{'1' * 32}-{'2' * 16}-01"
    with monkeypatch.context() as patch, transaction.atomic():
        patch.setattr(tracing, "traceparent", lambda: parent)
        enqueue(shop.mail, 1)
        enqueue(shop.mail.s(2).set(headers={"tenant": "north"}))
    send_all()
    headers = [message.headers for message in received(shop, "mails")]
    assert [(found["traceparent"], found.get("tenant")) for found in headers] == [(parent, None), (parent, "north")]


def test_a_task_keeps_its_chosen_id_and_expires_from_the_time_of_enqueue(shop: Any) -> None:
    task_id = uuid.uuid4()
    before = datetime.now(UTC)
    with transaction.atomic():
        assert enqueue(shop.mail.s(1).set(task_id=str(task_id), expires=3600)) == task_id
    after = datetime.now(UTC)
    send_all()
    (message,) = received(shop, "mails")
    assert message.headers["id"] == str(task_id)
    assert before <= datetime.fromisoformat(message.headers["expires"]) - timedelta(hours=1) <= after


def test_a_signature_without_an_app_is_sent_by_the_projects_app(shop: Any) -> None:
    with transaction.atomic():
        enqueue(signature("own_shop.tasks.mail", [7]))
    send_all()
    assert [message.decode()[0] for message in received(shop, "mails")] == [[7]]


def test_an_app_that_the_relay_cannot_import_is_rejected_by_enqueue() -> None:
    local_app = Celery("local", broker="memory://", fixups=[], set_as_current=False)
    with transaction.atomic(), pytest.raises(ImproperlyConfigured, match="keep it in a variable of a module"):
        enqueue(local_app.signature("mail"))


def test_a_service_sends_the_tasks_of_its_own_app_there_and_others_to_its_queue(shop: Any) -> None:
    assert not task_messages.make(shop.weigh, [[]], {}, is_service=True).is_for_service
    assert task_messages.make(signature("compare"), [], {}, is_service=True).is_for_service
