"""Compiles the translations in memory when a process starts, so that no .mo file has to be committed, built or kept current.

Nothing is written, so this also works in a read-only installation and in many processes at once (ADR 0171).
"""

import gettext
import io
from pathlib import Path

import polib
from django.conf import settings
from django.utils.translation import trans_real

LOCALE = Path(__file__).resolve().parent / "locale"


def catalog_path(language: str) -> Path:
    return LOCALE / language / "LC_MESSAGES" / "django.po"


def languages() -> list[str]:
    """Return the languages other than English, in which the source is written."""
    return [code for code, _ in settings.LANGUAGES if code != "en"]


def install() -> None:
    """Add each language's .po file to Django's translations. Raises OSError, with the file and line, for a syntax error."""
    for language in languages():
        source = polib.pofile(str(catalog_path(language)), encoding="utf-8")
        source.metadata["Content-Type"] = "text/plain; charset=utf-8"
        compiled = gettext.GNUTranslations(io.BytesIO(source.to_binary()))
        translations = trans_real.translation(language)
        # Our file has no header, whose dates would conflict in every merge. Django's own catalog knows the plural forms.
        compiled.plural = translations.plural  # type: ignore[attr-defined]
        translations.merge(compiled)
