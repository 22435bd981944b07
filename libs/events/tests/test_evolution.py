"""Schema evolution: consumers cope with new optional fields and new event versions. The tests declare other types.

The decoded event is an `Envelope`, whose `dataversion` is the version of its schema. An upcaster converts the data of one version
to the next. KINDS is the registry of event types that `encode` and the consumers use.
"""

import json
from collections.abc import Callable
from dataclasses import replace
from importlib.resources import files
from types import SimpleNamespace
from typing import Any, NotRequired, TypedDict

import pytest
from board_events import article
from board_events.topics import ARTICLE_TOPIC, PARTITIONS
from board_events.values import Count, Id, Version
from servicekit.consuming.records import open_record
from servicekit.envelope import KINDS, BadEvent, Envelope, EventType, Kind, NewerVersion, decode, encode
from servicekit.events.declaring import DECLARED

VIEWED = decode(files("board_events").joinpath("samples/article.viewed.v1.json").read_bytes())
Declare = Callable[..., None]


@pytest.fixture
def declare(monkeypatch: pytest.MonkeyPatch) -> Declare:
    """Returns a function that makes the catalog of another release: `article.viewed` with these types of data and upcasters."""

    def declare(data_types: list[type], *upcasters: Any) -> None:
        *older, newest = data_types
        monkeypatch.delitem(DECLARED, "article.viewed")
        event_type = EventType("article.viewed", newest, topic=ARTICLE_TOPIC, key="article_id", older=older, upcasters=upcasters)
        monkeypatch.setitem(KINDS, event_type, Kind(event_type, PARTITIONS))

    return declare


def renaming(old: str, new: str) -> Callable[[dict[str, Any]], dict[str, Any]]:
    return lambda data: {new if name == old else name: value for name, value in data.items()}


class WithCountry(article.Views):
    country: NotRequired[str]


class Second(TypedDict):  # The second and the third version each rename a field.
    article_id: Id
    views: Count
    view_version: Version


class Third(TypedDict):
    article_id: Id
    readers: Count
    view_version: Version


def consumed(value: bytes) -> Envelope:
    """Decode a Kafka record's value as consumers, rebuilds and replays do."""
    parts = {"key": VIEWED.subject.encode(), "value": value, "headers": None, "timestamp": (1, 1), "topic": ARTICLE_TOPIC}
    parts |= {"partition": 0, "offset": 0}
    # A Kafka message has a method for each part.
    return open_record(SimpleNamespace(**{name: lambda part=part: part for name, part in parts.items()}), KINDS)


def test_an_optional_field_reaches_new_consumers_and_does_not_stop_old_ones(declare: Declare) -> None:
    with_field = replace(VIEWED, data=VIEWED.data | {"country": "KR"})
    with pytest.raises(BadEvent, match="country: no such field"):
        encode(with_field)
    old_value = encode(VIEWED)
    declare([WithCountry])
    new_value = encode(with_field)
    assert (consumed(new_value), consumed(old_value)) == (with_field, VIEWED)
    declare([article.Views])
    assert consumed(new_value) == VIEWED


def test_older_versions_are_upcast_and_unknown_newer_ones_raise(declare: Declare) -> None:
    declare([article.Views, Second, Third], renaming("view_count", "views"), renaming("views", "readers"))
    versions = [
        replace(VIEWED, dataversion=version, data=renaming("view_count", name)(VIEWED.data))
        for version, name in enumerate(("view_count", "views", "readers"), start=1)
    ]
    values = [encode(event) for event in versions]
    assert [json.loads(value)["dataversion"] for value in values] == [1, 2, 3]
    assert [consumed(value) for value in values] == [versions[2]] * 3
    declare([article.Views])
    with pytest.raises(NewerVersion, match="version 2 of article"):
        consumed(values[1])


@pytest.mark.parametrize(("upcaster", "cause"), [(dict, "view_count: no such field"), (lambda data: data["x"], "KeyError")])
def test_error_names_the_upcaster_that_failed(declare: Declare, upcaster: Any, cause: str) -> None:
    declare([article.Views, Second], upcaster)
    with pytest.raises(BadEvent, match=f"the upcaster to version 2 failed: .*{cause}"):
        consumed(encode(VIEWED))


def test_a_version_without_its_upcaster_is_refused(declare: Declare) -> None:
    with pytest.raises(ValueError, match="one function in `upcasters` for each class"):
        declare([article.Views, Second])
