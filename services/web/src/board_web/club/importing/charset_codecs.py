"""Reads bytes in a known charset as browsers and mail programs do. Nothing here guesses; `charsets` chooses the charset.

Labels mean what the WHATWG Encoding Standard says, so ISO-8859-1 is Windows-1252, and EUC-KR is CP949.
"""

import codecs
import re
from contextlib import suppress

import webencodings

UNDECODED = "\N{REPLACEMENT CHARACTER}"
ISO_2022_JP = "iso2022_jp_ext"  # This variant also has half-width katakana.
# Python's codecs that lack characters which mail programs send under their names.
_WIDER_CODECS = {"gbk": "gb18030", "iso2022_jp": ISO_2022_JP, "euc_jis_2004": "euc_jp", "big5hkscs": "cp950"}
# Mail programs write ASCII when they know no better. The others are codecs of Python, but not charsets.
_UNUSABLE_CODECS = {"ascii", "charmap", "idna", "punycode", "unicode-escape", "raw-unicode-escape", "undefined"}
_DOUBLE_BYTE_CODECS = {"cp932", "cp949", "cp950", "euc_jp", "gb18030"}
_BYTE_ORDER_MARKS = {codecs.BOM_UTF8: "utf-8", codecs.BOM_UTF32_LE: "utf-32", codecs.BOM_LE: "utf-16", codecs.BOM_BE: "utf-16"}
_ESCAPE_SEQUENCES = {ISO_2022_JP: re.compile(rb"\x1b(?:\$[@B]|\$\(D|\(I)"), "iso2022_kr": re.compile(rb"\x1b\$\)C")}
_ERROR_HANDLER = "board_web.forum.mail"
_JIS_ROW_LENGTH = 94


def codec_of(label: str | None) -> str | None:
    """Return the name of Python's codec for a charset's label, or None if the label says nothing usable."""
    label = (label or "").partition("*")[0].strip("'\" ")  # RFC 2231 appends a language, as in utf-8*en.
    if not label.isascii():
        return None
    codec = _python_codec(label)
    if codec in _UNUSABLE_CODECS:
        return None
    encoding = webencodings.lookup(label) or webencodings.lookup((codec or "").replace("_", "-"))
    # Browsers refuse a few charsets that mail has, such as ISO-2022-KR, by mapping them to "replacement".
    if encoding is not None and encoding.name not in ("replacement", "x-user-defined"):
        codec = encoding.codec_info.name
    return None if codec is None else _WIDER_CODECS.get(codec, codec)


def _python_codec(label: str) -> str | None:
    with suppress(LookupError, ValueError):
        name = re.sub(r"(?i)^(?:x-)?(?:windows-|cp-)", "cp", label)
        "a".encode(name)  # This refuses the codecs that are not for text, such as zlib.
        return codecs.lookup(name).name
    return None


def codec_named_within(data: bytes) -> str | None:
    """Return the codec that the bytes themselves name, by a byte order mark or by the escape sequences of ISO 2022."""
    for mark, codec in _BYTE_ORDER_MARKS.items():
        if data.startswith(mark):
            return codec
    for codec, sequence in _ESCAPE_SEQUENCES.items():
        if sequence.search(data):
            return codec
    return None


def read(data: bytes, codec: str) -> str:
    """Decode with the vendors' extra characters. Each invalid character becomes one U+FFFD."""
    has_vendor_characters = codec == ISO_2022_JP or codec in _DOUBLE_BYTE_CODECS
    text = data.decode(codec, _ERROR_HANDLER if has_vendor_characters else "replace")
    return text.removeprefix("\N{BYTE ORDER MARK}")


def _recover(error: UnicodeError) -> tuple[str, int]:
    """Return the text for a character that Python's codec lacks, and the position at which decoding continues."""
    assert isinstance(error, UnicodeDecodeError)
    pair = error.object[error.start : error.start + 2]
    if error.encoding == "gb18030" and pair[0] == 0x80:
        return "€", error.start + 1  # Windows has this one addition to GBK.
    with suppress(ValueError):
        return _vendor_character(pair, error.encoding), error.start + 2
    # Python would skip only the first byte of a pair, and then combine the wrong bytes for the rest of the line.
    if error.encoding == ISO_2022_JP:
        is_pair = all(0x21 <= byte <= 0x7E for byte in pair)
    else:
        is_pair = 0x81 <= pair[0] <= 0xFE and pair[-1] >= 0x80
    return UNDECODED, error.start + (len(pair) if is_pair else 1)


def _vendor_character(pair: bytes, codec: str) -> str:
    """Look up two bytes in the vendors' extensions of a charset. Raises ValueError if they are not there."""
    first, second = pair
    if codec == ISO_2022_JP:
        return _windows_japanese(row=first - 0x21, cell=second - 0x21)
    if codec == "euc_jp":
        return _windows_japanese(row=first - 0xA1, cell=second - 0xA1)
    if codec == "cp950":
        return pair.decode("big5hkscs")
    raise ValueError(f"{codec} has no extensions")


def _windows_japanese(row: int, cell: int) -> str:
    """Return a character that NEC or IBM added to JIS X 0208, such as ①. Python has those only in its codec for Shift_JIS.

    `row` and `cell` count from 0. The arithmetic is that of the Encoding Standard's Shift_JIS encoder.
    """
    if not (0 <= row < _JIS_ROW_LENGTH and 0 <= cell < _JIS_ROW_LENGTH):
        raise ValueError("not a position in JIS X 0208")
    lead, trail = divmod(row * _JIS_ROW_LENGTH + cell, 2 * _JIS_ROW_LENGTH)
    lead += 0x81 if lead < 0x1F else 0xC1
    trail += 0x40 if trail < 0x3F else 0x41
    return bytes([lead, trail]).decode("cp932")


codecs.register_error(_ERROR_HANDLER, _recover)
