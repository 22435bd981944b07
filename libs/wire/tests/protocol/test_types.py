"""Tests the parsing of version ranges such as "3-13", and Kafka's base64 form of UUIDs."""

import uuid

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tinykraft_wire.protocol.types import ZERO_UUID, Versions, uuid_from_base64, uuid_to_base64


@pytest.mark.parametrize(
    ("text", "inside", "outside"),
    [("0+", [0, 5, 32767], []), ("3-13", [3, 13], [2, 14]), ("1", [1], [0, 2]), ("9+", [9, 10], [8]), ("none", [], [0, 1])],
)
def test_version_range_contains_exactly_its_versions(text: str, inside: list[int], outside: list[int]) -> None:
    versions = Versions(text)
    assert all(version in versions for version in inside)
    assert not any(version in versions for version in outside)


@given(st.uuids())
def test_uuid_survives_a_base64_round_trip(value: uuid.UUID) -> None:
    text = uuid_to_base64(value)
    assert len(text) == 22
    assert uuid_from_base64(text) == value


def test_uuid_text_is_url_safe_base64_without_padding() -> None:
    assert uuid_to_base64(ZERO_UUID) == "AAAAAAAAAAAAAAAAAAAAAA"
    assert uuid_to_base64(uuid.UUID(int=2**128 - 1)) == "_____________________w"
    assert uuid_from_base64("-_________________-_AA").bytes[0] == 0xFB


@pytest.mark.parametrize("text", ["", "AAAA", "AAAAAAAAAAAAAAAAAAAAA!", "AAAAAAAAAAAAAAAAAAAAAAAA", "é" * 22])
def test_invalid_uuid_text_raises_value_error(text: str) -> None:
    with pytest.raises(ValueError, match=r"uuid|base64|ASCII|padding|character|alphabet"):
        uuid_from_base64(text)
