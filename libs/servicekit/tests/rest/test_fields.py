"""Tests the serializer fields for ids and texts, and that they accept what their patterns in the OpenAPI document allow.

Ids are 64-bit numbers that JSON carries as strings, because JavaScript's numbers are exact only up to 2**53. `IdField` is the
serializer field, `IdInputField` its variant for request bodies, and `IdConverter` the URL path converter.
"""

import re
from typing import Any

import pytest
from drf_spectacular.drainage import get_override
from hypothesis import given
from hypothesis import strategies as st
from jsonschema import Draft202012Validator
from rest_framework.exceptions import ValidationError
from rest_framework.serializers import Field
from servicekit.rest.fields import ID_MAX, IdConverter, IdField, IdInputField, IdsField, StringField, TextField, parse_id


def described(field: Field[Any, Any, Any, Any]) -> re.Pattern[str]:
    """Return the field's pattern from the OpenAPI document."""
    # Unlike JSON Schema's `$`, Python's also matches before a final newline.
    return re.compile(get_override(field, "field")["pattern"].removesuffix("$") + r"\Z")


@given(st.integers(1, ID_MAX))
def test_id_round_trips(found: int) -> None:
    assert IdField().to_internal_value(IdField().to_representation(found)) == found
    assert parse_id(str(found)) == found
    assert IdConverter().to_python(str(found)) == found


@given(st.one_of(st.text(), st.integers(), st.floats(), st.booleans(), st.none(), st.lists(st.integers()), st.binary()))
@pytest.mark.ci
def test_any_value_is_parsed_as_a_valid_id_or_rejected(value: Any) -> None:
    found = parse_id(value)
    assert found is None or (1 <= found <= ID_MAX and str(value) == str(found))


@pytest.mark.parametrize(
    "value",
    ["", "0", "07", "-1", "+1", " 1", "1 ", "1\n", "1_0", "1e3", "٣", str(ID_MAX + 1), "1" * 20, 0, -7, 1.0, True, None],
)
def test_malformed_id_is_rejected_by_field_pattern_and_path_converter(value: Any) -> None:
    assert parse_id(value) is None
    with pytest.raises(ValidationError, match=f"a whole number from 1 to {ID_MAX}, as a string"):
        IdField().to_internal_value(value)
    assert not isinstance(value, str) or (not described(IdField()).search(value) and not re.fullmatch(IdConverter.regex, value))


@pytest.mark.parametrize("number", [1, 2**53 - 1, 2**53])
def test_a_number_that_javascript_holds_exactly_is_an_id(number: int) -> None:
    assert IdInputField().run_validation(number) == parse_id(number) == number
    assert Draft202012Validator(get_override(IdInputField(), "field")).is_valid(number)


@pytest.mark.parametrize("number", [2**53 + 1, ID_MAX, 10**400, 3.9e17])
def test_a_larger_number_must_be_sent_as_a_string(number: float) -> None:
    with pytest.raises(ValidationError, match="send the id as a string"):
        IdInputField().run_validation(number)
    assert not Draft202012Validator(get_override(IdInputField(), "field")).is_valid(number)


def test_ids_field_takes_1_to_100_comma_separated_ids() -> None:
    assert IdsField().run_validation("7,5,7") == (7, 5, 7)
    assert len(IdsField().run_validation(",".join(["1"] * 100))) == 100
    for text in ("", ",", "1,", "1,,2", "1, 2", "1,x", ",".join(["1"] * 101)):
        with pytest.raises(ValidationError, match="1 to 100 ids"):
            IdsField().run_validation(text)
        assert not described(IdsField()).search(text)


@given(st.from_regex(described(TextField()), alphabet=st.characters(codec="utf-8", max_codepoint=0xFFFF)))
@pytest.mark.ci
def test_text_that_matches_the_openapi_pattern_is_accepted(text: str) -> None:
    assert TextField(trim_whitespace=False).run_validation(text)


# Hangul filler, zero-width space with a blank Braille pattern, variation selector, soft hyphen, and NUL.
@pytest.mark.parametrize("text", ["", " \n", "\u3164", "\u200b\u2800", "\ufe0f", "\u00ad", "a\x00"])
def test_invisible_text_or_a_null_character_is_rejected(text: str) -> None:
    assert not described(TextField()).search(text)
    with pytest.raises(ValidationError):
        TextField().run_validation(text)


def test_invisible_characters_beyond_the_basic_plane_count_as_blank() -> None:
    with pytest.raises(ValidationError, match="blank"):
        TextField().run_validation("\U000e0041")


def test_emoji_unknown_to_pythons_unicode_version_is_accepted() -> None:
    """U+1FADC came with Unicode 16."""
    assert TextField().run_validation("\U0001fadc") == "\U0001fadc"


def test_surrounding_spaces_count_towards_the_length_limit() -> None:
    field = TextField(max_length=3)
    assert field.run_validation(" a ") == "a"
    with pytest.raises(ValidationError, match="no more than 3 characters"):
        field.run_validation("  a ")


def test_a_text_may_be_empty_where_that_is_allowed() -> None:
    field = TextField(allow_blank=True, trim_whitespace=False)
    assert field.run_validation("") == "" and field.run_validation(" ") == " "
    document = Draft202012Validator(get_override(field, "field"))
    assert document.is_valid("") and not document.is_valid("a\x00")
    with pytest.raises(ValidationError, match="Null"):
        field.run_validation("a\x00")


@pytest.mark.parametrize("value", ["A", "a ", "a\n", "", 5, True, None, ["a"]])
def test_string_field_rejects_values_that_do_not_match_its_pattern(value: Any) -> None:
    field = StringField("[a-z]+")
    assert (field.run_validation("a"), described(field).pattern) == ("a", r"^[a-z]+\Z")
    with pytest.raises(ValidationError):
        field.run_validation(value)
