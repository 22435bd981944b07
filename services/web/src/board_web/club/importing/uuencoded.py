"""Takes uuencoded files out of plain text, where mail programs put them before MIME.

A file begins with `begin 644 NAME` and ends with `end`. The first character of each line between them counts the line's bytes.
The variant `begin-base64` ends with `====`. Neither has a checksum, so damage shows only in the shape of the lines.
"""

import binascii
import math
import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import islice
from typing import NamedTuple

FILES_MAX = 1000  # The rest of a text with more headers stays text.
_HEADER = re.compile(r"^(?P<quote>[> \t]{0,40})begin(?P<base64>-base64)? +[0-7]{3,6} +(?P<name>\S.{0,300})\n", re.MULTILINE)
_LINE = re.compile(r".*\n|.+")
# Full lines of data. The lookahead asks for a symbol that a sentence in capitals would not have.
_FULL_UU_LINE = re.compile(r"M(?=.*[<=>\[\\\]^_`])[ -`]{40,62}|M[!-`]{60}")
_FULL_BASE64_LINE = re.compile(r"[A-Za-z0-9+/]{60,76}")
_SURPLUS_MAX = 4  # Padding, and the check characters that some encoders add to a line.


@dataclass
class Extracted:
    text: str = ""  # What remains without the files.
    files: list[tuple[str, bytes]] = field(default_factory=list)
    damaged_names: list[str] = field(default_factory=list)


class _Block(NamedTuple):
    data: bytes | None  # None if it is damaged.
    rest: str  # The text that is not part of the file.


def extract(text: str) -> Extracted:
    """Split a text into its words and its files. A line that only looks like a header stays."""
    headers = list(islice(_HEADER.finditer(text), FILES_MAX))
    if not headers:
        return Extracted(text)
    extracted = Extracted()
    pieces = [text[: headers[0].start()]]
    ends = [header.start() for header in headers[1:]] + [len(text)]
    for header, end in zip(headers, ends, strict=True):
        block = _read_block(text[header.end() : end], header["quote"], is_base64=bool(header["base64"]))
        if block is None:
            pieces.append(text[header.start() : end])
            continue
        pieces.append(block.rest)
        name = header["name"].strip().strip('"')
        if block.data is None:
            extracted.damaged_names.append(name)
        else:
            extracted.files.append((name, block.data))
    extracted.text = "".join(pieces)
    return extracted


def _read_block(text: str, quote: str, *, is_base64: bool) -> _Block | None:
    """Read what follows a header. Return None if that is no encoded data."""
    last_line = "====" if is_base64 else "end"
    if footer := re.search(rf"^{re.escape(quote)}{last_line}[ \t\r]*$\n?", text, re.MULTILINE):
        lines = filter(None, (_bare(line[0], quote) for line in _LINE.finditer(text, endpos=footer.start())))
        with suppress(ValueError):
            data = binascii.a2b_base64("".join(lines), strict_mode=True) if is_base64 else _decode(lines)
            return _Block(data, text[footer.end() :])
    # Where a damaged file ends is unknown. So only lines that are clearly data are dropped, and no words are lost.
    full_line = _FULL_BASE64_LINE if is_base64 else _FULL_UU_LINE
    rest = _LINE.sub(lambda line: "" if full_line.fullmatch(_bare(line[0], quote)) else line[0], text)
    is_encoded = rest != text or "\n`\nend" in text  # A tiny file has no full line.
    return _Block(None, rest) if is_encoded else None


def _bare(line: str, quote: str) -> str:
    """Return a line without its quotation marks and trailing spaces, and with the `@` signs that Pipermail has spelled out."""
    if line.strip() == quote.strip():
        return ""
    return line.removeprefix(quote).replace(" at ", "@").rstrip()


def _decode(lines: Iterable[str]) -> bytes:
    """Decode the lines between `begin` and `end`. Raises ValueError if they are damaged."""
    data = bytearray()
    sizes = []
    has_whole_lines = has_short_lines = has_spaces = has_backticks = False
    for line in lines:
        size = (ord(line[0]) - ord(" ")) % 64
        needed_length = 1 + math.ceil(size * 4 / 3)
        if len(line) > needed_length + _SURPLUS_MAX:
            raise ValueError("a line is too long")
        data += binascii.a2b_uu(line[:needed_length])
        if size:
            sizes.append(size)
            has_whole_lines |= len(line) >= needed_length
            has_short_lines |= len(line) < needed_length
            has_spaces |= " " in line
            has_backticks |= "`" in line
    if not has_whole_lines:
        raise ValueError("these are words in capitals")
    if len(set(sizes[:-1])) > 1:
        raise ValueError("a line was wrapped")
    # Zero is a space or a backtick. Mail servers strip trailing spaces, which explains a short line only in the first case.
    if has_short_lines and has_backticks and not has_spaces:
        raise ValueError("a line is cut off")
    return bytes(data)
