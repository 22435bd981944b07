"""Tests outbox events that Kafka rejects: each blocks only later ones of its topic and key, and is listed and retried.

A rejected row is marked as refused, and stays in the table. `module` is the relay's module, whose constants the tests patch. Rows
with the topic `tasks.QUEUE` are Celery tasks.
"""

import io
import re
import threading
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest
from confluent_kafka import Consumer, KafkaError, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from django.core.management import CommandError, call_command
from django.db import connection, transaction
from django.utils import timezone
from fake_broker import FakeBroker
from rest_framework.test import APIRequestFactory
from servicekit.envelope import BadEvent
from servicekit.outbox import refusals, tasks
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import NewEvent, publish
from servicekit.outbox.report_api import OutboxView
from servicekit.outbox.sending import failing_topics, relay_rows, selection
from servicekit.outbox.sending import relay as module
from servicekit.outbox.sending.relay import Relay
from servicekit.tasks import jobs
from tinykraft.testing import BrokerThread
from waiting import wait_until

pytestmark = pytest.mark.usefixtures("database")
on_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)


def write(value: str, topic: str = "orders", size: int = 0) -> int:
    """Insert an outbox row and return its id. The first letter of the value is its key."""
    return OutboxEvent.objects.create(topic=topic, key=value[0], value=value.encode().ljust(size)).id


def unsent() -> list[str]:
    return [bytes(row.value).decode().strip() for row in OutboxEvent.objects.filter(sent_at__isnull=True).order_by("id")]


def drain(relay: Relay) -> None:
    """Run enough iterations of the relay to send all rows that can be sent."""
    for _ in range(10):
        relay._run_once(threading.Event())


def outbox(*arguments: str) -> str:
    """Run `manage.py outbox`, which lists, retries or drops refused rows, and return its output."""
    output = io.StringIO()
    call_command("outbox", *arguments, stdout=output, stderr=io.StringIO())
    return output.getvalue()


def refusing(code: int, *values: bytes) -> FakeBroker:
    """Return a broker that rejects the records with these values, with this error code."""
    return FakeBroker(refuse=lambda sent: KafkaError(code) if sent.value in values else None)


