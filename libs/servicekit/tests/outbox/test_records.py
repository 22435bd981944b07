"""Tests the Kafka record that is made of an outbox row: with headers, with a bare payload, as a tombstone, or as 1.3.0 wrote it.

A bare record and a tombstone are CloudEvents in binary mode, which has the event's attributes in headers that begin with `ce_`.
"""

import json
from dataclasses import replace
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

import pytest
from board_events import article
from servicekit.correlation import correlated
from servicekit.envelope import BadEvent, decode
from servicekit.outbox import position_table
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import NewEvent, outbox_row
from servicekit.outbox.records import Record, record_of

TIME = datetime(2026, 3, 1, 9, 0, 0, 123_456, tzinfo=UTC)
PLACED = NewEvent("order.placed", 7, {"item": "차", "total": Decimal("9.90"), "at": TIME}, topic="orders")
DATA = '{"item":"차","total":"9.90","at":"2026-03-01T09:00:00.123Z"}'.encode()
STRUCTURED = {"content-type": b"application/cloudevents+json; charset=UTF-8"}
TOMBSTONE = {"data": None, "tombstone": True}
LIKED = {
    "type": article.LIKED,
    "aggregate": (article.LIKES, 3),
    "data": {"article_id": "7", "user_id": "9", "like_count": 1, "like_version": 3},
}


def row(**changes: Any) -> OutboxEvent:
    with correlated("request-1"):
        return outbox_row(replace(PLACED, **changes), TIME)


def record(**changes: Any) -> Record:
    return record_of(row(**changes))


@pytest.fixture
def attributes(monkeypatch: pytest.MonkeyPatch) -> dict[str, bytes]:
    """The headers of PLACED in binary mode. While a test uses them, all events get the same id."""
    monkeypatch.setattr("uuid.uuid4", lambda: "the-id")
    return {
        "ce_specversion": b"1.0",
        "ce_id": b"the-id",
        "ce_source": b"sample_service",
        "ce_type": b"order.placed",
        "ce_dataversion": b"1",
        "ce_time": b"2026-03-01T09:00:00.123Z",
        "ce_subject": b"7",
        "ce_correlationid": b"request-1",
    }


@pytest.mark.usefixtures("attributes")
def test_headers_do_not_change_the_value() -> None:
    found = record(headers={"tenant": "가게", "signature": bytes(range(256)), "empty": ""})
    assert found.headers == STRUCTURED | {"tenant": "가게".encode(), "signature": bytes(range(256)), "empty": b""}
    assert found.value == record().value == row().value


def test_a_type_with_a_schema_can_have_headers() -> None:
    found = record(**LIKED, headers={"tenant": "acme"})
    assert (decode(found.value).data, found.headers["tenant"]) == (LIKED["data"], b"acme")


def test_a_bare_record_has_only_the_data_in_its_value(attributes: dict[str, bytes]) -> None:
    headers = attributes | {"ce_aggregate": b"order", "ce_aggregateversion": b"3", "content-type": b"application/json"}
    assert record(bare=True, aggregate=("order", 3)) == Record("orders", b"7", DATA, headers)


@pytest.mark.parametrize("payload", [bytes(range(256)), b"", b'{"outbox":1}'], ids=len)
def test_bytes_are_sent_as_they_are(payload: bytes, attributes: dict[str, bytes]) -> None:
    headers = attributes | {"content-type": b"application/octet-stream"}
    assert record(bare=True, data=payload) == Record("orders", b"7", payload, headers)


def test_a_bare_record_can_have_its_own_content_type(attributes: dict[str, bytes]) -> None:
    found = record(bare=True, data=b"\0", headers={"content-type": "application/avro"})
    assert found.headers == attributes | {"content-type": b"application/avro"}


@pytest.mark.parametrize("bare", [False, True])
def test_a_tombstone_has_the_attributes_and_no_value(bare: bool, attributes: dict[str, bytes]) -> None:
    found = record(**TOMBSTONE, bare=bare, headers={"tenant": "acme"})
    assert found == Record("orders", b"7", None, attributes | {"tenant": b"acme"})


