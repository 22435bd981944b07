"""Turns the bytes of imported mail and of member lists into text. chardet chooses the charset, in one call (ADR 0181)."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

UNDECODED = "\N{REPLACEMENT CHARACTER}"
EXAMINED_MAX = 5000  # Characters in which a sample is sought.
SAMPLE_WORDS = 3
SAMPLE_LENGTH = 40
# Text in these charsets shows them by its form, so they are candidates beside any others.
_SELF_EVIDENT = ("ascii", "utf-8", "utf-8-sig", "utf-16", "utf-32", "iso2022_jp_ext", "iso2022_jp_2", "iso2022_kr")
_BEYOND_ASCII = re.compile(r"[^\x00-\x7f]")
_BETWEEN_WORDS = re.compile(r"[\s\x00-@\[-`{-\x7f]+")  # Whitespace, and all of ASCII but its letters.


@dataclass(frozen=True)
class Decoded:
    text: str  # It has UNDECODED for the bytes that are not valid in the codec.
    codec: str

    @classmethod
    def of(cls, data: bytes, codec: str) -> "Decoded":
        return cls(data.decode(codec, "replace"), codec)

    @property
    def sample(self) -> str:
        """The first words that are not ASCII, by which a person can tell whether the charset is right."""
        first = _BEYOND_ASCII.search(self.text)
        start = max(0, first.start() - SAMPLE_LENGTH // 2) if first else 0
        words = _BETWEEN_WORDS.split(self.text[start : start + EXAMINED_MAX])
        distinct = dict.fromkeys(word for word in words if not word.isascii())
        return " ".join(list(distinct)[:SAMPLE_WORDS])[:SAMPLE_LENGTH]


def decode(data: bytes, candidates: Sequence[str], default: str = "utf-8") -> Decoded:
    """Decode with the codec that fits best. `default` is for bytes that none fits, and for ASCII, which fits nearly all."""
    import chardet  # noqa: PLC0415 - it is large, and the pages rarely need it
    from chardet.registry import lookup_encoding  # noqa: PLC0415

    detected = chardet.detect(
        data,
        include_encodings=[*candidates, *_SELF_EVIDENT],
        max_bytes=len(data) + 1,
        no_match_encoding=None,
        compat_names=False,
    )["encoding"]
    if detected is None or detected == "ascii":
        return Decoded.of(data, default)
    # chardet has one name for related codecs, such as CP950 and Big5-HKSCS.
    codec = next((name for name in candidates if lookup_encoding(name) == detected), detected)
    return Decoded.of(data, codec)
