"""Checks that the translations are complete and compiled, and that no Korean particle directly follows a placeholder.

A particle is a grammatical suffix whose spelling depends on the preceding word. `messages` is the management command that updates
and compiles the gettext catalogs, and `messages.updated(language)` is the catalog with the texts now in the source.
"""

import re

import pytest
from babel.messages.catalog import Catalog
from babel.messages.mofile import read_mo
from board_web.pages.management.commands import messages

# 이/가, 은/는, 을/를, 와/과, 으로/로 depend on the word before them, which is not known for a variable.
PARTICLE = re.compile(r"%\(\w+\)[sd](은|는|이|가|을|를|과|와|으로|로)(\s|$)")


def texts(catalog: Catalog) -> dict[str, str]:
    """Return the translation of each message, with plural forms joined into one string."""
    return {joined(message.id): joined(message.string) for message in catalog if message.id}


def joined(forms: str | list[str] | tuple[str, ...]) -> str:
    return forms if isinstance(forms, str) else " / ".join(forms)


def test_every_text_is_translated_and_none_is_left_over() -> None:
    for language in messages.languages():
        catalog = messages.updated(language)
        translated = texts(catalog)
        assert len(translated) > 80
        assert [text for text, translation in translated.items() if not translation] == []
        assert not any(message.fuzzy for message in catalog if message.id)
        with messages.catalog_path(language).with_suffix(".mo").open("rb") as file:
            assert texts(read_mo(file)) == translated, "run manage.py messages"


@pytest.mark.full
def test_no_particle_follows_a_variable() -> None:
    assert [text for text in texts(messages.updated("ko")).values() if PARTICLE.search(text)] == []
