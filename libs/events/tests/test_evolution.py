"""Schema evolution: consumers cope with new optional fields and new event versions. The tests change a copy of the schemas.

The decoded event is an `Envelope`, whose `dataversion` is the version of its schema. An upcaster converts the data of one version
to the next. KINDS is the registry of event types that `encode` and the consumers use.
"""

import json
import shutil
from collections.abc import Callable, Iterator
from dataclasses import replace
from importlib.resources import files
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from board_events import article, catalog
from board_events.topics import ARTICLE_TOPIC
from servicekit.consuming.records import open_record
from servicekit.envelope import KINDS, BadEvent, Envelope, NewerVersion, decode, encode

VIEWED = decode(files("board_events").joinpath("samples/article.viewed.v1.json").read_bytes())
Declare = Callable[..., None]


@pytest.fixture
def declare(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Declare]:
    """Returns a function that makes the catalog of another release: `article.viewed` with these schemas and upcasters."""

    def forget_schemas() -> None:
        catalog.schema.cache_clear()
        catalog.validator.cache_clear()

    def declare(schemas: list[dict[str, Any]], *upcasters: Any) -> None:
        for version, schema in enumerate(schemas, start=1):
            (tmp_path / f"schemas/{article.VIEWED}.v{version}.json").write_text(json.dumps(schema))
        forget_schemas()
        monkeypatch.setitem(catalog.UPCASTERS, article.VIEWED, upcasters)
        monkeypatch.setitem(KINDS, article.VIEWED, catalog._kinds(ARTICLE_TOPIC, "article", article.VIEWED)[article.VIEWED])

    shutil.copytree(str(files("board_events") / "schemas"), tmp_path / "schemas")
    monkeypatch.setattr(catalog, "files", lambda package: tmp_path)
    yield declare
    forget_schemas()


def renamed(schema: dict[str, Any], old: str, new: str) -> dict[str, Any]:
    return json.loads(json.dumps(schema).replace(f'"{old}"', f'"{new}"'))


def renaming(old: str, new: str) -> Callable[[dict[str, Any]], dict[str, Any]]:
    return lambda data: {new if name == old else name: value for name, value in data.items()}


FIRST = catalog.schema(article.VIEWED, 1)  # The second and the third version of the schema each rename a field.
SECOND = renamed(FIRST, "view_count", "views")
THIRD = renamed(SECOND, "views", "readers")


def consumed(value: bytes) -> Envelope:
    """Decode a Kafka record's value as consumers, rebuilds and replays do."""
    parts = {"key": VIEWED.subject.encode(), "value": value, "headers": None, "timestamp": (1, 1), "topic": ARTICLE_TOPIC}
    # A Kafka message has a method for each part.
    return open_record(SimpleNamespace(**{name: lambda part=part: part for name, part in parts.items()}), KINDS)


def test_an_optional_field_reaches_new_consumers_and_does_not_stop_old_ones(declare: Declare) -> None:
    with_field = replace(VIEWED, data=VIEWED.data | {"country": "KR"})
    with pytest.raises(BadEvent, match="'country' was unexpected"):
        encode(with_field)
    old_value = encode(VIEWED)
    declare([FIRST | {"properties": FIRST["properties"] | {"country": {"type": "string"}}}])
    new_value = encode(with_field)
    assert (consumed(new_value), consumed(old_value)) == (with_field, VIEWED)
    declare([FIRST])
    assert consumed(new_value) == VIEWED


def test_older_versions_are_upcast_and_unknown_newer_ones_raise(declare: Declare) -> None:
    declare([FIRST, SECOND, THIRD], renaming("view_count", "views"), renaming("views", "readers"))
    versions = [
        replace(VIEWED, dataversion=version, data=renaming("view_count", name)(VIEWED.data))
        for version, name in enumerate(("view_count", "views", "readers"), start=1)
    ]
    values = [encode(event) for event in versions]
    assert [json.loads(value)["dataversion"] for value in values] == [1, 2, 3]
    assert [consumed(value) for value in values] == [versions[2]] * 3
    declare([FIRST])
    with pytest.raises(NewerVersion, match="version 2 of article"):
        consumed(values[1])


@pytest.mark.parametrize(("upcaster", "cause"), [(dict, "'view_count' was unexpected"), (lambda data: data["x"], "KeyError")])
def test_error_names_the_upcaster_that_failed(declare: Declare, upcaster: Any, cause: str) -> None:
    declare([FIRST, SECOND], upcaster)
    with pytest.raises(BadEvent, match=f"the upcaster to version 2 failed: .*{cause}"):
        consumed(encode(VIEWED))
