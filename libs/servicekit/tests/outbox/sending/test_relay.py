"""Tests the outbox relay on a fake broker: it sends every committed event in order per key, and then marks it as sent.

Only the relay that holds a lease in the database sends; `hold` acquires or renews that lease. `drain_once` sends one batch and
returns its size, `_run_once` also handles errors, and `problem()` says why the relay is not ready. `module` is the relay's
module, whose constants the tests patch. Sent rows are pruned after `KEEP`; a test makes that due by moving `_pruned_at` back.
"""

import logging
import threading
import time
import tracemalloc
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from typing import Any
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError, KafkaException
from django.db import DatabaseError, OperationalError, connection, connections, transaction
from django.db.backends.signals import connection_created
from django.utils import timezone
from fake_broker import FakeBroker, FakeProducer, Sent
from servicekit.db import pruning
from servicekit.outbox import lease
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending import relay as module
from servicekit.outbox.sending import relay_pacing, relay_rows
from servicekit.outbox.sending.relay import DeliveryFailed, Relay
from statements import statements_of
from waiting import wait_until

pytestmark = pytest.mark.usefixtures("database")
TIMED_OUT = KafkaError(KafkaError._MSG_TIMED_OUT)


@pytest.fixture
def broker() -> FakeBroker:
    return FakeBroker()


@pytest.fixture
def relay(broker: FakeBroker) -> Relay:
    return Relay(broker.make_producer)


def write(key: str, value: str, **fields: Any) -> OutboxEvent:
    return OutboxEvent.objects.create(topic="article-topic", key=key, value=value.encode(), **fields)


def unsent() -> list[str]:
    found = OutboxEvent.objects.filter(sent_at__isnull=True).order_by("id")
    return [bytes(row.value).decode() for row in found]


@contextmanager
def running(relay: Relay) -> Iterator[threading.Thread]:
    """Run the relay in a thread, as a worker does."""
    stop = threading.Event()
    thread = threading.Thread(target=relay.run, args=(stop,))
    thread.start()
    try:
        yield thread
    finally:
        stop.set()
        thread.join(60)
        assert not thread.is_alive()


@pytest.mark.parametrize("has_refused_row", [False, True])
def test_a_batch_ends_with_the_row_that_reaches_its_limit_in_bytes(
    relay: Relay, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch, has_refused_row: bool
) -> None:
    monkeypatch.setattr(relay_rows, "BATCH_BYTES", 100)
    if has_refused_row:  # The rows are then chosen by another query.
        write("refused", "x" * 1000, refusal="INVALID_RECORD", retry_at=timezone.now() + timedelta(seconds=60))
    values = [f"{number}".ljust(size) for number, size in enumerate([40, 40, 40, 500, 50, 50, 10])]
    for value in values:
        write("a", value)
    assert [(relay.drain_once(), relay._rows.is_batch_full) for _ in range(4)] == [(3, True), (1, True), (2, True), (1, False)]
    assert broker.values("a") == values


