"""Decodes the text and the headers of mails, whose charsets are often wrong or missing."""

import re
from contextlib import suppress
from email import errors, header

import charset_normalizer

UNDECODED = "\N{REPLACEMENT CHARACTER}"
# Mail programs name a charset and use its superset. Latin-1 is also their default for anything, so it counts as no name.
SUPERSETS = {"ks_c_5601-1987": "cp949", "euc-kr": "cp949", "gb2312": "gb18030", "shift_jis": "cp932", "iso-8859-1": ""}
_PYTHON_NAMES = {"windows-874": "cp874", "windows-31j": "cp932", "iso-8859-8-i": "iso-8859-8", "iso-2022-jp": "iso2022_jp_ext"}
# Detection is left to charset-normalizer only for other scripts than Latin: a few accents are too little evidence.
_DETECTED = ["cp949", "cp932", "euc_jp", "gb18030", "big5", "cp1251", "koi8_r", "cp1253", "cp1255", "cp1256"]
_NON_LATIN_WORD = re.compile(rb"[\x80-\xff]{4,}")
EVIDENCE_MIN = 24  # Bytes in such words.
SAMPLE_MAX = 100_000  # Bytes or characters that are examined for a guess.
_ENCODED_WORD = r"=\?[\w*:.-]+\?[BbQq]\?[^?]*\?="  # RFC 2047: =?charset?encoding?text?=
_ENCODED_WORDS = re.compile(rf"{_ENCODED_WORD}(?:\s*{_ENCODED_WORD})*")  # Neighbours may share the bytes of one character.


def decode(data: bytes, charset: str | None) -> str:
    """Decode as UTF-8 or in the named charset, and guess if neither fits. Bytes that fit nothing become U+FFFD."""
    named = charset or ""
    named = (SUPERSETS | _PYTHON_NAMES).get(named, named)
    # Other charsets are hardly ever valid UTF-8, except those that have only ASCII bytes, such as ISO-2022.
    candidates = (named, "utf-8") if data.isascii() else ("utf-8", named)
    for candidate in candidates:
        with suppress(ValueError, LookupError):
            return data.decode(candidate)
    return data.decode(_guess(data, named), "replace")


def decode_header(value: str, charset: str | None) -> str:
    """Decode a header's encoded words, and its raw 8-bit bytes, which are surrogates in `value`."""
    text = decode(value.encode(errors="surrogateescape"), charset)
    return _ENCODED_WORDS.sub(_decode_words, text)


def _decode_words(found: re.Match[str]) -> str:
    try:
        return "".join(decode(data, charset) for data, charset in header.decode_header(found[0]))
    except (errors.HeaderParseError, TypeError, AttributeError):
        return found[0]  # Damaged words stay as they are.


def _guess(data: bytes, named: str) -> str:
    sample = data[:SAMPLE_MAX]
    if _fits(sample, "utf-8", letters_per_error=1):
        return "utf-8"
    if _fits(sample, named, letters_per_error=5):
        return named
    korean = sample.decode("cp949", "replace")
    may_be_korean = len(re.findall("[가-힣]{2}", korean)) > korean.count(UNDECODED)
    if may_be_korean and _is_everyday_korean(korean):
        return "cp949"
    if sum(map(len, _NON_LATIN_WORD.findall(sample))) >= EVIDENCE_MIN:
        detected = charset_normalizer.from_bytes(sample, cp_isolation=_DETECTED).best()
        if detected is not None:
            return detected.encoding
    return "cp949" if may_be_korean else "cp1252"


def _fits(data: bytes, charset: str, letters_per_error: int) -> bool:
    """Return whether the text is in this charset, apart from a few bytes, such as those of a list's footer."""
    try:
        text = data.decode(charset, "replace")
    except (ValueError, LookupError):
        return False
    error_count = text.count(UNDECODED)
    letter_count = sum(not character.isascii() for character in text) - error_count
    return letter_count > letters_per_error * error_count


def _is_everyday_korean(text: str) -> bool:
    """Other scripts, read as Korean, give many Chinese characters, and rare syllables, which take over two bytes in EUC-KR."""
    letters = [character for character in text if character.isalpha() and not character.isascii()]
    everyday = [letter for letter in re.findall("[가-힣ㄱ-ㅣ]", text) if len(letter.encode("euc-kr")) == 2]
    return len(everyday) >= 0.85 * len(letters)
