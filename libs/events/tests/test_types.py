"""An event is declared once, as a type. Its JSON Schema follows from that, and an error names the declaration."""

import copy
import pickle
from dataclasses import replace
from importlib.resources import files
from typing import Annotated, Any, Literal, NotRequired, TypedDict

import pytest
from board_events import article, catalog
from board_events.values import Id, Rules
from jsonschema import Draft202012Validator
from servicekit.envelope import ERROR_TEXT_MAX, BadEvent, EventType, decode, encode

CREATED = decode(files("board_events").joinpath("samples/article.created.v1.json").read_bytes())


class Place(TypedDict):
    latitude: float


class Tagged(TypedDict):
    article_id: Id
    tags: NotRequired[Annotated[list[Annotated[str, Rules(max_length=3)]], Rules(max_items=2)]]
    mood: NotRequired[Literal["calm", "angry"]]
    place: NotRequired[Place | None]


@pytest.mark.parametrize(
    ("fields", "is_valid"),
    [
        ({}, True),
        ({"tags": ["a", "abc"], "mood": "calm", "place": {"latitude": 37.5}}, True),
        ({"place": None}, True),
        ({"place": {"latitude": 37.5, "field_of_a_later_release": 1}}, True),
        ({"tags": ["abcd"]}, False),
        ({"tags": ["a", "b", "c"]}, False),
        ({"tags": "a"}, False),
        ({"mood": "sad"}, False),
        ({"place": {}}, False),
        ({"article_id": "x"}, False),
        ({"undeclared": 1}, False),
    ],
)
def test_the_schema_allows_what_the_type_allows(fields: dict[str, Any], is_valid: bool) -> None:
    schema = EventType("test.tagged", Tagged, topic="tests", key="article_id").schema(1)
    Draft202012Validator.check_schema(schema)
    assert Draft202012Validator(schema).is_valid({"article_id": "7"} | fields) == is_valid


@pytest.mark.parametrize("fields", [{"undeclared": []}, {"title": "long" * 200}])
def test_a_publishers_error_names_the_class_to_change(fields: dict[str, Any]) -> None:
    with pytest.raises(BadEvent, match=r"declared by board_events\.article\.Written$") as raised:
        encode(replace(CREATED, data=CREATED.data | fields))
    assert len(str(raised.value)) <= ERROR_TEXT_MAX


def test_an_event_type_is_its_name() -> None:
    copies = [article.CREATED, f"{article.CREATED}", copy.deepcopy(article.CREATED), pickle.loads(pickle.dumps(article.CREATED))]
    assert set(copies) == {"article.created"}


@pytest.mark.parametrize(("event_type", "version"), [("article.created", 0), ("article.created", 2), ("order.placed", 1)])
def test_an_undeclared_type_or_version_has_no_schema(event_type: str, version: int) -> None:
    with pytest.raises(FileNotFoundError, match=f"version {version} of {event_type}"):
        catalog.schema(event_type, version)
