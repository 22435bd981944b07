"""Decodes the text and the headers of a mail with the charsets that it and `--charset` declare (ADR 0181)."""

import re
from email import errors, header

from chardet.registry import lookup_encoding

from board_web.club import charsets
from board_web.club.charsets import UNDECODED, Decoded

WESTERN = "cp1252"
DEFAULT_LABELS = (WESTERN, "utf-8")  # Many mail programs put these on any text.
# The charsets that are common in mail. chardet also knows those of DOS and of mainframes, which would only add wrong guesses.
_GUESSED_CHARSETS = (
    *("cp1250", "cp1251", "cp1252", "cp1253", "cp1254", "cp1255", "cp1256", "cp1257", "cp874"),
    *("iso8859-2", "iso8859-7", "koi8-u", "cp932", "euc_jis_2004", "cp949", "gb18030", "cp950"),
)
# What mail programs really send under these names. They write ASCII when they know no better.
_MEANT_CODECS = {
    "ascii": None,
    "big5hkscs": "cp950",
    "euc_kr": "cp949",
    "iso8859-1": WESTERN,
    "iso8859-9": "cp1254",
    "iso2022_jp_2": "iso2022_jp_ext",
    "shift_jis_2004": "cp932",
    "tis-620": "cp874",
}
# The labels that chardet does not know, or does not tell apart from Big5.
_OTHER_LABELS = {
    "big5-hkscs": "big5hkscs",
    "big5hkscs": "big5hkscs",
    "ucs-2": "utf-16-le",
    "unicode": "utf-16-le",
    "unicodefffe": "utf-16-be",
}
# Text in another charset can be valid UTF-8 by chance, but hardly with more characters beyond ASCII than this.
CHANCE_CHARACTERS_MAX = 6
_EAST_ASIAN_CHARSETS = ("cp932", "euc_jis_2004", "cp949", "gb18030", "cp950", "big5hkscs")
# By chance, these charsets give stray two-byte characters. Real UTF-8 has longer ones, or has them in a word, as in café and £5.
_REAL_UTF_8 = re.compile(rf"[^\x00-\u07ff{UNDECODED}]|[0-9A-Za-z][^\x00-\x7f]|[^\x00-\x7f][0-9A-Za-z]")
_ENCODED_WORD = r"=\?[\w*:.-]+\?[BbQq]\?[^?]*\?="  # RFC 2047: =?charset?encoding?text?=
_ENCODED_WORDS = re.compile(rf"{_ENCODED_WORD}(?:\s*{_ENCODED_WORD})*")  # Neighbours may share the bytes of one character.


def codec_of(label: str | None) -> str | None:
    """Return the name of Python's codec for a charset's label, or None if the label says nothing usable."""
    name = (label or "").partition("*")[0].strip("'\" ").lower()  # RFC 2231 appends a language, as in utf-8*en.
    codec = lookup_encoding(name) or lookup_encoding(name.removeprefix("x-"))
    return _OTHER_LABELS.get(name) or (None if codec is None else _MEANT_CODECS.get(codec, codec))


def _rival_reading(data: bytes, decoded: Decoded, labelled: str | None) -> Decoded | None:
    """Return the reading by the label, if the bytes are valid in it and may have been taken for UTF-8 by chance."""
    if decoded.codec != "utf-8" or labelled is None or labelled in DEFAULT_LABELS:
        return None
    if not 0 < len(decoded.text) - len(decoded.text.encode("ascii", "ignore")) <= CHANCE_CHARACTERS_MAX:
        return None
    rival = Decoded.of(data, labelled)
    return None if UNDECODED in rival.text else rival


class Decoder:
    """Decodes the parts of one mail, and notes for the report how. `archive_charset` is the value of `--charset`."""

    def __init__(self, archive_charset: str | None = None) -> None:
        self.samples: dict[str, str] = {}  # By the charset and where it comes from, such as "cp949 (guessed)".
        self.doubts: list[str] = []  # The report's line for the first text that has two valid readings.
        self._noted_codecs: set[str] = set()
        self._archive_codec = codec_of(archive_charset)

    def decode(self, data: bytes, label: str | None) -> Decoded:
        """Decode without a sample for the report."""
        labelled = codec_of(label)
        declared = [labelled] if labelled else []
        if self._archive_codec and labelled in (None, *DEFAULT_LABELS):
            declared.append(self._archive_codec)
        if not declared:
            return charsets.decode(data, _GUESSED_CHARSETS)
        detected = charsets.decode(data, declared, default=declared[0])
        rival = _rival_reading(data, detected, labelled)
        if rival is None:
            return detected
        chosen = rival if labelled in _EAST_ASIAN_CHARSETS and not _REAL_UTF_8.search(detected.text) else detected
        if not self.doubts:
            self.doubts.append(f"its label gives {rival.sample} and UTF-8 gives {detected.sample}; it is read as {chosen.sample}")
        return chosen

    def text(self, data: bytes, label: str | None) -> str:
        decoded = self.decode(data, label)
        self._note(decoded, label)
        return decoded.text

    def header(self, value: str, text_charset: str | None) -> str:
        """Decode a header's encoded words, and its raw 8-bit bytes, which are surrogates in `value`.

        Raw bytes have no label of their own. Unless they are UTF-8 (RFC 6532), they are usually in the charset of the text.
        """
        decoded = self.decode(value.encode(errors="surrogateescape"), text_charset)
        self._note(decoded, label=None)
        return _ENCODED_WORDS.sub(self._encoded_words, decoded.text)

    def _encoded_words(self, found: re.Match[str]) -> str:
        try:
            return "".join(self.short_text(data, label) for data, label in header.decode_header(found[0]))
        except (errors.HeaderParseError, TypeError, AttributeError):
            return found[0]  # Damaged words stay as they are.

    def short_text(self, data: bytes, label: str | None) -> str:
        """Decode an encoded word or a file's name, by its label alone unless that is one of the defaults."""
        codec = codec_of(label)
        if codec is None or codec in DEFAULT_LABELS:
            return self.text(data, label)
        decoded = Decoded.of(data, codec)  # A name is too short to judge. In CP949, 홍창호 is valid UTF-8 too.
        self._note(decoded, label)
        return decoded.text

    def _note(self, decoded: Decoded, label: str | None) -> None:
        if decoded.text.isascii() or decoded.codec in self._noted_codecs:
            return
        self._noted_codecs.add(decoded.codec)
        sources = {self._archive_codec: "--charset", codec_of(label): "labelled"}
        source = sources.get(decoded.codec, "guessed")
        self.samples[f"{decoded.codec} ({source})"] = decoded.sample
