"""Chooses the charset for the text and the headers of a mail (ADR 0181).

A label that fits is believed. Only bytes without a usable label are read as chardet guesses, in `_guess`. Its guess also
decides whether the report doubts a label.
"""

import re
from dataclasses import dataclass
from email import errors, header

import chardet

from board_web.club.importing.charset_codecs import UNDECODED, codec_named_within, codec_of, read

SAMPLE_MAX = 100_000  # Bytes that are examined for a guess.
# A guess is doubtful below this confidence, or unless its confidence is LEAD_MIN times that of any different reading.
CONFIDENCE_MIN = 0.1
LEAD_MIN = 3
VALID_SHARE_MIN = 0.5  # A few bad characters do not disprove a charset that somebody has named.
UTF_8_SHARE_MIN = 0.75  # Other charsets hardly ever form more valid sequences of UTF-8.
# The charsets that are common in mail. chardet also knows those of DOS and of mainframes, which would only add wrong guesses.
_GUESSED_CHARSETS = (
    *("cp1250", "cp1251", "cp1252", "cp1253", "cp1254", "cp1255", "cp1256", "cp1257", "cp874"),
    *("iso8859-2", "iso8859-7", "koi8-u", "cp932", "euc-jp", "cp949", "gb18030", "big5"),
)
WESTERN = "cp1252"  # What ISO-8859-1 means. Many mail programs use this label for any text.
_ENCODED_WORD = r"=\?[\w*:.-]+\?[BbQq]\?[^?]*\?="  # RFC 2047: =?charset?encoding?text?=
_ENCODED_WORDS = re.compile(rf"{_ENCODED_WORD}(?:\s*{_ENCODED_WORD})*")  # Neighbours may share the bytes of one character.


@dataclass(frozen=True)
class _Guess:
    codec: str
    is_confident: bool
    sample: bytes
    readings: set[str]  # Of the sample: in this codec, and in those that are nearly as likely.

    @property
    def is_doubtful(self) -> bool:
        return not self.is_confident or len(self.readings) > 1

    def allows(self, codec: str) -> bool:
        return read(self.sample, codec) in self.readings


class Decoder:
    """Decodes the parts of one mail, and collects its doubts for the report. `archive_charset` is the value of `--charset`."""

    def __init__(self, archive_charset: str | None = None) -> None:
        self.doubts: list[str] = []
        self.has_doubtful_label = False
        self._archive_codec = codec_of(archive_charset)

    def text(self, data: bytes, label: str | None) -> str:
        return read(data, self.codec_for(data, label) or "ascii")

    def header(self, value: str, text_charset: str | None) -> str:
        """Decode a header's encoded words, and its raw 8-bit bytes, which are surrogates in `value`.

        Raw bytes have no label of their own. Unless they are UTF-8 (RFC 6532), they are usually in the charset of the text.
        """
        data = value.encode(errors="surrogateescape")
        codec = codec_of(text_charset)
        is_like_text = codec is not None and _extends_ascii(codec) and _is_valid(data, codec) and not _rival_of(codec, data)
        text = self.text(data, codec if is_like_text else None)
        return _ENCODED_WORDS.sub(self._encoded_words, text)

    def _encoded_words(self, found: re.Match[str]) -> str:
        try:
            return "".join(self.text(data, label) for data, label in header.decode_header(found[0]))
        except (errors.HeaderParseError, TypeError, AttributeError):
            return found[0]  # Damaged words stay as they are.

    def codec_for(self, data: bytes, label: str | None) -> str | None:
        """Return the codec in which the bytes are read, or None for ASCII without a label."""
        labelled = codec_of(label)
        valid_share = _valid_share(data, labelled) if labelled else 0
        named_within = codec_named_within(data)
        # A text that fits its label may only quote an escape sequence. Pure ASCII fits nearly every label, so it proves none.
        is_label_proven = valid_share == 1 and not data.isascii()
        required_share = 1 if is_label_proven else VALID_SHARE_MIN
        if named_within and _valid_share(data, named_within) >= required_share:
            return named_within
        if valid_share < 1 and not data.isascii() and _valid_share(data, "utf-8") > UTF_8_SHARE_MIN:
            return "utf-8"
        if labelled and valid_share >= VALID_SHARE_MIN:
            return self._believe(labelled, data)
        return None if data.isascii() else self._without_label(data)

    def _believe(self, labelled: str, data: bytes) -> str:
        """Keep a label even if it looks wrong, but report that. Only the operator can overrule it."""
        rival = _rival_of(labelled, data)
        if rival is None or self._archive_codec == labelled:
            return labelled
        if self._archive_codec and rival.allows(self._archive_codec):
            return self._archive_codec
        self.has_doubtful_label = True
        remedy = f"if it is garbled, import it again with --charset {rival.codec}"
        self.doubts.append(f"it is read as {labelled}, as its label says; {remedy}")
        return labelled

    def _without_label(self, data: bytes) -> str:
        guess = _guess(data)
        if self._archive_codec and _valid_share(data, self._archive_codec) >= VALID_SHARE_MIN:
            if not guess.allows(self._archive_codec):  # An archive may mix charsets.
                self.doubts.append(f"it is read as --charset says, but looks more like {guess.codec}")
            return self._archive_codec
        if self._archive_codec:
            self.doubts.append(f"it is not in the charset that --charset names, so {guess.codec} was guessed")
        elif guess.is_doubtful:
            self.doubts.append(f"its charset was guessed as {guess.codec}; if it is garbled, import it again with --charset")
        return guess.codec