@pytest.mark.parametrize("options", [{"headers": {"a": "b"}}, {"bare": True}, {"bare": True, "data": b"\xff"}, TOMBSTONE])
@pytest.mark.parametrize("subject", ["x" * 65, "차" * 5000, "a\0b", "(hash)7"], ids=len)
def test_a_hashed_key_is_restored_and_orders_all_kinds_of_records_together(subject: str, options: dict[str, Any]) -> None:
    new_row = row(subject=subject, **options)
    assert new_row.key == row(subject=subject).key != subject
    assert record_of(new_row).key == subject.encode()


@pytest.mark.parametrize("options", [{"bare": True}, TOMBSTONE])
def test_records_with_equal_values_have_different_digests(options: dict[str, Any]) -> None:
    assert position_table.digest_of_row(row(**options)) != position_table.digest_of_row(row(**options))


@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ({"data": None}, "data: .* say tombstone=True"),
        ({"data": None, "bare": True}, "data: .* say tombstone=True"),
        ({"data": {}, "tombstone": True}, "data: a tombstone needs None, found dict"),
        ({"subject": None, **TOMBSTONE}, "subject: a tombstone needs one"),
        ({"subject": "", **TOMBSTONE}, "subject: a tombstone needs one"),
        ({"data": b"\0"}, "data: .* say bare=True"),
        ({"data": "a text", "bare": True}, "data: a JSON object is needed, found str"),
        ({"data": {"total": float("nan")}, "bare": True}, "data.total: "),
        ({"aggregate": ("order", 10**18), "bare": True}, "aggregateversion: .* at most 18 digits"),
        ({**LIKED, "bare": True}, "type: article.liked is described in KINDS"),
        ({**LIKED, **TOMBSTONE}, "type: article.liked is described in KINDS"),
        ({"headers": [("a", "b")]}, "headers: a dict is needed, found list"),
        *(({"headers": {name: "a"}}, "headers: a name of one or more printable") for name in ("", "a\0b", "\ud800", b"a", 7)),
        *(
            ({"headers": {name: "a"}}, f"headers.{name}: these names are reserved")
            for name in ("ce_id", "CE_type", position_table.HEADER, "redundant-from", "dlt.reason")
        ),
        ({"headers": {"count": 7}}, "headers.count: a str or bytes is needed, found int"),
        ({"headers": {"tenant": None}}, "headers.tenant: a str or bytes is needed, found NoneType"),
        ({"headers": {"tenant": "\ud800"}}, "headers.tenant: it cannot be written in UTF-8"),
        ({"headers": {"content-type": "text/plain"}}, "headers.content-type: only an event with bare=True"),
        ({"headers": {"Content-Type": "text/plain"}, "bare": True}, "headers.Content-Type: .* in lower case"),
        ({"headers": {"content-type": "application/cloudevents+avro"}, "bare": True}, "headers.content-type: the type of the"),
        ({"headers": {"note": "x" * 1_000_000}}, "data: the event has 1,000,"),
        ({"subject": "x" * 500_000, **TOMBSTONE}, "data: the event has 1,000,"),  # The subject is the key, and a header.
    ],
)
def test_bad_input_is_refused_with_its_field(changes: dict[str, Any], error: str) -> None:
    with pytest.raises(BadEvent, match=f"^{error}"):
        row(**changes)


def test_the_size_limit_applies_to_the_record_and_not_to_the_row() -> None:
    large_row = row(bare=True, data=bytes(990_000))
    assert len(large_row.value) > 1_000_000
    assert record_of(large_row).value == bytes(990_000)


def test_a_row_with_options_is_a_cloudevent_too() -> None:
    """A relay of 1.3.0 sends the column as it is, and `manage.py outbox --drop` prints it."""
    stored = row(bare=True, headers={"tenant": "acme"}).value
    assert decode(stored, {"order.placed"}).data == json.loads(DATA)
    assert json.loads(stored)["outbox"] == {"mode": "bare", "headers": {"tenant": "acme"}}
