"""Decodes a CSV file, which does not declare its encoding.

Only Unicode is recognized for certain. A few names are too little text to tell code pages apart, so charset-normalizer only
ranks them, and the preview lets staff choose by a sample of each.
"""

import codecs
import re
from contextlib import suppress
from dataclasses import dataclass

EXAMINED_MAX = 5000  # Characters.
SAMPLE_WORDS = 3
SAMPLE_LENGTH = 40


@dataclass(frozen=True)
class CodePage:
    codec: str
    label: str
    is_latin: bool = False
    is_common: bool = False  # Any other code page is used only if staff choose it.


# Of two that fit equally well, the earlier one is proposed.
CODE_PAGES = (
    CodePage("cp949", "CP949", is_common=True),
    CodePage("cp1252", "Windows-1252", is_latin=True, is_common=True),
    CodePage("cp1250", "Windows-1250", is_latin=True, is_common=True),
    CodePage("mac_roman", "Mac Roman", is_latin=True, is_common=True),
    CodePage("cp1254", "Windows-1254", is_latin=True),
    CodePage("cp1257", "Windows-1257", is_latin=True),
    CodePage("iso8859_2", "ISO 8859-2", is_latin=True),
    CodePage("cp850", "DOS 850", is_latin=True),
    CodePage("cp1251", "Windows-1251"),
    CodePage("cp1253", "Windows-1253"),
    CodePage("cp1255", "Windows-1255"),
    CodePage("cp1256", "Windows-1256"),
    CodePage("cp932", "Shift JIS"),
    CodePage("gb18030", "GB 18030"),
    CodePage("cp950", "Big5"),
)


@dataclass(frozen=True)
class Candidate:
    """A code page in which a file is valid."""

    page: CodePage
    sample: str  # The file's first words that are not ASCII.
    mess: float  # By charset-normalizer: 0 for plausible text, and more for garbled text.


def decode(content: bytes, encoding: str = "") -> str:
    """Decode with this codec, or else as Unicode or in the proposed code page. Raises UnicodeError if none of them fits."""
    if encoding:
        return content.decode(encoding)
    proposal = proposed(candidates(content))
    if proposal:
        return content.decode(proposal.page.codec)
    return content.decode("utf-16" if _is_utf_16(content) else "utf-8-sig")


def candidates(content: bytes) -> list[Candidate]:
    """Return the code pages that give different texts, the likeliest first. A Unicode or binary file has none."""
    if b"\0" in content or _is_utf_16(content) or _is_utf_8(content):
        return []
    lines = b"\n".join(line for line in content.splitlines() if not line.isascii())
    by_hash: dict[int, Candidate] = {}
    for page in CODE_PAGES:
        with suppress(UnicodeError):
            text = lines.decode(page.codec)
            by_hash.setdefault(hash(text), Candidate(page, _sample(text), _mess(text)))
    # Five accented letters in a row are another script, which charset-normalizer overlooks in a short text.
    is_other_script = re.search(rb"[\x80-\xff]{5}", lines) is not None
    return sorted(by_hash.values(), key=lambda candidate: (is_other_script and candidate.page.is_latin, candidate.mess))


def proposed(ranked: list[Candidate]) -> Candidate | None:
    """Return the candidate that is used until staff choose, or None if they have to choose first."""
    if ranked and ranked[0].page.is_common:
        return ranked[0]
    return None


def _is_utf_16(content: bytes) -> bool:
    return content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))


def _is_utf_8(content: bytes) -> bool:
    """Return whether this is UTF-8, perhaps with a few damaged bytes. Text in a code page is valid only in short stretches."""
    if content.startswith(codecs.BOM_UTF8):
        return True
    valid = content.decode("utf-8", "ignore").encode()
    invalid_bytes = len(content) - len(valid)
    valid_non_ascii_bytes = len(valid) - len(valid.decode("ascii", "ignore"))
    return valid_non_ascii_bytes >= 10 * invalid_bytes


def _sample(text: str) -> str:
    words = re.split(r'[\s,;|"]+', text[:EXAMINED_MAX])
    distinct = dict.fromkeys(word for word in words if not word.isascii())
    return " ".join(list(distinct)[:SAMPLE_WORDS])[:SAMPLE_LENGTH]


def _mess(text: str) -> float:
    from charset_normalizer.md import mess_ratio  # noqa: PLC0415 - it is large and rarely needed

    return mess_ratio(text[:EXAMINED_MAX], maximum_threshold=10)  # A lower threshold would end the measuring early.
