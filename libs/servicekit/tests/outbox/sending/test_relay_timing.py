"""Tests the poll intervals, timeouts and backoff of the outbox relay and its helpers, on a fake clock.

Between polls the relay waits for a wake-up through Valkey's pub/sub; `is_reliable` says whether it can count on that. A refused
row is one that Kafka has rejected, and is retried later. Rows with the topic `tasks.QUEUE` are Celery tasks, which a separate
thread sends.

The clock starts at 100 s, and the relay is told to stop at `stops_at`. `write(value, topic)` adds an outbox row, and `unsent()`
lists the values of the unsent rows.
"""

import threading
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError
from django.db import OperationalError
from django.utils import timezone
from fake_broker import FakeBroker
from redis import exceptions
from servicekit.outbox import changes, lease, metrics, refusals, tasks, waking
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending import failing_topics, relay_database, relay_pacing, relay_tasks, task_sender
from servicekit.outbox.sending import relay as relays
from servicekit.outbox.sending.delivery import Delivery
from servicekit.outbox.sending.relay import DeliveryFailed, Relay
from servicekit.outbox.sending.relays import OtherRelays
from servicekit.runtime import circuit_breaker

from ..test_refusals import unsent, write

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]


class Clock:
    """A fake of the module `time`. It also replaces the relay's stop event and wake-up listener, and records their waits."""

    def __init__(self) -> None:
        self.now, self.stops_at, self.is_reliable = 100.0, 1000.0, True
        self.waits: list[float] = []
        self.close = Mock()

    def monotonic(self) -> float:
        return self.now

    def wait(self, seconds: float) -> None:
        self.waits.append(seconds)
        self.now += seconds

    sleep = wait

    def is_set(self) -> bool:
        return self.now >= self.stops_at


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    made = Clock()
    for module in (relays, relay_database, relay_pacing, relay_tasks, failing_topics, task_sender, waking, circuit_breaker):
        monkeypatch.setattr(module, "time", made)
    monkeypatch.setattr(relay_pacing, "WakeupListener", lambda: made)
    monkeypatch.setattr(relay_pacing, "_wake_at", Mock())
    return made


@pytest.fixture
def valkey(monkeypatch: pytest.MonkeyPatch) -> Mock:
    client = Mock()
    monkeypatch.setattr(waking, "valkey_client", lambda url, timeout: client)
    monkeypatch.setattr(changes, "_client", lambda url, timeout: client)
    return client


