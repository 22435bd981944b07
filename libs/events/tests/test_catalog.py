"""The catalog has every event type, and its JSON Schemas are valid and reject malformed data.

`CATALOG` maps the type of each Kafka event, such as "article.liked", to its schema `versions` and its `key`, the field
with the id that is the record's key.
"""

import re
from datetime import date
from typing import Any

import pytest
from board_events import article, catalog, comment, user
from jsonschema import Draft202012Validator
from servicekit.envelope import BadEvent, EventType

KNOWN = [(event_type, version) for event_type, kind in catalog.CATALOG.items() for version in kind.versions]
LIKED = {"article_id": "7", "user_id": "9", "like_count": 1, "like_version": 1}
DELETED = {"article_id": "7", "board_id": "1", "created_at": "2026-03-01T00:00:00.000Z", "version": 2}


def is_valid(event_type: EventType, data: Any) -> bool:
    try:
        event_type.read(1, data)
    except BadEvent:
        return False
    return True


def test_every_type_that_a_service_names_is_in_the_catalog() -> None:
    constants = {
        value
        for module in (article, comment, user)
        for name, value in vars(module).items()
        if name.isupper() and isinstance(value, str) and re.fullmatch(r"(article|comment|user)\.[a-z-]+", value)
    }
    assert len(constants) >= 20
    assert constants == set(catalog.CATALOG)


@pytest.mark.parametrize(("event_type", "version"), KNOWN)
def test_schema_forbids_extra_fields_and_requires_its_subject(event_type: str, version: int) -> None:
    schema = catalog.schema(event_type, version)
    Draft202012Validator.check_schema(schema)
    assert schema["additionalProperties"] is False
    assert set(schema["required"]) <= set(schema["properties"])
    assert catalog.CATALOG[event_type].key in schema["required"]


@pytest.mark.parametrize(("event_type", "version"), KNOWN)
def test_every_pattern_has_both_anchors(event_type: str, version: int) -> None:
    """Our validator matches the whole string, so it would read a pattern without anchors differently from other validators."""
    patterns = list(_patterns(catalog.schema(event_type, version)))
    assert patterns
    assert all(pattern.startswith("^") and pattern.endswith("$") for pattern in patterns)


def _patterns(schema: Any) -> Any:
    if isinstance(schema, dict):
        if isinstance(schema.get("pattern"), str):
            yield schema["pattern"]
        schema = list(schema.values())
    if isinstance(schema, list):
        for part in schema:
            yield from _patterns(part)


@pytest.mark.parametrize(
    "change",
    [
        {"article_id": "07"},
        {"article_id": "7\n"},
        {"article_id": 7},
        {"article_id": "1" * 20},
        {"like_count": -1},
        {"like_count": 1.0},
        {"like_count": True},
        {"like_count": "1"},
        {"like_version": 0},
    ],
)
def test_like_event_with_an_invalid_or_missing_field_is_rejected(change: dict[str, Any]) -> None:
    assert is_valid(article.LIKED, LIKED)
    assert not is_valid(article.LIKED, LIKED | change)
    assert not is_valid(article.LIKED, {name: value for name, value in LIKED.items() if name not in change})


@pytest.mark.parametrize(
    ("data", "field"),
    [([], "data"), (None, "data"), ({"user_id": "1"}, "data.article_id"), (LIKED | {"mood": "good"}, "data.mood")],
)
def test_data_of_the_wrong_form_is_rejected_with_the_field(data: Any, field: str) -> None:
    with pytest.raises(BadEvent) as raised:
        article.LIKED.write(1, data)
    assert raised.value.field == field


@pytest.mark.parametrize("year", [0, 1900, 2000, 2026, 2028, 2040])
def test_a_timestamp_needs_a_day_of_the_calendar(year: int) -> None:
    days = [f"{year:04}-{month:02}-{day:02}" for month in range(14) for day in range(33)]
    accepted = [day for day in days if is_valid(article.DELETED, DELETED | {"created_at": f"{day}T23:59:59Z"})]
    ordinals = range(date(year, 1, 1).toordinal(), date(year + 1, 1, 1).toordinal()) if year else ()
    assert accepted == [date.fromordinal(ordinal).isoformat() for ordinal in ordinals]


@pytest.mark.parametrize(
    "time",
    [
        "0Z",
        "2026-13-01T00:00:00Z",
        "2026-03-01T24:00:00Z",
        "2026-03-01T00:00:00Z\n",
        "2026-03-01T00:00:00",
        "2026-03-01T00:00:00+09:00",
        "",
        5,
    ],
)
def test_timestamp_that_is_not_rfc_3339_in_utc_is_rejected(time: Any) -> None:
    assert is_valid(article.DELETED, DELETED)
    assert not is_valid(article.DELETED, DELETED | {"created_at": time})
