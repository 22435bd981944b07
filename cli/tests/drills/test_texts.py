"""Every sentence of the drills is in both languages, with the same gaps; every drill has a script."""

import string

import pytest
from board_cli.drills import texts
from board_cli.drills.run import SCRIPTS
from board_lessons.drills import DRILLS
from board_lessons.text import Text

SENTENCES = {name: value for name, value in vars(texts).items() if isinstance(value, Text)}


def gaps(text: str) -> set[str]:
    return {name for _, name, _, _ in string.Formatter().parse(text) if name is not None}


def test_every_question_has_a_script_and_every_script_a_question() -> None:
    assert SCRIPTS.keys() == DRILLS.keys()


@pytest.mark.parametrize("name", SENTENCES)
def test_a_sentence_has_the_same_gaps_in_both_languages(name: str) -> None:
    text = SENTENCES[name]
    assert gaps(text.ko) == gaps(text.en)


def test_a_gap_that_is_not_filled_is_an_error() -> None:
    with pytest.raises(KeyError):
        texts.KILL.of("en", name="broker-1")
