"""Tests encoding and decoding events in the CloudEvents format. `BadEvent.field` must name the field that is invalid.

KINDS is the registry of event types, with their schemas and supported versions. The second argument of `decode` has the types
that the consumer handles. The extension attributes `aggregate` and `aggregateversion` name the changed object and its version.
"""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta, timezone
from importlib.resources import files
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from servicekit.envelope import BadEvent, Envelope, NewerVersion, UnknownType, decode, encode, format_time

SAMPLE: dict[str, Any] = json.loads(files("board_events").joinpath("samples/article.created.v1.json").read_text(encoding="utf-8"))
DATA: dict[str, Any] = SAMPLE["data"]


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"specversion": "0.3"}, "specversion"),
        ({"id": ""}, "id"),
        ({"id": 7}, "id"),
        ({"type": None}, "type"),
        ({"time": "yesterday"}, "time"),
        ({"time": "2026-03-01T00:00:00"}, "time"),
        ({"dataversion": True}, "dataversion"),
        ({"aggregateversion": 0}, "aggregateversion"),
        ({"causationid": 5}, "causationid"),
        ({"data": None}, "data"),
        ({"data": DATA | {"article_id": 5}}, "data.article_id"),
        ({"data": DATA | {"version": 0}}, "data.version"),
        ({"data": []}, "data"),
    ],
)
def test_a_bad_field_is_named(change: dict[str, Any], field: str) -> None:
    with pytest.raises(BadEvent) as caught:
        decode(json.dumps(SAMPLE | change).encode())
    assert caught.value.field == field


@pytest.mark.parametrize("value", [None, b"", b"\xff", b"[]", b'"text"', b"[" * 100_000])
def test_value_that_is_not_a_json_object_is_a_bad_body(value: bytes | None) -> None:
    with pytest.raises(BadEvent) as caught:
        decode(value)
    assert caught.value.field == "body"


def test_unknown_type_raises_unknown_type() -> None:
    with pytest.raises(UnknownType) as caught:
        decode(json.dumps(SAMPLE | {"type": "article.pinned", "data": {}}).encode())
    assert caught.value.type == "article.pinned"


def test_unhandled_type_is_skipped_before_its_data_is_validated() -> None:
    with pytest.raises(UnknownType):
        decode(json.dumps(SAMPLE | {"data": {}, "dataversion": 99}).encode(), {"article.liked"})


def test_newer_version_raises_newer_version_whatever_its_data() -> None:
    """It is no bad event: a newer release can read it."""
    with pytest.raises(NewerVersion, match=r"version 2 of article\.created"):
        decode(json.dumps(SAMPLE | {"dataversion": 2, "data": {"anything": 1}}).encode())


def test_a_publisher_cannot_encode_what_its_schema_forbids() -> None:
    good = decode(json.dumps(SAMPLE).encode())
    good.data["title"] = ""
    with pytest.raises(BadEvent, match=r"data\.title"):
        encode(good)


@pytest.mark.parametrize(
    "change",
    [
        {"created_at": "0Z"},
        {"article_id": "7\n"},
        {"version": 1.0},
        {"content": "a" * 65_537},
        {"title": ""},
    ],
)
def test_invalid_data_field_is_named(change: dict[str, Any]) -> None:
    with pytest.raises(BadEvent) as caught:
        decode(json.dumps(SAMPLE | {"data": DATA | change}).encode())
    assert caught.value.field == f"data.{next(iter(change))}"


def test_subject_must_equal_the_id_in_the_data() -> None:
    user = json.loads(files("board_events").joinpath("samples/user.created.v1.json").read_text(encoding="utf-8"))
    for sample in (SAMPLE, user):
        with pytest.raises(BadEvent) as caught:
            decode(json.dumps(sample | {"subject": "8"}).encode())
        assert caught.value.field == "subject"


@pytest.mark.parametrize("missing", ["specversion", "id", "source", "type", "dataversion", "time", "subject", "aggregate"])
def test_a_missing_field_is_named(missing: str) -> None:
    with pytest.raises(BadEvent) as caught:
        decode(json.dumps({name: value for name, value in SAMPLE.items() if name != missing}).encode())
    assert caught.value.field == missing


