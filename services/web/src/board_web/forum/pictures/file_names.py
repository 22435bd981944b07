"""Sanitizes the name under which an attachment is shown and downloaded. It is never part of a path in the storage."""

import re
import unicodedata
from urllib.parse import quote

from servicekit.rest.normalizing import COMPOSED_MAX

from board_web.forum.pictures.models import NAME_MAX

# Control characters. A line break would end the HTTP header, and a bidirectional control could disguise the extension.
_CONTROLS = re.compile(r"[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ud800-\udfff]")
# The directories before a name. Old browsers send a whole Windows path; without a drive letter, a backslash is part of the name.
_DIRECTORIES = re.compile(r"^[A-Za-z]:\\.*[/\\]|^[A-Za-z]:\\|^.*/", re.DOTALL)
_PLAIN = re.compile("[A-Za-z0-9 ._()-]+")


def clean(sent: str) -> str:
    """Return the name without directories, and in NFC: macOS sends Hangul decomposed, which Windows shows as single letters."""
    parts = _CONTROLS.sub("", _DIRECTORIES.sub("", sent)).strip().rpartition(".")
    # Normalization takes quadratic time, so cut the name first. NFC composes at most COMPOSED_MAX characters into one.
    name = unicodedata.normalize("NFC", "".join(part[: NAME_MAX * COMPOSED_MAX] for part in parts))
    stem, dot, extension = name.rpartition(".")
    return stem[: NAME_MAX - len(dot + extension)] + dot + extension


def extension_of(name: str) -> str:
    """Return the extension in lower case and without the dot, or an empty string if there is none."""
    _, dot, extension = clean(name).rpartition(".")
    return extension.lower() if dot else ""


def content_disposition(name: str) -> str:
    """Return the Content-Disposition (RFC 6266). Unusual names are encoded, since browsers decode `%41` and `=?…?=` in quotes."""
    return f'attachment; filename="{name}"' if _PLAIN.fullmatch(name) else f"attachment; filename*=utf-8''{quote(name)}"
