"""Formats the bytes of a record's key, value or header for the console, without changing any value.

JSON is indented token by token. Parsing and serializing it would turn 1.10 into 1.1 and 1e400 into Infinity, rewrite escapes, and
drop duplicate keys.
"""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Literal

# Deeper levels are indented no further, because indentation can make nested JSON a thousand times longer.
DEPTH_MAX = 16
# A string, an empty container, a punctuation mark, or else a number or a literal.
_TOKEN = re.compile(r'"(?:[^"\\]++|\\.)*+"|\{\}|\[\]|[{}\[\],:]|[^\s{}\[\],:]+')
_CONTROL = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f]")


@dataclass(frozen=True)
class Limits:
    """How much of a record is shown. The first two apply to each key, value and header."""

    characters: int
    binary_bytes: int
    headers: int


@dataclass(frozen=True)
class Formatted:
    """Bytes as text. `kind` tells null from empty, and hexadecimal digits from a text that looks like them."""

    kind: Literal["null", "empty", "text", "json", "hex"]
    text: str = ""
    is_truncated: bool = False


def as_hex(data: bytes | None, limits: Limits) -> Formatted:
    if not data:
        return Formatted("null" if data is None else "empty")
    return Formatted("hex", data[: limits.binary_bytes].hex(" "), len(data) > limits.binary_bytes)


def as_text(data: bytes | None, limits: Limits) -> Formatted:
    """Decode bytes as UTF-8, or show them in hexadecimal if they are binary."""
    try:
        text = (data or b"").decode()
    except UnicodeDecodeError:
        return as_hex(data, limits)
    if not text or _CONTROL.search(text):
        return as_hex(data, limits)
    return Formatted("text", text[: limits.characters], len(text) > limits.characters)


def as_json(data: bytes | None, limits: Limits) -> Formatted:
    """Indent a JSON object or array, which changes only the white space between its tokens. Show anything else as text."""
    if data is None or not isinstance(parse_json(data), dict | list):
        return as_text(data, limits)
    pieces, length = [], 0
    for piece in _indented(data.decode()):
        pieces.append(piece)
        length += len(piece)
        if length > limits.characters:
            break
    return Formatted("json", "".join(pieces)[: limits.characters], length > limits.characters)


def parse_json(data: bytes) -> Any:
    """Return the parsed JSON, or None if it is invalid. Integers are read as floats, because `int` refuses very long ones."""
    try:
        return json.loads(data.decode(), parse_int=float)
    except (ValueError, RecursionError):
        return None


def _indented(valid_json: str) -> Iterator[str]:
    depth = 0
    for match in _TOKEN.finditer(valid_json):
        piece = match[0]
        if piece in ("{", "["):
            depth += 1
            yield piece + _new_line(depth)
        elif piece in ("}", "]"):
            depth -= 1
            yield _new_line(depth) + piece
        elif piece == ",":
            yield "," + _new_line(depth)
        else:
            yield ": " if piece == ":" else piece


def _new_line(depth: int) -> str:
    return "\n" + "  " * min(depth, DEPTH_MAX)