def test_the_producer_is_idempotent_and_partitions_as_javas_does(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(relays, "Producer", dict)
    config = relays.make_producer()
    assert (config["enable.idempotence"], config["acks"], config["partitioner"]) == (True, "all", "murmur2_random")
    assert config["topic.metadata.propagation.max.ms"] < config["delivery.timeout.ms"] == 10_000
    assert (config["client.id"], config["reconnect.backoff.max.ms"]) == ("sample_service-relay", 1000)


# After 10 s without work, the poll interval grows from 0.5 s to 4 s.
@pytest.mark.parametrize(("is_reliable", "waits"), [(True, [0.5] * 21 + [4]), (False, [0.5] * 28)])
def test_an_idle_relay_polls_less_often_only_if_it_would_be_woken(clock: Clock, is_reliable: bool, waits: list[float]) -> None:
    clock.stops_at, clock.is_reliable = 114, is_reliable
    Relay(FakeBroker().make_producer).run(clock)
    assert (clock.waits, clock.close.call_count) == (waits, 1)


@pytest.mark.parametrize(("rate", "longest_pause"), [(10, 0.1), (40, 0.25)])
def test_the_long_pause_lasts_only_while_the_load_is_heavy(clock: Clock, rate: int, longest_pause: float) -> None:
    pacing = relay_pacing.RelayPacing(clock)
    pacing.wait(100, is_idle=False, has_table=True)
    assert clock.waits == [0.1]
    for _ in range(20):
        pacing.wait(max(3, round(rate * clock.waits[-1])), is_idle=False, has_table=True)
        clock.now += max(0, 3 / rate - clock.waits[-1])  # At a low rate, three rows take longer than the pause.
    assert max(clock.waits[-10:]) == longest_pause


def test_the_backoff_grows_to_two_seconds_and_ends_with_a_success(clock: Clock) -> None:
    broker = FakeBroker()
    relay = Relay(broker.make_producer)
    for failures in (5, 1):
        write("a")
        broker.refuse = lambda sent: KafkaError(KafkaError._MSG_TIMED_OUT)
        assert [relay._run_once(clock) for _ in range(failures)] == [0] * failures
        broker.refuse = lambda sent: None
        assert (relay._run_once(clock), relay.problem()) == (1, None)
    assert clock.waits == [0.1, 0.5, 1, 2, 2, 0.1]


# The columns are clock times: of the stop request, of the last delivery report (0 for none), and at which the wait ends.
@pytest.mark.parametrize(("stops_at", "last_report_at", "ends_at"), [(1000, 0, 131), (1000, 120, 151), (105, 0, 107)])
def test_a_batch_waits_30_seconds_for_its_next_report_and_one_after_a_stop(
    clock: Clock, stops_at: int, last_report_at: int, ends_at: int
) -> None:
    relay, errors = Relay(), []
    relay._stop, clock.stops_at = clock, stops_at
    # The mock batch never completes. Each `advance` takes a second, and returns whether a delivery report has arrived.
    relay._wait_for(Mock(errors=errors, is_done=lambda: False, advance=lambda: clock.wait(1) or clock.now == last_report_at))
    assert (clock.now, errors) == (ends_at, ["no acknowledgement within the time-out"])


def test_a_topic_counts_as_refusing_after_twenty_seconds_of_nothing_but_failures(clock: Clock) -> None:
    broker = FakeBroker()
    relay = Relay(broker.make_producer)

    def refusals_after(seconds: float) -> int:
        clock.now += seconds
        broker.refuse = lambda sent: KafkaError(KafkaError._MSG_TIMED_OUT)
        with pytest.raises(DeliveryFailed, match="1 events wait: orders: "):
            relay.drain_once()
        return refusals.refused().count()

    write("a1")
    assert refusals_after(0) == 0
    broker.refuse = lambda sent: None
    relay.drain_once()
    write("a2")
    # The success has reset the timer, which starts again at the first of these failures.
    assert [refusals_after(seconds) for seconds in (30, 20, 0.5)] == [0, 0, 1]


def test_a_topic_is_tried_again_after_five_seconds_and_an_event_after_a_minute(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    rows = [OutboxEvent.objects.get(id=write(value)) for value in "abc"]
    now = timezone.now()
    monkeypatch.setattr(timezone, "now", lambda: now)
    refusals.mark({rows[0]: "_UNKNOWN_TOPIC", rows[1]: "INVALID_RECORD"})
    marked = list(refusals.refused().order_by("id"))
    assert [(row.retry_at - now).total_seconds() for row in marked] == [5, 60]
    refusals.mark({marked[0]: "_UNKNOWN_TOPIC"})  # Only the first refusal of a row is logged.
    assert len(caplog.messages) == 2
    assert caplog.messages[0].startswith("1 refused by orders: the topic does not exist")
    # The metrics count the same rows.
    age = (now - rows[0].created_at).total_seconds()
    assert [tuple(sample)[:3] for sample in metrics.samples()] == [
        (f"board_outbox_{name}", {"database": "default"}, value)
        for name, value in (("unsent", 3), ("refused", 2), ("oldest_age_seconds", age))
    ]
    OutboxEvent.objects.update(sent_at=now)
    assert [sample.value for sample in metrics.samples()] == [0, 0, 0]


def test_a_task_that_is_sent_during_the_shutdown_is_marked_and_the_next_one_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    has_begun, may_end = threading.Event(), threading.Event()

    def send(rows: list[OutboxEvent], delivery: Delivery) -> None:
        has_begun.set()
        may_end.wait(60)
        delivery.acknowledged.append(rows[0])

    monkeypatch.setattr(task_sender, "send", send)
    for value in "ab":
        write(value, tasks.QUEUE)
    relay = Relay(FakeBroker().make_producer)
    assert (relay.drain_once(0), has_begun.wait(60)) == (2, True)
    close = relay._tasks._sender.close
    # The first task ends only after the shutdown has begun.
    monkeypatch.setattr(relay._tasks._sender, "close", lambda: (close(), may_end.set()))
    relay._tasks.finish(60)
    assert unsent() == ["b"]


def test_new_tasks_go_first_and_a_batch_with_a_failure_stops_after_two_seconds(
    clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    def send(rows: list[OutboxEvent], delivery: Delivery) -> None:
        clock.wait(1)
        tried.append(rows[0].id)
        delivery.refused = {rows[0]: "failed"} if rows[0].id == failing else {}

    monkeypatch.setattr(task_sender, "send", send)
    # The rows 2 and 3 are new. The rows 0 and 1 are retries, which go in the order of `retry_at`.
    rows = [OutboxEvent(id=number, retry_at=retry_at) for number, retry_at in enumerate([9, 8, None, None])]
    for failing, expected in ((None, [2, 3, 1, 0]), (2, [2, 3, 1])):  # noqa: B007 - `send` reads it
        tried: list[int] = []
        task_sender._Batch(rows).send()
        assert tried == expected


def test_a_task_is_stuck_while_it_is_unsent() -> None:
    write("event")
    assert not tasks.is_stuck(timezone.now())
    before, task = timezone.now(), OutboxEvent.objects.get(id=write("task", tasks.QUEUE))
    assert (tasks.is_stuck(before), tasks.is_stuck(task.created_at)) == (False, True)
    OutboxEvent.objects.update(sent_at=before)
    assert not tasks.is_stuck(task.created_at)


def test_a_relay_of_another_database_is_named_in_reports_and_its_crash_stops_the_worker() -> None:
    first, second, stop = Relay(), Relay(), threading.Event()
    others = OtherRelays({"a": first, "b": second})
    assert (others.problem(), others.warning()) == (None, None)
    first._problem, second._problem, second._database.warning = "down", "full", "no tables"
    assert (others.problem(), others.warning()) == ("database a: down; database b: full", "database b: no tables")
    first.run, second.run = lambda stop: stop.wait(60), Mock(side_effect=OperationalError("crashed"))
    with pytest.raises(OperationalError, match="crashed"):
        others.run(stop)
    assert stop.is_set()


def test_circuit_breakers_skip_valkey_for_two_seconds_after_an_error(clock: Clock, valkey: Mock) -> None:
    """`_Waker` publishes wake-ups, and `Changes` sets and checks the keys that tell caches of a recent change.

    `is_quiet` is true only if Valkey responds and has no such key.
    """
    waker, notes = waking._Waker(), changes.Changes()
    # The commands of `notes` get an error, then "no such key", then "the key exists", and then a successful note.
    valkey.publish.side_effect = [exceptions.TimeoutError, 1]
    valkey.execute_command.side_effect = [exceptions.TimeoutError, 0, 1, True]
    for seconds, is_quiet, calls in ((0, False, 1), (1.5, False, 1), (0.5, True, 2)):
        clock.now += seconds
        waker.wake()
        assert (notes.is_quiet("7"), valkey.publish.call_count) == (is_quiet, calls)
    assert not notes.is_quiet("7")
    notes.note("7")
    valkey.publish.assert_called_with("outbox:sample_service", b"")
    assert [call.args for call in valkey.execute_command.call_args_list[2:]] == [
        ("EXISTS", "changed:7"),
        ("EVAL", changes._NOTE, 1, "changed:7", 2, "changes", "sample_service:subjects subject:7"),
    ]


@pytest.mark.parametrize(("seconds", "is_reliable"), [(4, False), (4.5, True)])
def test_a_subscription_is_reliable_after_four_seconds_and_its_loss_then_ends_the_wait(
    clock: Clock, valkey: Mock, monkeypatch: pytest.MonkeyPatch, seconds: float, is_reliable: bool
) -> None:
    def get_message(timeout: float) -> Any:
        clock.now += timeout

    listener = waking.WakeupListener()
    valkey.pubsub.return_value = SimpleNamespace(subscribe=Mock(), close=(close := Mock()), get_message=get_message)
    monkeypatch.setattr(waking, "check_subscription", Mock(side_effect=[None, exceptions.ConnectionError]))
    listener.wait(seconds)
    assert (listener.is_reliable, clock.now) == (is_reliable, 100 + seconds)
    valkey.pubsub().get_message = Mock(side_effect=exceptions.ConnectionError)
    listener.wait(3)
    assert (clock.waits, listener.is_reliable, close.call_count) == ([] if is_reliable else [3], False, 1)


def test_wake_up_drains_pending_wake_ups_without_waiting(valkey: Mock) -> None:
    get_message = valkey.pubsub.return_value.get_message
    get_message.side_effect = ["first", "pending", None]
    waking.WakeupListener().wait(3)
    assert [call.kwargs["timeout"] for call in get_message.call_args_list] == [3, 0, 0]


def test_standby_resets_the_backoff_and_clears_the_problem(clock: Clock, monkeypatch: pytest.MonkeyPatch) -> None:
    relay = Relay(FakeBroker().make_producer)
    monkeypatch.setattr(lease, "hold", Mock(side_effect=[OperationalError("away"), False, OperationalError("away")]))
    problems = [(relay._run_once(clock), relay.problem()) for _ in range(3)]
    assert (clock.waits, problems[1]) == ([0.1, 0.1], (0, None))


def test_a_task_that_hangs_in_its_broker_does_not_keep_the_process_from_ending(monkeypatch: pytest.MonkeyPatch) -> None:
    is_daemon: list[bool] = []
    monkeypatch.setattr(task_sender, "send", lambda rows, delivery: is_daemon.append(threading.current_thread().daemon))
    sender = task_sender.TaskSender()
    sender.start([Mock()])
    sender.collect(Mock(acknowledged=[], refused={}), 60)
    sender.close()
    assert is_daemon == [True]