@pytest.mark.parametrize("code", [KafkaError.MSG_SIZE_TOO_LARGE, KafkaError.INVALID_RECORD])
def test_refused_event_blocks_only_its_key_and_topic_until_it_is_retried(code: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(relay_rows, "BATCH_ROWS", 2)
    broker = refusing(code, b"a2")
    relay = Relay(broker.make_producer)
    for value in ("a1", "a2", "a3", "a4", "a5", "b1"):
        write(value)
    write("a parcel", "parcels")
    drain(relay)
    assert [sent.value for sent in broker.log] == [b"a1", b"b1", b"a parcel"]
    assert unsent() == ["a2", "a3", "a4", "a5"]
    # The worker stays ready, or a board with such an event could not be started.
    assert relay.problem() is None
    assert "1 refused by orders" in (relay.warning() or "")
    report = OutboxView.as_view()(APIRequestFactory().get("/v1/outbox")).data
    assert [(group["topic"], group["error"], group["count"]) for group in report["refused"]] == [
        ("orders", KafkaError(code).name(), 1)
    ]
    broker.refuse = lambda sent: None
    outbox("--retry")
    drain(relay)
    assert broker.values("a") == ["a1", "a parcel", "a2", "a3", "a4", "a5"]
    assert (unsent(), relay.warning(), outbox()) == ([], None, "no event is refused\n")


def test_outbox_command_lists_and_drops_a_refused_event() -> None:
    broker = refusing(KafkaError.MSG_SIZE_TOO_LARGE, b"a1")
    relay, refused, behind = Relay(broker.make_producer), write("a1"), write("a2")
    drain(relay)
    assert outbox().startswith(f"{refused}: topic orders, key a, 2 bytes, 1 behind it: ")
    with pytest.raises(CommandError, match=f"{behind} is not the id of a refused event"):
        outbox("--drop", str(behind))
    assert outbox("--drop", str(refused)) == "a1\n"
    drain(relay)
    assert (broker.values("a"), unsent()) == (["a2"], [])


def test_a_forbidden_topic_is_named_and_starves_no_other(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(relay_rows, "BATCH_ROWS", 2)
    monkeypatch.setattr(refusals, "TOPIC_RETRY_SECONDS", 0)
    forbidden = KafkaError(KafkaError.TOPIC_AUTHORIZATION_FAILED)
    broker = FakeBroker(refuse=lambda sent: forbidden if sent.topic == "secrets" else None)
    relay = Relay(broker.make_producer)
    for value in ("a1", "b1", "c1", "d1", "a2"):
        write(value, "secrets")
    write("e1")
    drain(relay)
    assert [sent.value for sent in broker.log] == [b"e1"]
    assert "4 refused by secrets: this client may not write" in (relay.problem() or "")
    broker.refuse = lambda sent: None
    drain(relay)
    assert (broker.values("a"), unsent(), relay.problem()) == (["a1", "a2"], [], None)


@on_sqlite
def test_oversized_event_or_invalid_topic_is_rejected_in_its_transaction(settings: Any) -> None:
    def place(size: int, topic: str = "orders") -> None:
        with transaction.atomic():
            # This character takes three bytes in UTF-8.
            publish(NewEvent("order.placed", 7, {"item": "차" * (size // 3)}, topic=topic))

    with pytest.raises(BadEvent, match=r"data: the event has 1,100,\d+ bytes.*message\.max\.bytes"):
        place(1_100_000)
    for topic in ("", "..", "my orders", "주문", "o" * 250):
        with pytest.raises(ValueError, match="the name of a topic"):
            place(3, topic)
    assert OutboxEvent.objects.count() == 0
    place(999_000)
    settings.KAFKA_OPTIONS = {"message.max.bytes": "2000000"}
    place(1_100_000)
    assert OutboxEvent.objects.count() == 2


@pytest.fixture
def admin(settings: Any) -> Iterator[AdminClient]:
    """An admin client of a real broker that auto-creates topics on request. The relay is configured not to request that."""
    with BrokerThread() as broker:
        settings.KAFKA_BOOTSTRAP_SERVERS, settings.OUTBOX_CREATES_TOPICS = broker.bootstrap_servers, False
        yield AdminClient({"bootstrap.servers": broker.bootstrap_servers})


def records(bootstrap_servers: str, topic: str) -> list[Any]:
    consumer = Consumer({"bootstrap.servers": bootstrap_servers, "group.id": "reader"})
    try:
        end = consumer.get_watermark_offsets(TopicPartition(topic, 0), timeout=30)[1]
        consumer.assign([TopicPartition(topic, 0, 0)])
        return consumer.consume(end, timeout=30)
    finally:
        consumer.close()


def drain_until(relay: Relay, left: list[str]) -> None:
    wait_until(lambda: relay._run_once(threading.Event()) == 0 and unsent() == left, f"only {left} to be unsent")


@pytest.mark.full
@on_sqlite
def test_only_the_oversized_events_of_a_rejected_batch_wait_on_a_real_broker(admin: AdminClient, settings: Any) -> None:
    admin.create_topics([NewTopic("orders", 1, config={"max.message.bytes": "2000"})])["orders"].result(30)
    # b1 exceeds the producer's limit, and a2 the topic's. c1 and d1 fit alone, but not in one batch.
    for value, size in (("a1", 0), ("b1", 1_100_000), ("a2", 3000), ("a3", 0), ("b2", 0), ("c1", 1500), ("d1", 1500), ("c2", 0)):
        write(value, size=size)
    relay = Relay()
    drain_until(relay, ["b1", "a2", "a3", "b2"])
    found = records(settings.KAFKA_BOOTSTRAP_SERVERS, "orders")
    assert sorted(message.value().strip() for message in found) == [b"a1", b"c1", b"c2", b"d1"]
    assert found[0].headers() == [("content-type", b"application/cloudevents+json; charset=UTF-8")]
    assert [(group.error, group.count) for group in refusals.summary()] == [("MSG_SIZE_TOO_LARGE", 2)]


@pytest.mark.full
@on_sqlite
def test_a_deleted_topic_is_named_and_not_created_and_its_events_wait(
    admin: AdminClient, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(refusals, "TOPIC_RETRY_SECONDS", 0.2)
    monkeypatch.setattr(module, "METADATA_REFRESH_MS", 500)
    for future in admin.create_topics([NewTopic("orders", 1), NewTopic("parcels", 1)]).values():
        future.result(30)
    relay = Relay()
    write("a1")
    drain_until(relay, [])
    admin.delete_topics(["orders"])["orders"].result(30)
    write("a2")
    write("a3")
    write("a parcel", "parcels")
    drain_until(relay, ["a2", "a3"])
    # The first attempt may end with a transient error, when the client loses the partition in the middle of a request.
    refused = "1 refused by orders: the topic does not exist"
    wait_until(lambda: relay._run_once(threading.Event()) == 0 and refused in (relay.problem() or ""), "the refusal")
    assert unsent() == ["a2", "a3"]
    assert "orders" not in admin.list_topics(timeout=30).topics
    admin.create_topics([NewTopic("orders", 1)])["orders"].result(30)
    drain_until(relay, [])
    assert [message.value() for message in records(settings.KAFKA_BOOTSTRAP_SERVERS, "orders")] == [b"a2", b"a3"]
    assert relay.problem() is None


@pytest.mark.ci
@pytest.mark.parametrize(
    ("topic", "key", "value"),
    [
        (tasks.QUEUE, "t", b"not JSON \xff"),
        (tasks.QUEUE, "t", b"[]"),
        (tasks.QUEUE, "t", b'{"task": "without arguments"}'),
        ("orders", "(hash)0", b"not JSON"),  # With a hashed key, the relay must parse the value to find the real key.
    ],
)
def test_a_damaged_row_stops_no_other_and_is_shown_and_dropped(
    topic: str, key: str, value: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    sent: list[str] = []
    monkeypatch.setattr(jobs, "send", lambda name, *_: sent.append(name))
    broker, damaged = FakeBroker(), OutboxEvent.objects.create(topic=topic, key=key, value=value).id
    with transaction.atomic():
        tasks.enqueue("good")
    write("a1")
    relay = Relay(broker.make_producer)
    assert relay.drain_once(60) == 3
    assert (sent, broker.values("a"), relay.problem()) == (["good"], ["a1"], None)
    assert "1 refused by" in str(relay.warning())
    assert re.fullmatch(rf"{damaged}: topic .* sending it raises \w+Error: .*\n", outbox())
    assert outbox("--drop", str(damaged)) == value.decode(errors="backslashreplace") + "\n"
    assert (unsent(), outbox()) == ([], "no event is refused\n")


@on_sqlite
@pytest.mark.parametrize("value", ["a text", 7])
def test_a_value_of_another_type_is_not_sent(value: object) -> None:
    broker, damaged = FakeBroker(), write("a1")
    write("b1")
    with connection.cursor() as cursor:
        cursor.execute("UPDATE outbox_event SET value = %s, created_at = '2026-99-99 00:00:00' WHERE id = %s", [value, damaged])
    drain(Relay(broker.make_producer))
    assert [sent.value for sent in broker.log] == [b"b1"]
    assert outbox().startswith(f"{damaged}: ") and outbox("--drop", str(damaged)) == f"{value}\n"


@pytest.mark.parametrize("code", [KafkaError._MSG_TIMED_OUT, KafkaError.UNKNOWN])
@pytest.mark.full
def test_a_topic_that_keeps_failing_is_refused_unless_the_whole_cluster_is_down(
    code: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(relay_rows, "BATCH_ROWS", 2)
    monkeypatch.setattr(failing_topics, "FAILING_SECONDS", 0.0)
    monkeypatch.setattr(module, "BACK_OFF_SECONDS", (0.0,))
    broker, first = refusing(code, b"a1"), write("a1")
    for value in ("a2", "a3"):
        write(value)
    write("b1", "parcels")
    relay, broker.is_down = Relay(broker.make_producer), True
    drain(relay)
    assert outbox() == "no event is refused\n"
    broker.is_down = False
    drain(relay)
    assert unsent() == ["a1", "a2", "a3"] and "min.insync.replicas" in outbox()
    outbox("--drop", str(first))
    drain(relay)
    assert (unsent(), relay.problem()) == ([], None)


@on_sqlite
def test_a_clock_that_is_set_back_does_not_postpone_a_retry(monkeypatch: pytest.MonkeyPatch) -> None:
    row = OutboxEvent.objects.get(id=write("a1"))
    refusals.mark({row: "INVALID_RECORD"})
    assert selection.sendable(limit=10) == []
    earlier = timezone.now() - timedelta(hours=1)
    monkeypatch.setattr(timezone, "now", lambda: earlier)
    assert selection.sendable(limit=10) == [row]


@on_sqlite
def test_outbox_command_lists_the_oldest_rows_and_counts_the_others(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("servicekit.outbox.management.commands.outbox.LISTED_MAX", 1)
    ids = [write(value) for value in ("a1", "b1", "c1")]
    drain(Relay(refusing(KafkaError.INVALID_RECORD, b"a1", b"b1", b"c1").make_producer))
    oldest, others = outbox().splitlines()
    assert oldest.startswith(f"{ids[0]}: topic orders, key a")
    assert others == "and 2 more"
