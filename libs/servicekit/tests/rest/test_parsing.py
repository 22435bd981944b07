"""Tests the strict JSON parser for request bodies: its encodings, and the rejection of duplicate names. Also tests `body_of`."""

import io
import json
import random
from types import SimpleNamespace
from typing import Any

import pytest
from rest_framework.exceptions import ParseError, ValidationError
from rest_framework.fields import CharField
from rest_framework.serializers import Serializer
from servicekit.rest.parsing import VALUES_MAX, StrictJsonParser, _without_duplicates, body_of
from servicekit.rest.problems import BadInput


def parse(body: bytes) -> Any:
    return StrictJsonParser().parse(io.BytesIO(body))


def test_valid_json_is_parsed() -> None:
    assert parse('{"제목": ["a", {"b": 1}, {"b": 2}], "c": null}'.encode()) == {"제목": ["a", {"b": 1}, {"b": 2}], "c": None}


@pytest.mark.parametrize(
    "body", [b"", b"{", b"[1,]", b"NaN", b"[Infinity]", b"\xff", "{}".encode("utf-16-le"), "{}".encode("utf-16"), b"1" * 5000]
)
def test_invalid_json_or_encoding_raises_a_parse_error(body: bytes) -> None:
    with pytest.raises(ParseError, match="not valid JSON in UTF-8"):
        parse(body)


@pytest.mark.parametrize("body", [b'{"a": 1, "a": 1}', b'{"x": {"a": 1, "b": 2, "a": 3}}', b'{"a": 1, "\\u0061": 2}'])
def test_duplicate_name_is_rejected_and_named(body: bytes) -> None:
    with pytest.raises(BadInput) as caught:
        parse(body)
    assert caught.value.field == "a"


@pytest.mark.parametrize("item", [0, None, "", "\\", '\\"],[', [], {}])
def test_the_number_of_values_is_limited_and_the_error_names_the_field(item: Any) -> None:
    body = {"a": "b", "items": [item] * (VALUES_MAX - 5)}  # The object, two names and two values are five.
    assert parse(json.dumps(body).encode()) == body
    body["items"].append(item)
    with pytest.raises(BadInput) as caught:
        parse(json.dumps(body).encode())
    assert (caught.value.field, caught.value.code) == ("items", "max_length")


def test_names_count_as_values_and_the_content_of_a_text_does_not() -> None:
    body = {"content": '["a": {1}], \\' * VALUES_MAX}
    assert parse(json.dumps(body).encode()) == body
    with pytest.raises(BadInput) as caught:
        parse(json.dumps(dict.fromkeys(range(VALUES_MAX // 2))).encode())
    assert caught.value.field == "body"


def test_a_byte_order_mark_is_ignored() -> None:
    assert parse('{"제목": "글"}\r\n'.encode("utf-8-sig")) == {"제목": "글"}


@pytest.mark.parametrize("seed", range(3))
def test_duplicate_name_is_found_in_linear_time(seed: int) -> None:
    compared = []

    class Name(str):
        __slots__ = ()
        __hash__ = str.__hash__

        def __eq__(self, other: object) -> bool:
            compared.append(other)
            return super().__eq__(other)

    twice = random.Random(seed).randrange(500, 1000)
    with pytest.raises(BadInput) as caught:
        _without_duplicates([(Name(number), None) for number in [*range(1000), twice]])
    assert len(compared) < 1000 and caught.value.field == str(twice)


def test_a_reused_serializer_reads_each_body_as_a_new_one_does() -> None:
    class NoteInput(Serializer):
        text = CharField(max_length=3, required=False)

    def outcome(body: object, *, reuse: bool) -> object:
        try:
            return body_of(SimpleNamespace(data=body, stream=io.BytesIO()), NoteInput, reuse=reuse)
        except ValidationError as error:
            return error.get_full_details()

    for body in ({"text": "one"}, {}, {"text": "too long"}, {"text": "two"}, None, [], "text"):
        assert outcome(body, reuse=True) == outcome(body, reuse=False)
