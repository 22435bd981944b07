"""Tests of the validation of topic names, which uses Apache Kafka's rules and messages.

`problem(name)` returns the error message for an invalid name, and None for a valid one.
"""

import pytest
from tinykraft.metadata.topic_names import INTERNAL, problem


@pytest.mark.parametrize("name", ["a", "A.b_c-9", "x" * 249, "...", "-", "__consumer_offsets"])
def test_valid_name_is_accepted(name: str) -> None:
    assert problem(name) is None


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("", "Topic name is invalid: the empty string is not allowed"),
        (".", "Topic name is invalid: '.' is not allowed"),
        ("..", "Topic name is invalid: '..' is not allowed"),
        ("x" * 250, f"Topic name is invalid: the length of '{'x' * 250}' is longer than the max allowed length 249"),
        ("a b", "contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"),
        ("게시글", "contains one or more characters other than ASCII"),  # Korean for "post"
        ("a/b", "contains one or more characters"),
        ("a\n", "contains one or more characters"),
    ],
)
def test_invalid_name_is_rejected_with_kafkas_message(name: str, message: str) -> None:
    found = problem(name)
    assert found is not None and message in found


def test_offsets_and_transaction_topics_are_internal() -> None:
    assert "__consumer_offsets" in INTERNAL and "__transaction_state" in INTERNAL
