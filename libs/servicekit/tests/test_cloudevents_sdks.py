"""The CloudEvents SDKs for Java and Python forward our events unchanged, and we read theirs, in both modes of the Kafka binding.

`sent(event)` is the record that the relay sends for an event, and `received(record)` is the event that a handler gets. Java's SDK
runs in `java/Forwarder.java`, once for all tests. The fixture `kafka_jars` skips them if Java is missing.
"""

import base64
import json
import os
import subprocess
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from cloudevents.core.bindings import kafka as binding
from cloudevents.core.v1.event import CloudEvent
from event_histories import History
from peers import java
from peers.fixtures import jars  # noqa: F401 - the fixture kafka_jars
from servicekit.envelope import KINDS, Envelope
from servicekit.inbox import Record
from servicekit.inbox.decoders import decode
from servicekit.outbox.publishing import NewEvent, outbox_row
from servicekit.outbox.records import record_of

FORWARDER = Path(__file__).with_name("java") / "Forwarder.java"
JAVA_TIMEOUT_SECONDS = 120
TIME = datetime(2026, 3, 1, 9, 0, 0, 123_000, tzinfo=UTC)
PLACED = NewEvent("order.placed", "차 7%20", {"item": "차", "id": 2**63, "price": 1.1, "note": None}, topic="orders")
CREATED = History("100").create()
OURS = {
    "plain": PLACED,
    "largest integer": replace(PLACED, aggregate=("order", 2**31 - 1)),
    "milliseconds as version": replace(PLACED, aggregate=("order", 1_767_225_600_000), dataversion=2**31),
    "uri as source": replace(PLACED, source="https://[::1]:8000/가게/my%20till?a=b#c"),
    "headers": replace(PLACED, headers={"tenant": "acme"}, aggregate=("order", 2**64)),
    "bare": replace(PLACED, bare=True, aggregate=("order", 2**53 + 1)),
    "bytes": replace(PLACED, bare=True, data=b"\0\xff"),
    "tombstone": replace(PLACED, tombstone=True, data=None),
    "with a schema": NewEvent(CREATED.type, "100", CREATED.data, aggregate=("article", 2**40)),
}
# A content type, the bytes of the data, and what a handler gets for them.
THEIRS = {
    "object": ("application/json", '{"item":"차"}'.encode(), {"item": "차"}),
    "array": ("application/json", b"[1,2]", [1, 2]),
    "string": ("application/vnd.order+json", b'"tea"', "tea"),
    "number": ("application/json; charset=utf-8", b"1.5", 1.5),
    "null": ("application/json", b"null", {}),
    "absent": (None, None, {}),
    "text": ("text/plain", "차 7".encode(), "차 7"),
    "bytes": ("application/protobuf", b"\x08\xff", b"\x08\xff"),
}
PYTHON_WRITERS = {"structured": binding.to_structured_event, "binary": binding.to_binary_event}
in_both_modes = pytest.mark.parametrize("mode", ["structured", "binary"])


def sent(event: NewEvent) -> Record:
    record = record_of(outbox_row(event, TIME))
    return Record(record.topic, record.value, record.key, record.headers)


def received(record: Record) -> Envelope:
    return decode(record, {"order.placed", *KINDS})


@in_both_modes
@pytest.mark.parametrize("name", OURS)
def test_pythons_sdk_forwards_our_event_unchanged(name: str, mode: str) -> None:
    ours = sent(OURS[name])
    message = PYTHON_WRITERS[mode](binding.from_kafka_event(binding.KafkaMessage(dict(ours.headers), ours.key, ours.value)))
    assert received(replace(ours, value=message.value, headers=message.headers)) == received(ours)


@in_both_modes
@pytest.mark.parametrize("name", THEIRS)
def test_an_event_of_pythons_sdk_reaches_a_handler(name: str, mode: str) -> None:
    content_type, payload, data = THEIRS[name]
    attributes = {"id": "50%25", "source": "/my%20till", "type": "order.placed", "subject": "차 7", "time": TIME}
    attributes |= {"dataversion": "1.0", "aggregateversion": 0, "correlationid": 17, "causationid": True}
    attributes |= {"datacontenttype": content_type} if content_type else {}
    message = PYTHON_WRITERS[mode](CloudEvent(attributes, payload))
    event = received(Record("orders", message.value, None, message.headers))
    assert (event.id, event.source, event.subject, event.time, event.data) == ("50%25", "/my%20till", "차 7", TIME, data)
    assert (event.dataversion, event.aggregateversion) == (1, None)


@pytest.fixture(scope="module")
def our_records() -> dict[str, Record]:
    return {name: sent(event) for name, event in OURS.items()}


@pytest.fixture(scope="module")
def from_java(kafka_jars: object, our_records: dict[str, Record]) -> dict[str, Any]:
    """The response of Forwarder.java, which has forwarded OURS and created THEIRS."""
    request = {
        "forward": {name: {"headers": record.headers, "value": record.value} for name, record in our_records.items()},
        "create": {name: {"contentType": content_type, "bytes": payload} for name, (content_type, payload, _) in THEIRS.items()},
    }
    sdk = java.cloudevents_jars()
    classpath = os.pathsep.join(map(str, [java.compiled(FORWARDER, sdk), *sdk]))
    done = subprocess.run(
        ["java", *java.PROGRAM_FLAGS, "-cp", classpath, "Forwarder"],
        input=json.dumps(request, default=lambda value: base64.b64encode(value).decode()).encode(),
        capture_output=True,
        timeout=JAVA_TIMEOUT_SECONDS,
        check=False,
    )
    assert done.returncode == 0, done.stderr.decode()
    return json.loads(done.stdout)


def java_record(written: dict[str, Any], key: bytes | None = None) -> Record:
    value = base64.b64decode(written["value"]) if written["value"] is not None else None
    return Record("orders", value, key, {name: base64.b64decode(text) for name, text in written["headers"].items()})


@pytest.mark.full
@in_both_modes
@pytest.mark.parametrize("name", OURS)
def test_javas_sdk_forwards_our_event_unchanged(
    from_java: dict[str, Any], our_records: dict[str, Record], name: str, mode: str
) -> None:
    ours, written = our_records[name], from_java["forwarded"][name]
    event = received(ours)
    assert received(java_record(written[mode], ours.key)) == event
    assert written["attributes"].get("aggregateversion") == (event.aggregateversion and str(event.aggregateversion))
    assert "null" not in written["attributes"].values()


@pytest.mark.full
@in_both_modes
@pytest.mark.parametrize("name", THEIRS)
def test_an_event_of_javas_sdk_reaches_a_handler(from_java: dict[str, Any], name: str, mode: str) -> None:
    *_, data = THEIRS[name]
    event = received(java_record(from_java["created"][name][mode]))
    assert (event.id, event.source, event.subject, event.data) == ("50%25", "/my%20till", "차 7", data)
    assert (event.time, event.dataversion, event.aggregateversion) == (TIME.replace(microsecond=123_456), 1, None)
