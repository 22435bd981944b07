"""Tests Celery tasks in the outbox: a task is sent only after a commit, and tasks and events do not block each other.

`tasks.enqueue` stores a task as a row of the outbox table, beside the Kafka events. The relay sends the rows: `drain_once`
handles one batch and returns its size, and `problem()` says why the relay is not ready. Tasks go to Celery through `jobs.send`,
and events to a `FakeBroker`, whose `log` and `values(key)` show what it has received.
"""

import threading
from typing import Any
from unittest.mock import Mock

import pytest
from django.core.exceptions import ImproperlyConfigured
from django.db import DatabaseError, transaction
from django.db.transaction import TransactionManagementError
from fake_broker import FakeBroker
from kombu.exceptions import OperationalError
from servicekit.outbox import tasks
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import now
from servicekit.outbox.sending.relay import Relay
from servicekit.outbox.sending.relay_tasks import RelayTasks
from servicekit.tasks import jobs

pytestmark = pytest.mark.usefixtures("database")


@pytest.fixture
def sent(monkeypatch: pytest.MonkeyPatch) -> list[tuple[Any, ...]]:
    """Collect the name, the arguments and the id of each task that is handed to Celery."""
    found: list[tuple[Any, ...]] = []
    monkeypatch.setattr(jobs, "send", lambda *message: found.append(message))
    return found


def test_a_backlog_of_80_tasks_waits_for_10_fsyncs_of_the_broker(monkeypatch: pytest.MonkeyPatch) -> None:
    # This broker fsyncs once eight tasks wait, and confirms them together.
    fsync = Mock()
    broker = threading.Barrier(8, action=fsync, timeout=30)
    task_ids: list[str] = []
    monkeypatch.setattr(jobs, "send", lambda _name, _arguments, task_id: (broker.wait(), task_ids.append(task_id)))
    with transaction.atomic():
        enqueued = [str(tasks.enqueue("mail", number)) for number in range(80)]
    relay = Relay(FakeBroker().make_producer)
    assert (relay.drain_once(60), relay.drain_once(60)) == (80, 0)
    assert (fsync.call_count, sorted(task_ids)) == (10, sorted(enqueued))
    assert not OutboxEvent.objects.filter(sent_at=None).exists()


def test_only_a_committed_task_is_sent(sent: list[tuple[Any, ...]]) -> None:
    broker = FakeBroker()
    with pytest.raises(TransactionManagementError, match="in the transaction"):
        tasks.enqueue("outside")
    with transaction.atomic():
        tasks.enqueue("rolled back")
        transaction.set_rollback(True)
    with transaction.atomic():
        task_id = tasks.enqueue("kept", 7, "한")
        with pytest.raises(ValueError, match="pass the id of a row"):
            tasks.enqueue("large", "x" * tasks.MESSAGE_BYTES_MAX)
    relay = Relay(broker.make_producer)
    assert (relay.drain_once(), relay.drain_once()) == (1, 0)
    assert sent == [("kept", [7, "한"], str(task_id))] and broker.log == []


def test_a_task_that_no_broker_takes_waits_and_holds_back_no_event(
    sent: list[tuple[Any, ...]], monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*message: Any) -> None:
        raise OperationalError("no leader")

    broker = FakeBroker()
    relay = Relay(broker.make_producer)
    with transaction.atomic():
        tasks.enqueue("first")
        tasks.enqueue("second")
    OutboxEvent.objects.create(topic="article-topic", key="a", value=b"event")
    with monkeypatch.context() as patch:
        patch.setattr(jobs, "send", fail)
        assert relay.drain_once() == 3
    assert broker.values("a") == ["event"] and "2 refused by (task queue)" in str(relay.problem())
    OutboxEvent.objects.filter(retry_at__isnull=False).update(retry_at=now())  # Make the retries due.
    assert relay.drain_once() == 2
    assert [name for name, *_ in sent] == ["first", "second"] and relay.problem() is None


def test_a_task_that_always_fails_holds_back_no_later_task(monkeypatch: pytest.MonkeyPatch) -> None:
    sent: list[Any] = []

    def send(name: str, *_: Any, **more: Any) -> None:
        if name == "forbidden":
            raise OperationalError("no right to write to its queue")
        sent.append((name, more))

    monkeypatch.setattr(jobs, "send", send)
    with transaction.atomic():
        tasks.enqueue("forbidden")
        tasks.enqueue("allowed", copies=2)
    assert Relay(FakeBroker().make_producer).drain_once(60) == 2
    assert sent == [("allowed", {"keywords": {"copies": 2}})]


def test_tasks_are_sent_while_an_event_waits_for_its_broker(sent: list[tuple[Any, ...]], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("servicekit.outbox.sending.relay_pacing.POLL_SECONDS", 0)
    producer, names = FakeBroker().make_producer(), ["first", "second"]
    acknowledge, waiting = producer.poll, OutboxEvent.objects.filter(topic=tasks.QUEUE, sent_at__isnull=True)

    def acknowledge_after_the_tasks(timeout: float) -> int:
        """Withhold the event's acknowledgement until two tasks have been enqueued and sent, one after the other."""
        if waiting.exists():
            return 0
        if not names:
            return acknowledge(timeout)
        with transaction.atomic():
            tasks.enqueue(names.pop(0))
        return 0

    monkeypatch.setattr(producer, "poll", acknowledge_after_the_tasks)
    OutboxEvent.objects.create(topic="article-topic", key="a", value=b"event")
    assert Relay(lambda: producer).drain_once() == 1
    assert [name for name, *_ in sent] == ["first", "second"]


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_enqueue_needs_a_name_and_celery(monkeypatch: pytest.MonkeyPatch) -> None:
    with transaction.atomic():
        with pytest.raises(ValueError, match="the name of a task is needed"):
            tasks.enqueue("")
        monkeypatch.setattr(tasks, "find_spec", lambda name: None)
        with pytest.raises(ImproperlyConfigured, match="needs Celery"):
            tasks.enqueue("mail")
    assert not OutboxEvent.objects.exists()


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize("error", [OperationalError, ValueError])
def test_a_task_that_fails_again_in_the_same_way_is_logged_once(
    error: type[Exception], monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(jobs, "send", Mock(side_effect=error("the cause")))
    with transaction.atomic():
        tasks.enqueue("mail")
    relay = Relay(FakeBroker().make_producer)
    assert relay.drain_once(60) == 1
    assert "the cause" in caplog.text
    caplog.clear()
    OutboxEvent.objects.update(retry_at=now())
    assert relay.drain_once(60) == 1
    assert "the cause" not in caplog.text


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_shutdown_without_the_database_warns_of_repeated_tasks(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    was_sent = threading.Event()
    monkeypatch.setattr(jobs, "send", lambda *message: was_sent.set())
    with transaction.atomic():
        tasks.enqueue("mail")
    sending = RelayTasks(Mock(mark=Mock(side_effect=DatabaseError("it is down"))))
    sending.start([OutboxEvent.objects.get()])
    assert was_sent.wait(60)
    sending.finish(60)
    assert "1 tasks were sent, and will be sent again: it is down" in caplog.text