def _guess(data: bytes) -> _Guess:
    # Lines of plain ASCII, such as quoted code, say nothing about the charset.
    sample = b"\n".join(line for line in data.splitlines() if not line.isascii())[:SAMPLE_MAX]
    candidates = chardet.detect_all(sample, ignore_threshold=True, include_encodings=_GUESSED_CHARSETS, no_match_encoding=None)
    best = candidates[0]
    codec = codec_of(best["encoding"]) or WESTERN
    close = [codec_of(other["encoding"]) for other in candidates if other["confidence"] * LEAD_MIN > best["confidence"]]
    readings = {read(sample, close_codec) for close_codec in (codec, *close) if close_codec}
    is_confident = best["encoding"] is not None and best["confidence"] >= CONFIDENCE_MIN
    if not is_confident and read(sample, WESTERN) in readings:  # A near tie goes to the commonest charset.
        codec = WESTERN
    return _Guess(codec, is_confident, sample, readings)


def _rival_of(codec: str, data: bytes) -> _Guess | None:
    """Return a better guess if the bytes clearly do not look like text in this codec."""
    if data.isascii() or codec.startswith("utf"):
        return None
    if _is_valid(data, "utf-8"):
        return _Guess("utf-8", is_confident=True, sample=data, readings={read(data, "utf-8")})
    if codec != WESTERN:  # Somebody has chosen any other label.
        return None
    guess = _guess(data)
    return guess if guess.is_confident and not guess.allows(codec) else None


def _extends_ascii(codec: str) -> bool:
    """Return whether ASCII means the same in this codec. In UTF-16, UTF-7 and HZ it does not."""
    printable = bytes(range(0x20, 0x7F))
    return read(printable, codec) == printable.decode()


def _is_valid(data: bytes, codec: str) -> bool:
    return _valid_share(data, codec) == 1


def _valid_share(data: bytes, codec: str) -> float:
    """Return which share of the characters beyond ASCII can be decoded, from 0 to 1."""
    text = read(data, codec)
    written_as_such = data.count(UNDECODED.encode()) if codec == "utf-8" else 0  # A mail may quote garbled text.
    invalid_count = text.count(UNDECODED) - written_as_such
    beyond_ascii_count = len(text) - len(text.encode("ascii", "ignore"))
    return 1 - invalid_count / beyond_ascii_count if invalid_count else 1
