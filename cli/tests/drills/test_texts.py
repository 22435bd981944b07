"""Tests that the drills' messages have the same placeholders in Korean and English, and that every drill has a function.

A drill is a failure experiment of the lessons. `DRILLS` has the drills' definitions, and `SCRIPTS` the functions that run them.
"""

import string

import pytest
from board_cli.drills import labels, texts
from board_cli.drills.run import SCRIPTS
from board_lessons.drills import DRILLS
from board_lessons.text import Text

SENTENCES = {
    f"{module.__name__}.{name}": value
    for module in (texts, labels)
    for name, value in vars(module).items()
    if isinstance(value, Text)
}


def placeholders(text: str) -> set[str]:
    return {name for _, name, _, _ in string.Formatter().parse(text) if name is not None}


def test_drill_definitions_and_functions_have_the_same_names() -> None:
    assert SCRIPTS.keys() == DRILLS.keys()


@pytest.mark.parametrize("name", SENTENCES)
def test_message_has_the_same_placeholders_in_both_languages(name: str) -> None:
    text = SENTENCES[name]
    assert placeholders(text.ko) == placeholders(text.en)


def test_unfilled_placeholder_raises_key_error() -> None:
    with pytest.raises(KeyError):
        texts.KILL.of("en", broker=1)
