"""Every valid CloudEvent reaches a handler or a decoder, and a record that is no CloudEvent is never skipped as if it were one.

`decode(record, handled types)` returns the event for the handlers. BadEvent makes a dead letter, and UnknownType skips it.
The rules are those of CloudEvents 1.0, its JSON format and its Kafka binding.
"""

import base64
import json
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

import pytest
from servicekit.envelope import BadEvent, UnknownType
from servicekit.inbox import Record, decoders, decodes, plain_json
from servicekit.inbox.decoders import decode

PLACED = {"specversion": "1.0", "id": "1", "source": "/till", "type": "order.placed"}
TYPES = {"order.placed"}
Mode = Callable[..., Record]


@pytest.fixture(autouse=True)
def no_decoders(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(decoders, "_decoders", {})


def whole(content_type: str = "application/cloudevents+json", **fields: Any) -> Record:
    return Record("orders", json.dumps(PLACED | fields).encode(), b"7", {"content-type": content_type.encode()})


def structured(payload: bytes = b"{}", **attributes: Any) -> Record:
    return whole(data_base64=base64.b64encode(payload).decode(), **attributes)


def binary(payload: bytes = b"{}", datacontenttype: str | None = None, **attributes: Any) -> Record:
    headers = {f"ce_{name}": str(value).encode() for name, value in (PLACED | attributes).items()}
    return Record("orders", payload, b"7", headers | ({"content-type": datacontenttype.encode()} if datacontenttype else {}))


in_both_modes = pytest.mark.parametrize("mode", [structured, binary])


@in_both_modes
@pytest.mark.parametrize("value", ["1.0", "", "٣", "9" * 5000, 0, -1, True], ids=lambda value: repr(value)[:8])
def test_a_version_that_means_something_else_is_absent(mode: Mode, value: object) -> None:
    event = decode(mode(dataversion=value, aggregateversion=value), TYPES)
    assert (event.dataversion, event.aggregateversion) == (1, None)


@pytest.mark.parametrize("value", [17, True, "", None])
def test_an_extension_that_is_no_text_is_absent(value: object) -> None:
    event = decode(whole(aggregate=value, causationid=value, correlationid=value, republished=value, other=value), TYPES)
    assert (event.aggregate, event.causationid, event.republished) == (None, None, None)
    assert isinstance(event.correlationid, str) and event.correlationid


@in_both_modes
def test_a_version_may_be_a_text_of_digits(mode: Mode) -> None:
    event = decode(mode(dataversion="2", aggregateversion=str(2**64)), TYPES)
    assert (event.dataversion, event.aggregateversion) == (2, 2**64)


@in_both_modes
def test_nulls_that_java_has_turned_into_texts_are_absent(mode: Mode) -> None:
    event = decode(mode(aggregate="null", aggregateversion="null", causationid="null"), TYPES)
    assert (event.aggregate, event.aggregateversion, event.causationid) == (None, None, None)


@pytest.mark.parametrize("data", [[{"item": "차"}], [], "tea", "", '{"no": "object"}', 0, 1.5, False])
def test_data_may_be_any_json_value(data: object) -> None:
    for record in (whole(data=data), binary(json.dumps(data).encode()), binary(json.dumps(data).encode(), "application/json")):
        found = decode(record, TYPES).data
        assert (found, type(found)) == (data, type(data))


def test_data_that_is_null_or_absent_is_an_empty_dict() -> None:
    for record in (whole(), whole(data=None), binary(b"null"), binary(b""), binary(b"", "application/json")):
        assert decode(record, TYPES).data == {}


@in_both_modes
@pytest.mark.parametrize(
    ("content_type", "payload", "data"),
    [
        ("Application/JSON ; charset=utf-8", b"[1]", [1]),
        ("application/vnd.order+json", b"7", 7),
        ("text/json; charset=UTF-16", '"차"'.encode("utf-16"), "차"),
        ("application/json-seq", b"[1]", b"[1]"),
        ("text/plain", "차 7".encode(), "차 7"),
        ("text/plain", b"7", "7"),
        ('TEXT/csv; header=present; Charset="ISO-8859-1"', b"caf\xe9", "café"),
        ("text/plain", b"caf\xe9", b"caf\xe9"),
        ("text/plain; charset=unknown", b"tea", b"tea"),
        ("application/xml", b"<tea/>", b"<tea/>"),
        ("application/protobuf", b"", b""),
        ("application/octet-stream", b"7", b"7"),
        ("application/octet-stream", b'{"item": "tea"}', {"item": "tea"}),
        (None, b"\x08\xff", b"\x08\xff"),
    ],
)
def test_bytes_are_read_as_their_media_type_says(mode: Mode, content_type: str | None, payload: bytes, data: object) -> None:
    assert decode(mode(payload, datacontenttype=content_type), TYPES).data == data


@in_both_modes
@pytest.mark.parametrize(
    ("text", "time"),
    [
        ("2026-03-01t09:00:00z", datetime(2026, 3, 1, 9, tzinfo=UTC)),
        ("2026-03-01T09:00:00-00:00", datetime(2026, 3, 1, 9, tzinfo=UTC)),
        ("2026-03-01T18:00:00.123456789+09:00", datetime(2026, 3, 1, 9, 0, 0, 123_456, tzinfo=UTC)),
        ("2016-12-31T23:59:60Z", datetime(2016, 12, 31, 23, 59, 59, 999_999, tzinfo=UTC)),
        ("2016-12-31T15:59:60.5-08:00", datetime(2016, 12, 31, 23, 59, 59, 999_999, tzinfo=UTC)),
        ("0000-01-01T00:00:00Z", datetime(1, 1, 1, tzinfo=UTC)),
    ],
)
def test_every_time_of_rfc_3339_is_read(mode: Mode, text: str, time: datetime) -> None:
    assert decode(mode(time=text), TYPES).time == time


@in_both_modes
def test_attributes_are_not_percent_decoded(mode: Mode) -> None:
    event = decode(mode(id="50%25", source="/my%20till", subject="차 100%"), TYPES)
    assert (event.id, event.source, event.subject) == ("50%25", "/my%20till", "차 100%")


@pytest.mark.parametrize("has_decoder", [False, True])
def test_the_content_type_of_a_whole_event_is_case_insensitive(has_decoder: bool) -> None:
    if has_decoder:
        decodes("orders")(lambda record: None)
    record = whole("Application/CloudEvents+JSON;charset=utf-8", data={"item": "tea"}, dataversion="1.0")
    record.headers = {**binary().headers, **record.headers}  # The binding allows these in structured mode too.
    assert decode(record, TYPES).data == {"item": "tea"}


@pytest.mark.parametrize(
    "record",
    [
        whole(data=[1]),
        whole(data="<tea/>", datacontenttype="application/xml"),
        structured(b"\x08\x07"),
        binary(b"\x08\x07"),
    ],
)
def test_a_decoder_gets_an_event_whose_data_is_no_object_and_keeps_its_identity(record: Record) -> None:
    decodes("orders")(lambda record: record.event(None, record.value))
    event = decode(record, TYPES)
    assert (event.id, event.source, event.type, event.data) == ("1", "/till", "order.placed", record.value)


@pytest.mark.parametrize("record", [whole(specversion="0.3"), whole("application/cloudevents+avro")])
def test_another_version_or_format_of_cloudevents_goes_to_the_decoder(record: Record) -> None:
    decodes("orders")(lambda record: record.event("order.placed", "decoded"))
    assert decode(record, TYPES).data == "decoded"


@pytest.mark.parametrize(("record", "data"), [(whole(data=[1]), [1]), (binary(b"[1]"), [1]), (structured(b"\xff"), b"\xff")])
def test_plain_json_passes_on_a_cloudevent_whose_data_is_no_object(record: Record, data: object) -> None:
    decodes("orders")(plain_json)
    event = decode(record, TYPES)
    assert (event.id, event.source, event.data) == ("1", "/till", data)


@pytest.mark.parametrize("has_decoder", [False, True])
@pytest.mark.parametrize(
    ("record", "field"),
    [
        (whole(id=""), "id"),
        (whole(type=""), "type"),
        (whole(time="2026-03-01T09:00:61Z"), "time"),
        (whole(data_base64="not Base64"), "data_base64"),
        (whole(data_base64=7), "data_base64"),
        (whole(data_base64="AA==", data={}), "data"),
        (structured(b"{", datacontenttype="application/json"), "body"),
    ],
)
def test_an_invalid_event_is_a_dead_letter_that_no_decoder_can_skip(record: Record, field: str, has_decoder: bool) -> None:
    if has_decoder:
        decodes("orders")(lambda record: None)
    with pytest.raises(BadEvent) as caught:
        decode(record, TYPES)
    assert caught.value.field == field


@pytest.mark.parametrize("more", [{}, {"specversion": None}, {"specversion": 1}, {"id": "1", "source": "shop"}])
def test_plain_json_with_a_field_type_is_a_dead_letter(more: dict[str, object]) -> None:
    value = json.dumps({"event": "order.placed", "type": "express", **more}).encode()
    with pytest.raises(BadEvent, match=r"specversion: .* give it a decoder"):
        decode(Record("orders", value), TYPES)


@in_both_modes
def test_a_cloudevent_without_a_handler_is_skipped(mode: Mode) -> None:
    with pytest.raises(UnknownType):
        decode(mode(b"\xff", type="order.paid", time="yesterday"), TYPES)
