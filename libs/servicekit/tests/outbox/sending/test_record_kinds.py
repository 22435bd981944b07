"""Tests that the relay sends records with headers, bare records and tombstones to a real broker, and that the inbox reads them.

`kafka` is a broker that tests share, and `topic` a new topic with three partitions there.
"""

import io
import json
from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import replace
from typing import Any

import pytest
from confluent_kafka import Message
from django.core.management import call_command
from django.db import transaction
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from servicekit.consuming.log_ends import log_ranges, reader
from servicekit.consuming.runner import GroupConsumer
from servicekit.envelope import BadEvent, Envelope
from servicekit.inbox.handling import Inbox
from servicekit.outbox import refusals
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import NewEvent, now, publish_all
from servicekit.outbox.records import Record, record_of
from servicekit.outbox.sending import selection
from servicekit.outbox.sending.relay import Relay
from servicekit.telemetry import tracer, tracing
from servicekit.upkeep.republishing.reading import records
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [pytest.mark.ci, pytest.mark.usefixtures("database")]
on_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
PLACED = NewEvent("order.placed", 7, {"item": "차"})
BARE = replace(PLACED, bare=True)
TOMBSTONE = NewEvent("order.deleted", 7, None, tombstone=True)
# Release 1.3.0 has written these rows. The second has a hashed key.
LONG_SUBJECT = "x" * 65
ROWS_OF_1_3_0 = {
    "7": '{"specversion":"1.0","id":"d29637bd-72cd-42c7-8b6d-cac6ef1291cd","source":"shop","type":"order.placed","dataversion":1,'
    '"time":"2027-01-05T04:03:05.637Z","subject":"7","aggregate":null,"aggregateversion":null,'
    '"correlationid":"1f2723da-549c-4391-a709-40684e9554b3","causationid":null,"data":{"item":"차","outbox":1}}',
    "(hash)c65cc1fb3d5a25c8a59454831f10b91cd7ff1c74": '{"specversion":"1.0","id":"b8a0030b-376c-4b41-863d-3643768596a3",'
    f'"source":"shop","type":"order.placed","dataversion":1,"time":"2027-01-05T04:03:05.637Z","subject":"{LONG_SUBJECT}",'
    '"aggregate":null,"aggregateversion":null,"correlationid":"c470c874-b46e-41a6-96c7-c9c0d595cb53","causationid":null,'
    '"data":{"item":"tea"}}',
}


@pytest.fixture
def relay(kafka: Any, settings: Any) -> Iterator[Relay]:
    settings.KAFKA_BOOTSTRAP_SERVERS = kafka.bootstrap_servers
    relay = Relay()
    yield relay
    relay._drop_producer()
    relay._pipelining._drop_producer()


def write(topic: str, *events: NewEvent) -> None:
    with transaction.atomic():
        publish_all([(replace(event, topic=topic), now()) for event in events])


def as_record(message: Message) -> Record:
    headers = dict(message.headers())
    assert len(headers) == len(message.headers()), "a header is repeated"
    return Record(message.topic(), message.key(), message.value(), headers)


def read(kafka: Any, topic: str) -> list[Record]:
    with closing(reader(kafka.bootstrap_servers, "test", tells_end=True)) as consumer:
        return [as_record(message) for _, message in records(consumer, log_ranges(consumer, [topic], TIMEOUT_SECONDS))]


@pytest.mark.full
@pytest.mark.parametrize("subject", ["7", "차" * 100], ids=["short", "hashed"])
@pytest.mark.parametrize("repeats", [1, 3], ids=["one at a time", "pipelined"])
def test_all_kinds_of_records_of_a_key_arrive_in_order(kafka: Any, topic: str, relay: Relay, subject: str, repeats: int) -> None:
    events = [replace(PLACED, headers={"signature": b"\0\xff"}), replace(BARE, data=b""), TOMBSTONE, BARE] * repeats
    write(topic, *(replace(event, subject=subject) for event in events))
    assert relay.drain_once() == len(events)
    assert (relay._pipelining._producer is not None) == (repeats > 1)
    found = read(kafka, topic)
    assert found == [record_of(row) for row in OutboxEvent.objects.order_by("id")]
    assert [record.value for record in found[1:4]] == [b"", None, '{"item":"차"}'.encode()]
    assert {record.key for record in found} == {subject.encode()}