def test_type_without_a_schema_accepts_any_object_as_data() -> None:
    """It needs no aggregate, and may have any version."""
    plain = {name: value for name, value in SAMPLE.items() if not name.startswith("aggregate")}
    plain |= {"type": "order.placed", "dataversion": 9, "data": {"total": 5}}
    found = decode(json.dumps(plain).encode(), {"order.placed"})
    assert (found.data, found.dataversion, found.aggregate, found.aggregateversion) == ({"total": 5}, 9, None, None)
    assert decode(encode(found), {"order.placed"}) == found
    with pytest.raises(BadEvent, match="subject: a text is needed"):
        encode(replace(found, subject=""))
    for field, value in (("data", [5]), ("aggregateversion", 0), ("aggregate", 5), ("correlationid", 5), ("source", None)):
        with pytest.raises(BadEvent) as caught:
            encode(replace(found, **{field: value}))
        assert caught.value.field == field


def test_absent_attributes_are_left_out() -> None:
    event = Envelope("1", "shop", "order.placed", 1, datetime.now(UTC), "7", None, None, "request", {"note": None})
    fields = json.loads(encode(event))
    assert None not in fields.values()
    assert fields["data"] == {"note": None}


@pytest.mark.parametrize(("version", "written"), [(2**31 - 1, 2**31 - 1), (2**31, "2147483648"), (10**30, str(10**30))])
def test_version_of_over_32_bits_is_written_as_a_text(version: int, written: int | str) -> None:
    event = replace(decode(json.dumps(SAMPLE).encode()), aggregateversion=version)
    assert json.loads(encode(event))["aggregateversion"] == written
    assert decode(encode(event)) == event
    assert decode(json.dumps(SAMPLE | {"aggregateversion": version}).encode()) == event  # Release 1.4.0 writes a number.


def test_fields_of_a_newer_publisher_are_left_out() -> None:
    newer = SAMPLE | {"traceparent": "00-1-1-01", "data": DATA | {"view_count": 5}}
    assert decode(json.dumps(newer).encode()) == decode(json.dumps(SAMPLE).encode())


def test_a_publisher_cannot_add_fields_that_its_schema_does_not_have() -> None:
    good = decode(json.dumps(SAMPLE).encode())
    good.data["view_count"] = 5
    with pytest.raises(BadEvent, match="view_count"):
        encode(good)


def test_half_of_a_surrogate_pair_is_a_bad_body() -> None:
    with pytest.raises(BadEvent) as caught:
        decode(json.dumps(SAMPLE | {"data": DATA | {"title": "\ud800"}}).encode())
    assert caught.value.field == "body"


def test_error_message_is_truncated() -> None:
    with pytest.raises(BadEvent) as caught:
        decode(json.dumps(SAMPLE | {"data": DATA | {"title": "a" * 100_000}}).encode())
    assert len(str(caught.value)) <= 300


def test_times_are_in_utc_to_the_millisecond() -> None:
    seoul = datetime(2026, 3, 1, 9, 0, 0, 123_999, tzinfo=timezone(timedelta(hours=9)))
    assert format_time(seoul) == "2026-03-01T00:00:00.123Z"


JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
    max_leaves=5,
)


@pytest.mark.ci
@given(st.dictionaries(st.sampled_from([*SAMPLE, "more"]), JSON), st.dictionaries(st.sampled_from([*DATA, "more"]), JSON))
def test_arbitrary_fields_either_round_trip_or_raise_a_documented_error(fields: dict[str, Any], data: dict[str, Any]) -> None:
    changed = SAMPLE | {"data": DATA | data} | fields
    try:
        found = decode(json.dumps(changed).encode())
    except (BadEvent, UnknownType, NewerVersion):
        return
    assert decode(encode(found)) == found


@given(st.binary(max_size=200))
def test_arbitrary_bytes_raise_bad_event(value: bytes) -> None:
    with pytest.raises(BadEvent):
        decode(value)


@given(st.text(min_size=1, max_size=200).filter(str.strip), st.text(max_size=500))
def test_arbitrary_texts_round_trip(title: str, content: str) -> None:
    event = decode(json.dumps(SAMPLE).encode())
    event.data.update(title=title, content=content)
    assert decode(encode(event)) == event


def test_an_envelope_can_be_built_with_the_type_of_its_data() -> None:
    fields = ("id", "shop", "order.placed", 1, datetime.now(UTC), "7", None, None, "request", {"order_id": "7"})
    assert Envelope[dict](*fields) == Envelope(*fields)