def test_large_refused_rows_leave_room_for_other_rows(relay: Relay, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(relay_rows, "BATCH_BYTES", 100)
    for number in range(5):
        write(f"refused {number}", "x" * 60, refusal="INVALID_RECORD", retry_at=timezone.now() - timedelta(seconds=9 - number))
    write("new", "small")
    relay.drain_once()
    assert [sent.key for sent in broker.log] == ["refused 0", "refused 1", "new"]


def test_topics_take_turns_in_a_full_batch(relay: Relay, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(relay_rows, "BATCH_BYTES", 100)
    for number in range(5):
        write(f"large {number}", "x" * 60)
    OutboxEvent.objects.create(topic="other-topic", key="small", value=b"x")
    relay.drain_once()
    assert [sent.key for sent in broker.log] == ["large 0", "large 1", "small"]


def test_large_events_of_a_failing_topic_do_not_fill_the_next_batch(
    relay: Relay, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(relay_rows, "BATCH_ROWS", 5)
    monkeypatch.setattr(relay_rows, "BATCH_BYTES", 100)
    monkeypatch.setattr(module, "BACK_OFF_SECONDS", (0,))
    broker.refuse = lambda sent: TIMED_OUT if sent.topic == "article-topic" else None
    for number in range(10):
        write(f"{number}", "x" * 40)
    OutboxEvent.objects.create(topic="other-topic", key="healthy", value=b"x")
    for _ in range(2):
        relay._run_once(threading.Event())
    assert [sent.key for sent in broker.log] == ["healthy"]
    broker.refuse = lambda sent: None
    assert [relay._run_once(threading.Event()) for _ in range(5)] == [3, 3, 3, 1, 0]


def test_a_backlog_of_large_events_is_not_loaded_at_once(relay: Relay) -> None:
    for number in range(40):
        write(f"{number}", "x" * 900_000)
    tracemalloc.start()
    try:
        events, _ = relay._rows.read_unsent(is_sending_tasks=False, are_events_failing=False)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert events
    assert peak_bytes < 12_000_000


def test_events_are_sent_in_order_and_marked(relay: Relay, broker: FakeBroker) -> None:
    for number in range(30):
        write(f"{number % 3}", f"{number}")
    assert relay.drain_once() == 30
    assert [sent.value.decode() for sent in broker.log] == [str(number) for number in range(30)]
    assert broker.log[0] == Sent("article-topic", "0", b"0")
    assert unsent() == []
    assert relay.drain_once() == 0
    assert len(broker.log) == 30


def test_rolled_back_event_is_never_sent(relay: Relay, broker: FakeBroker) -> None:
    with transaction.atomic():
        write("a", "gone")
        transaction.set_rollback(True)
    write("a", "kept")
    assert relay.drain_once() == 1
    assert broker.values("a") == ["kept"]


def test_a_lower_id_that_was_committed_later_is_not_passed_over(relay: Relay, broker: FakeBroker) -> None:
    write("b", "second", id=20)
    assert relay.drain_once() == 1
    write("a", "first", id=10)
    assert relay.drain_once() == 1
    assert [sent.value for sent in broker.log] == [b"second", b"first"]
    assert unsent() == []


def test_delivery_error_blocks_only_later_events_of_its_key(relay: Relay, broker: FakeBroker) -> None:
    for value in ("a1", "b1", "a2", "b2", "a3"):
        write(value[0], value)
    broker.refuse = lambda sent: TIMED_OUT if sent.value == b"a2" else None
    with pytest.raises(DeliveryFailed, match=r"2 events wait: .*timed out"):
        relay.drain_once()
    assert unsent() == ["a2", "a3"]
    broker.refuse = lambda sent: None
    assert relay.drain_once() == 2
    assert broker.values("a") == ["a1", "a2", "a3"]
    assert broker.values("b") == ["b1", "b2"]
    assert unsent() == []


def test_a_producer_that_cannot_be_created_is_reported_as_a_failed_delivery() -> None:
    write("a", "waits")
    relay = Relay(Mock(side_effect=KafkaException(KafkaError(KafkaError._INVALID_ARG, "no such certificate"))))
    with pytest.raises(DeliveryFailed, match="no such certificate"):
        relay.drain_once()
    assert unsent() == ["waits"]


def test_without_an_acknowledgement_in_time_nothing_is_marked(
    relay: Relay, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "FLUSH_SECONDS", 0.05)
    broker.silent = True
    write("a", "a1")
    with pytest.raises(DeliveryFailed, match="1 events wait: no acknowledgement within the time-out"):
        relay.drain_once()
    assert unsent() == ["a1"]


@pytest.mark.ci
def test_producer_is_purged_and_replaced_after_an_error(
    relay: Relay, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "BACK_OFF_SECONDS", (0.01,))
    failures = iter([TIMED_OUT, TIMED_OUT])
    broker.refuse = lambda sent: next(failures, None)
    write("a", "a1")
    with running(relay):
        wait_until(lambda: unsent() == [], "the event to be sent")
        wait_until(lambda: relay.problem() is None, "the relay to be healthy")
    assert [producer.purged for producer in broker.producers] == [True, True, False]
    assert broker.values("a") == ["a1"]


@pytest.mark.full
def test_relay_reports_a_problem_while_it_cannot_send(relay: Relay, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "BACK_OFF_SECONDS", (0.01,))
    assert relay.problem() is None
    broker.refuse = lambda sent: TIMED_OUT
    write("a", "a1")
    with running(relay):
        wait_until(lambda: relay.problem() is not None, "the relay to say what is wrong")
        assert "1 events wait" in (relay.problem() or "")
        broker.refuse = lambda sent: None
        wait_until(lambda: relay.problem() is None, "the relay to be healthy")
    assert unsent() == []


@pytest.mark.full
@pytest.mark.parametrize(
    "error", [KafkaException(KafkaError(KafkaError._ALL_BROKERS_DOWN)), BufferError("the queue is full")], ids=["kafka", "queue"]
)
def test_produce_error_is_retried(relay: Relay, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch, error: Exception) -> None:
    monkeypatch.setattr(module, "BACK_OFF_SECONDS", (0.01,))
    produce, errors = FakeProducer.produce, iter([error])

    def fail_once(producer: FakeProducer, *arguments: Any, **named: Any) -> None:
        found = next(errors, None)
        if found is not None:
            raise found
        produce(producer, *arguments, **named)

    monkeypatch.setattr(FakeProducer, "produce", fail_once)
    write("a", "a1")
    with running(relay):
        wait_until(lambda: unsent() == [], "the event to be sent")
    assert broker.values("a") == ["a1"]


@pytest.mark.ci
def test_relay_survives_a_database_outage(
    relay: Relay, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(module, "BACK_OFF_SECONDS", (0.01,))
    hold, errors = lease.hold, iter([OperationalError("no route to host"), DatabaseError("still none")])

    def fail_twice(holder: Any, using: str) -> bool:
        found = next(errors, None)
        if found is not None:
            raise found
        return hold(holder, using)

    monkeypatch.setattr(lease, "hold", fail_twice)
    write("a", "a1")
    with caplog.at_level(logging.WARNING), running(relay):
        wait_until(lambda: unsent() == [], "the event to be sent")
    assert "no route to host" in caplog.text


@pytest.mark.ci
def test_only_one_of_two_relays_sends(broker: FakeBroker) -> None:
    first, second = Relay(broker.make_producer), Relay(broker.make_producer)
    with running(first):
        write("a", "a1")
        wait_until(lambda: unsent() == [], "the first relay to send")
        with running(second):
            for number in range(2, 8):
                write("a", f"a{number}")
            wait_until(lambda: unsent() == [], "the relay to send")
            assert len(broker.producers) == 1
    assert broker.values("a") == [f"a{number}" for number in range(1, 8)]


@pytest.mark.ci
def test_stopped_relay_releases_the_lease_for_the_next_one(broker: FakeBroker) -> None:
    with running(Relay(broker.make_producer)):
        write("a", "a1")
        wait_until(lambda: unsent() == [], "the first relay to send")
    write("a", "a2")
    started = time.monotonic()
    with running(Relay(broker.make_producer)):
        wait_until(lambda: unsent() == [], "the second relay to send")
    assert time.monotonic() - started < module.FLUSH_SECONDS / 3
    assert broker.values("a") == ["a1", "a2"]


@pytest.mark.full
def test_relay_stops_promptly_while_the_broker_does_not_respond(relay: Relay, broker: FakeBroker) -> None:
    broker.silent = True
    write("a", "a1")
    started = time.monotonic()
    with running(relay):
        wait_until(lambda: broker.log != [], "the event to be on its way")
    assert time.monotonic() - started < module.FLUSH_SECONDS / 2
    assert unsent() == ["a1"]


def test_a_standby_has_no_problem_once_its_database_answers_again(monkeypatch: pytest.MonkeyPatch) -> None:
    """Another relay holds the lease, so this one never sends. It must still clear its earlier error."""
    monkeypatch.setattr(module, "BACK_OFF_SECONDS", (0.01,))
    assert lease.hold(uuid.uuid4())
    hold, errors = lease.hold, iter([OperationalError("connection refused")])
    standby = Relay(FakeBroker().make_producer)

    def fail_once(holder: Any, using: str) -> bool:
        for error in errors:
            raise error
        return hold(holder, using)

    monkeypatch.setattr(lease, "hold", fail_once)
    assert standby._run_once(threading.Event()) == 0
    assert standby.problem() == "connection refused"
    assert standby._run_once(threading.Event()) == 0
    assert standby.problem() is None


def test_relay_that_loses_the_lease_abandons_its_batch(relay: Relay, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch) -> None:
    broker.silent = True
    write("a", "a1")
    # The lease is lost as soon as a record was produced.
    monkeypatch.setattr(lease, "hold", lambda holder, using: broker.log == [])
    started = time.monotonic()
    with pytest.raises(DeliveryFailed, match="the lease was lost to another relay"):
        relay.drain_once()
    assert time.monotonic() - started < module.FLUSH_SECONDS / 2
    assert unsent() == ["a1"]


def test_more_than_a_batch_is_sent_without_a_pause(relay: Relay, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(relay_rows, "BATCH_ROWS", 7)
    monkeypatch.setattr(relay_pacing, "POLL_SECONDS", 600.0)
    for number in range(40):
        write(f"{number % 3}", f"{number}")
    # The relay must wait for a wake-up only when no row is left.
    monkeypatch.setattr(relay_pacing, "WakeupListener", FakeListener)
    with running(relay):
        wait_until(lambda: unsent() == [], "all to be sent")
    assert [sent.value.decode() for sent in broker.log] == [str(number) for number in range(40)]


class FakeListener:
    """A wake-up listener that fails the test if the relay waits before everything is sent."""

    def wait(self, seconds: float) -> None:
        assert unsent() == []
        time.sleep(0.01)

    def close(self) -> None:
        pass


def test_only_events_sent_long_ago_are_pruned(relay: Relay, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pruning, "PRUNE_ROWS", 3)
    relay._rows._pruning._pruned_at -= pruning.PRUNE_SECONDS
    long_ago = timezone.now() - relay_rows.KEEP - timedelta(minutes=1)
    for number in range(7):
        write("a", f"old {number}", sent_at=long_ago)
    write("a", "sent today", sent_at=timezone.now() - relay_rows.KEEP + timedelta(hours=1))
    broker.refuse = lambda sent: TIMED_OUT
    stuck = write("b", "unsent")
    OutboxEvent.objects.filter(id=stuck.id).update(created_at=long_ago)
    relay._rows.prune_if_due()
    assert OutboxEvent.objects.filter(sent_at=long_ago).count() == 4
    relay._rows.prune_if_due()
    relay._rows.prune_if_due()
    left = OutboxEvent.objects.order_by("id")
    assert [bytes(row.value) for row in left] == [b"sent today", b"unsent"]


def test_pruning_runs_at_most_once_per_interval(relay: Relay) -> None:
    write("a", "old", sent_at=timezone.now() - relay_rows.KEEP * 2)
    relay._rows.prune_if_due()
    assert OutboxEvent.objects.count() == 1
    relay._rows._pruning._pruned_at -= pruning.PRUNE_SECONDS
    relay._rows.prune_if_due()
    write("a", "old", sent_at=timezone.now() - relay_rows.KEEP * 2)
    relay._rows.prune_if_due()
    assert OutboxEvent.objects.count() == 1


@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_transactions_that_commit_in_reverse_id_order_are_both_sent(relay: Relay, broker: FakeBroker) -> None:
    """Transaction A has the lower id and commits last. The relay sends B's event first, and must still find A's.

    SQLite has one writer at a time, whose ids are in the order of the commits.
    """
    a_has_its_id, b_is_committed = threading.Event(), threading.Event()

    def a() -> None:
        with transaction.atomic():
            write("a", "a1")
            a_has_its_id.set()
            assert b_is_committed.wait(60)
            write("a", "a2")
        connection.close()

    thread = threading.Thread(target=a)
    thread.start()
    assert a_has_its_id.wait(60)
    write("b", "b1")
    assert relay.drain_once() == 1
    b_is_committed.set()
    thread.join(60)
    assert relay.drain_once() == 2
    ids = {bytes(row.value): row.id for row in OutboxEvent.objects.all()}
    assert ids[b"a1"] < ids[b"b1"]
    assert [sent.value for sent in broker.log] == [b"b1", b"a1", b"a2"]


@pytest.mark.ci
def test_order_per_key_holds_with_concurrent_writers_and_intermittent_failures(
    relay: Relay, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Events may be duplicated, but for each key their last occurrences must be in the order of the commits."""
    monkeypatch.setattr(module, "BACK_OFF_SECONDS", (0.001,))
    monkeypatch.setattr(relay_pacing, "POLL_SECONDS", 0.01)
    monkeypatch.setattr(relay_rows, "BATCH_ROWS", 10)
    seen = iter(range(10**9))
    broker.refuse = lambda sent: TIMED_OUT if next(seen) % 11 == 5 else None  # Every eleventh record fails.
    keys = ("a", "b", "c", "d")

    def write_all(key: str) -> None:
        for number in range(40):
            write(key, f"{key}{number}")
        connection.close()

    writers = [threading.Thread(target=write_all, args=(key,)) for key in keys]
    with running(relay):
        for writer in writers:
            writer.start()
        for writer in writers:
            writer.join(100)
        wait_until(lambda: unsent() == [], "all to be sent")
    for key in keys:
        last_time = {value: place for place, value in enumerate(broker.values(key))}
        assert sorted(last_time, key=lambda value: last_time[value]) == [f"{key}{number}" for number in range(40)]


def test_make_relay_returns_the_worker_component(monkeypatch: pytest.MonkeyPatch) -> None:
    made: Callable[[], Relay] = module.make_relay
    assert made().name == "relay"


@pytest.mark.parametrize("autocommit", [True, False])
def test_an_idle_relay_keeps_its_connection_and_replaces_a_lost_one(
    relay: Relay, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch, autocommit: bool
) -> None:
    monkeypatch.setattr(module, "BACK_OFF_SECONDS", (0.0,))
    write("a", "a1")
    opened: list[object] = []

    def count(**signal: Any) -> None:
        opened.append(signal)

    connection.close()
    with monkeypatch.context() as patch:
        for name, value in {"CONN_MAX_AGE": 0, "CONN_HEALTH_CHECKS": False, "AUTOCOMMIT": autocommit}.items():
            patch.setitem(connection.settings_dict, name, value)
        connection_created.connect(count)
        assert [relay._run_once(threading.Event()) for _ in range(4)] == [1, 0, 0, 0]
        assert len(opened) == 1
        # Break the connection behind Django's back. One iteration fails, and the next one reconnects.
        connections["default"].connection.close()
        relay._run_once(threading.Event())
        assert relay.problem() is not None
        relay._run_once(threading.Event())
        assert (relay.problem(), len(opened)) == (None, 2)
        connection.close()
    assert unsent() == []


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_statements_of_a_batch(relay: Relay, database: object, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lease, "hold", lambda holder, using: True)  # The lease is renewed by the clock.
    write("1", "a")
    sent = statements_of(relay.drain_once)
    assert [statement.split()[0] for statement in sent] == ["SELECT", "SELECT", "SELECT", "BEGIN", "UPDATE", "COMMIT"]


def test_watermark_stays_at_the_oldest_unsent_event(broker: FakeBroker, settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    settings.OUTBOX_NOTES_CHANGES = True
    stored: list[float] = []
    monkeypatch.setattr("servicekit.outbox.watermarks.Watermarks.store", lambda self, service, at: stored.append(at))
    monkeypatch.setattr("servicekit.outbox.sending.relay_watermark.INTERVAL_SECONDS", 0)
    monkeypatch.setattr(relay_rows, "BATCH_ROWS", 1)
    relay = Relay(broker.make_producer)
    _, second = write("1", "first"), write("1", "second")
    for _ in range(3):  # The last round is idle.
        relay._run_once(threading.Event())
    assert second.created_at.timestamp() == stored[0] < stored[1] <= stored[2]
