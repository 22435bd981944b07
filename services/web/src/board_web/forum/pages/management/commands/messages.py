"""`manage.py messages`: extract the translatable texts from code and templates into the .po files.

Unlike Django's `makemessages`, it needs only Babel, not GNU gettext. Run it after changing any text, and translate the entries
that it names. `board_web.forum.pages.catalogs` compiles the files.
"""

import io
from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.utils.translation.template import templatize
from tinykraft_cluster import wording

from board_web.forum.pages.catalogs import catalog_path, languages

PACKAGE = Path(__file__).resolve().parents[4]
KEYWORDS = {"_": None, "gettext": None, "gettext_lazy": None, "gettext_noop": None, "ngettext": (1, 2)}
LINE_LENGTH = 130


def sources() -> Any:
    """Return an untranslated catalog of every text in the package, and of the library's sentences about consumer groups."""
    from babel.messages.catalog import Catalog  # noqa: PLC0415 - the service runs without it
    from babel.messages.extract import extract  # noqa: PLC0415

    found = Catalog()
    for path in (*sorted(PACKAGE.rglob("*.py")), Path(wording.__file__)):
        for _, message, _, _ in extract("python", io.BytesIO(path.read_bytes()), KEYWORDS):
            found.add(message)
    for path in sorted(PACKAGE.rglob("*.html")):
        # `templatize` turns a template into pseudo-code, in which Babel's JavaScript extractor finds the gettext calls.
        code = templatize(path.read_text(encoding="utf-8"), origin=str(path))
        for _, message, _, _ in extract("javascript", io.BytesIO(code.encode()), KEYWORDS):
            found.add(message)
    return found


def updated(language: str) -> Any:
    """Return a language's catalog, updated from the source. New entries have no translation."""
    from babel.messages.pofile import read_po  # noqa: PLC0415

    with catalog_path(language).open("rb") as file:
        catalog = read_po(file, locale=language)
    catalog.update(sources(), no_fuzzy_matching=True, update_creation_date=False)
    catalog.obsolete.clear()
    return catalog


class Command(BaseCommand):
    help = "Update the translations from the texts in the source."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def handle(self, *args: Any, **options: Any) -> None:
        from babel.messages.pofile import write_po  # noqa: PLC0415

        missing = []
        for language in languages():
            catalog = updated(language)
            with catalog_path(language).open("wb") as file:
                write_po(file, catalog, width=LINE_LENGTH, no_location=True, sort_output=True, omit_header=True)
            missing += [f"{language}: {message.id!r}" for message in catalog if message.id and not "".join(message.string or ())]
        if missing:
            raise CommandError("\n".join(["not translated yet:", *missing]))
