"""Checks that the translations are complete and in use, and that no Korean particle directly follows a placeholder.

A particle is a grammatical suffix whose spelling depends on the preceding word. `messages` is the management command that updates
the gettext catalogs, and `messages.updated(language)` is the catalog with the texts now in the source.
"""

import re

import pytest
from babel.messages.catalog import Catalog
from babel.messages.pofile import read_po
from board_web.forum.pages import catalogs
from board_web.forum.pages.management.commands import messages
from django.utils import translation

# 이/가, 은/는, 을/를, 와/과, 으로/로 depend on the word before them, which is not known for a variable.
PARTICLE = re.compile(r"%\(\w+\)[sd](은|는|이|가|을|를|과|와|으로|로)(\s|$)")


def texts(catalog: Catalog) -> dict[str, str]:
    """Return the translation of each message, with plural forms joined into one string."""
    return {joined(message.id): joined(message.string) for message in catalog if message.id}


def joined(forms: str | list[str] | tuple[str, ...] | None) -> str:
    """Babel gives a new message no string, or an empty one for each plural form."""
    return forms if isinstance(forms, str) else " / ".join(filter(None, forms or ()))


def stored(language: str) -> Catalog:
    with catalogs.catalog_path(language).open("rb") as file:
        return read_po(file, locale=language)


def test_every_text_is_translated_and_none_is_left_over() -> None:
    for language in catalogs.languages():
        catalog = messages.updated(language)
        translated = texts(catalog)
        assert len(translated) > 80
        missing = [text for text, result in translated.items() if not result]
        advice = f"run ./board manage web messages, and translate them in {catalogs.catalog_path(language)}"
        assert not missing, f"the texts {missing} have no translation; {advice}"
        assert not any(message.fuzzy for message in catalog if message.id)
        left_over = sorted(texts(stored(language)).keys() - translated.keys())
        assert not left_over, f"the texts {left_over} are in no source file; ./board manage web messages removes them"


def test_django_has_every_translation_without_a_compiled_file() -> None:
    with translation.override("ko"):
        for message in stored("ko"):
            if message.pluralizable:
                assert {translation.ngettext(*message.id, count) for count in (1, 2)} == set(message.string)
            elif message.id and message.string:
                assert translation.gettext(message.id) == message.string


@pytest.mark.full
def test_no_particle_follows_a_variable() -> None:
    assert [text for text in texts(messages.updated("ko")).values() if PARTICLE.search(text)] == []
