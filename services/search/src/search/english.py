"""Stems English words for the search index with Snowball. If stems change, raise the index's format version, `tables.SHAPE`."""

import sys
from functools import lru_cache
from importlib import import_module
from importlib.util import find_spec, module_from_spec
from typing import Any

SINGULAR_MIN = 3  # Words of up to this length keep a final `s`.
CACHED_MAX = 4096
# Abbreviations, which stemmers do not know. A search for the short form also finds the words that begin with the long form.
_CLIPPED = {
    "administrat": "admin",
    "application": "app",
    "configur": "config",
    "document": "doc",
    "information": "info",
    "photograph": "photo",
}
_LONG_FORMS = tuple(_CLIPPED)


def _stemmer_class() -> Any:
    """Import the English stemmer under another package name, because the package itself loads 3 MB for all its languages."""
    spec = find_spec("snowballstemmer")
    if spec is None:
        raise ModuleNotFoundError("search needs the package snowballstemmer: install the service's dependencies")
    sys.modules["_snowball"] = module_from_spec(spec)
    return import_module("_snowball.english_stemmer").EnglishStemmer


_Stemmer = _stemmer_class()


def singular(word: str) -> str:
    """Remove a plural's `s`. Snowball itself would keep the `s` of `menus` and `GPUs`."""
    return word[:-1] if len(word) > SINGULAR_MIN and word[-1] == "s" and word[-2] != "s" else word


@lru_cache(CACHED_MAX)
def stem(word: str) -> str:
    """Return what the forms of a lower-case word have in common. Short names such as `ios` and `aws` stay."""
    if not (word.isascii() and word.isalpha()) or (len(word) <= SINGULAR_MIN and word.endswith("s")):
        return singular(word)
    # A stemmer holds the word that it works on, so threads cannot share one.
    stemmed: str = _Stemmer().stemWord(word if word.endswith("ies") else singular(word))
    # `singular` turns `focus` into `focu`. Snowball turns `focused` into `focus`, which must become `focu` too.
    return singular(stemmed) if stemmed.endswith("us") else stemmed


def clipped(word: str) -> str | None:
    """Return the abbreviation (clipped form) of a word, if it has one: `photo` for `photography`."""
    if not word.startswith(_LONG_FORMS):
        return None
    return next(short for long, short in _CLIPPED.items() if word.startswith(long))