@pytest.mark.full
def test_unsent_rows_of_1_3_0_are_sent_as_that_release_did(kafka: Any, topic: str, relay: Relay) -> None:
    OutboxEvent.objects.bulk_create(OutboxEvent(topic=topic, key=key, value=text.encode()) for key, text in ROWS_OF_1_3_0.items())
    assert relay.drain_once() == 2
    headers = {"content-type": b"application/cloudevents+json; charset=UTF-8"}
    texts = zip(["7", LONG_SUBJECT], ROWS_OF_1_3_0.values(), strict=True)
    expected = [Record(topic, key.encode(), text.encode(), headers) for key, text in texts]
    assert sorted(read(kafka, topic), key=lambda record: record.key) == expected


@on_sqlite
def test_the_inbox_handles_a_bare_event_once_that_was_sent_twice(kafka: Any, topic: str, relay: Relay, running: Any) -> None:
    write(topic, BARE, BARE)
    relay.drain_once()
    OutboxEvent.objects.update(sent_at=None)
    write(topic, replace(BARE, data={"item": "last"}, aggregate=("order", 10**18 - 1)))
    relay.drain_once()
    assert len(read(kafka, topic)) == 5
    handled: list[Envelope] = []
    with running(GroupConsumer(kafka.bootstrap_servers, topic, [topic], Inbox({"order.placed": [handled.append]}))):
        wait_until(lambda: any(event.aggregateversion == 10**18 - 1 for event in handled), "the last event")
    assert [(event.source, event.subject, event.data["item"]) for event in handled] == [
        ("sample_service", "7", item) for item in ("차", "차", "last")
    ]


@on_sqlite
def test_the_header_traceparent_names_the_send_span_or_is_the_callers(
    kafka: Any, topic: str, relay: Relay, monkeypatch: pytest.MonkeyPatch
) -> None:
    exporter = InMemorySpanExporter()
    monkeypatch.setattr(tracer, "BatchSpanProcessor", lambda _: SimpleSpanProcessor(exporter))
    monkeypatch.setattr(tracing, "tracer", tracer.Tracer("shop", "worker", ["console"]))
    with_own_context = replace(BARE, headers={"traceparent": "the caller's"})
    write(topic, with_own_context)
    with tracing.span("request", "SERVER", {}):
        write(topic, with_own_context, TOMBSTONE)
    relay.drain_once()
    request, *sends = exporter.get_finished_spans()
    untraced, *traced = [record.headers["traceparent"].decode() for record in read(kafka, topic)]
    assert untraced == "the caller's"
    assert [span.parent.span_id for span in sends] == [request.context.span_id] * 2
    assert [int(header.split("-")[2], 16) for header in traced] == [span.context.span_id for span in sends]


@pytest.mark.full
@on_sqlite
@pytest.mark.parametrize("large", [{"data": bytes(19_000)}, {"headers": {"note": "x" * 19_000}}], ids=["value", "header"])
def test_the_largest_record_that_publish_accepts_can_be_sent(
    kafka: Any, topic: str, relay: Relay, settings: Any, large: dict[str, Any]
) -> None:
    settings.REPUBLISH = "has a position table"  # The relay adds a header then.
    event = replace(BARE, **large)

    def accepts(limit: int) -> bool:
        settings.KAFKA_OPTIONS = {"message.max.bytes": limit}
        with suppress(BadEvent):
            write(topic, event)
        return OutboxEvent.objects.exists()

    assert next(limit for limit in range(19_000, 21_000) if accepts(limit)) > 19_000
    relay.drain_once()
    assert len(read(kafka, topic)) == 1


@on_sqlite
def test_headers_count_towards_the_size_of_a_batch() -> None:
    write("orders", *[replace(TOMBSTONE, headers={"note": "x" * 10_000})] * 3)
    assert len(selection.sendable(10, bytes_max=15_000)) == 2


@on_sqlite
def test_dropping_a_row_prints_its_mode_headers_and_payload() -> None:
    write("orders", replace(BARE, data=b"\xff\xff\xff", headers={"tenant": "acme"}))
    row, output = OutboxEvent.objects.get(), io.StringIO()
    refusals.mark({row: "INVALID_RECORD"})
    call_command("outbox", "--drop", str(row.id), stdout=output)
    printed = json.loads(output.getvalue())
    assert (printed["outbox"], printed["data_base64"]) == ({"mode": "bare", "headers": {"tenant": "acme"}}, "////")
    assert not OutboxEvent.objects.exists()
