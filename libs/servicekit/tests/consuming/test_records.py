"""Records are CloudEvents: the SDK reads ours, and we read the SDK's in both modes of the Kafka binding.

`open_record(message, handled types)` decodes a Kafka record into an event. In structured mode the value has the whole event as
JSON; in binary mode the attributes are in `ce_` headers. KINDS has this project's event types, which have schemas, and
`History("100").create()` is the event that creates article 100.
"""

import json
from collections.abc import Callable
from datetime import UTC, datetime
from unittest.mock import Mock

import pytest
from cloudevents.core.bindings import kafka as binding
from cloudevents.core.v1.event import CloudEvent
from confluent_kafka import Message
from event_histories import History
from servicekit.consuming.records import open_record
from servicekit.envelope import CONTENT_TYPE, KINDS, BadEvent, UnknownType, encode

TIME = datetime(2026, 3, 1, 9, tzinfo=UTC)
PLACED = {"specversion": "1.0", "id": "1", "source": "/shop", "type": "order.placed"}
TYPES = {"order.placed"}


def record(value: bytes | None, headers: dict[str, bytes], key: bytes | None = None) -> Message:
    timestamp = (1, int(TIME.timestamp() * 1000))
    return Message(topic="orders", key=key, value=value, headers=list(headers.items()), timestamp=timestamp)


def test_the_sdk_reads_our_events() -> None:
    ours = History("100").create()
    found = binding.from_kafka_event(binding.KafkaMessage({"content-type": CONTENT_TYPE.encode()}, b"100", encode(ours)))
    assert (found.get_id(), found.get_subject(), found.get_time(), found.get_data()) == (ours.id, "100", ours.time, ours.data)


@pytest.mark.parametrize("mode", [binding.to_structured_event, binding.to_binary_event])
def test_events_of_the_sdk_are_read_in_both_modes(mode: Callable[[CloudEvent], binding.KafkaMessage]) -> None:
    attributes = PLACED | {"subject": "7", "time": TIME, "datacontenttype": "application/json", "dataversion": 2}
    sent = mode(CloudEvent(attributes, {"item": "차"}))
    found = open_record(record(sent.value, sent.headers, b"another key"), TYPES)
    assert (found.id, found.source, found.subject, found.time) == ("1", "/shop", "7", TIME)
    assert (found.data, found.dataversion) == ({"item": "차"}, 2)


BINARY = {f"ce_{name}": text.encode() for name, text in PLACED.items()}


@pytest.mark.parametrize(("value", "headers"), [(json.dumps(PLACED).encode(), {}), (None, BINARY)])
def test_missing_subject_and_time_default_to_the_records_key_and_timestamp(
    value: bytes | None, headers: dict[str, bytes]
) -> None:
    found = open_record(record(value, headers, b"7"), TYPES)
    assert (found.subject, found.time, found.dataversion, found.data) == ("7", TIME, 1, {})
    assert open_record(record(value, headers), TYPES).subject == ""


def test_data_that_is_not_the_json_it_claims_to_be_is_an_error_only_for_a_handled_type() -> None:
    message = record(b"\xff", BINARY | {"content-type": b"application/json"})
    with pytest.raises(UnknownType):
        open_record(message, {"order.paid"})
    with pytest.raises(BadEvent, match="not JSON"):
        open_record(message, TYPES)


def test_event_type_with_a_schema_needs_its_subject_as_the_key() -> None:
    with pytest.raises(BadEvent, match="the record's key is b'7'"):
        open_record(record(encode(History("100").create()), {}, b"7"), KINDS)


def test_version_header_that_is_no_number_is_an_error_for_a_type_with_a_schema() -> None:
    fields = json.loads(encode(History("100").create())) | {"dataversion": "two"}
    value = json.dumps(fields.pop("data")).encode()
    with pytest.raises(BadEvent, match="dataversion"):
        open_record(record(value, {f"ce_{name}": str(text).encode() for name, text in fields.items()}, b"100"), KINDS)


def test_event_is_read_although_the_client_cannot_decode_the_name_of_a_header() -> None:
    message = Mock(wraps=record(json.dumps(PLACED).encode(), {}))
    message.headers.side_effect = b"\xff".decode
    assert open_record(message, TYPES).type == "order.placed"
