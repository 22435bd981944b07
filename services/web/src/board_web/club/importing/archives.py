"""Splits an mbox or JSON Lines file, which may be gzipped, into messages. docs/import.md describes the formats.

The steps are generators, so at most two messages are in memory at a time. `mail` and `json_lines` parse the single messages.
"""

import codecs
import gzip
import zlib
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from io import BufferedIOBase, BufferedReader
from itertools import chain, dropwhile
from pathlib import Path

from django.core.management.base import CommandError

from board_web.club.importing import json_lines, mail
from board_web.club.importing.message import Message

BYTES_MAX = 40_000_000  # Of a line of JSON, or a mail with its files. Parsing a mail takes four times that much memory.
GZIP_MAGIC = b"\x1f\x8b"
# Python's `email` package has no exception of its own for malformed input, and raises any of these.
PARSE_ERRORS = (ValueError, LookupError, TypeError, AttributeError, OverflowError, RecursionError)
Complain = Callable[[str], object]


@dataclass(frozen=True)
class _Format:
    begins_message: Callable[[bytes], object]  # Its result is true for the first line of a message.
    parse: Callable[[bytearray], Message]
    is_message: Callable[[bytearray], bool] = bool  # If not, these lines continue the previous message.


@dataclass
class _Line:
    number: int
    data: bytes


@dataclass
class _RawMessage:
    first_line: int
    data: bytearray = field(default_factory=bytearray)

    @property
    def is_too_large(self) -> bool:
        return len(self.data) > BYTES_MAX


def read(path: Path, file: BufferedReader, complain: Complain, charset: str | None = None) -> Iterator[tuple[str, Message]]:
    """Yield each message with its place, such as "a.mbox, line 7". `complain` gets a sentence about each that is left out.

    `charset` is that of text without a usable label. Raises CommandError for a file of another format.
    """
    lines = dropwhile(lambda line: not line.data.strip(), _lines(path, file, complain))
    first_line = next(lines, None)
    if first_line is None:
        return
    file_format = _detect_format(path, first_line.data, charset)
    pieces = _split(chain([first_line], lines), file_format)
    for raw in _rejoined(pieces, file_format):
        place = f"{path.name}, line {raw.first_line}"
        if raw.is_too_large:
            complain(f"{place}: not imported: it has more than {BYTES_MAX // 10**6} MB")
            continue
        try:
            message = file_format.parse(raw.data)
        except PARSE_ERRORS as error:
            complain(f"{place}: not imported: {error}")
            continue
        yield place, message


def _detect_format(path: Path, first_line: bytes, charset: str | None) -> _Format:
    if first_line.lstrip().startswith(b"{"):
        directory = path.parent.resolve()
        return _Format(begins_message=bytes.strip, parse=lambda raw: json_lines.parse(bytes(raw), directory, charset))
    if mail.SEPARATOR.match(first_line):
        return _Format(
            begins_message=mail.SEPARATOR.match, parse=lambda raw: mail.parse(raw, charset), is_message=mail.has_headers
        )
    raise CommandError(f"{path} is neither an mbox nor JSON Lines; if it is a ZIP file, unpack it first")


def _split(lines: Iterable[_Line], file_format: _Format) -> Iterator[_RawMessage]:
    """Group the lines into messages. A message stops growing once it is too large."""
    current = None
    for line in lines:
        if current is None:
            current = _RawMessage(line.number)
        elif file_format.begins_message(line.data):
            yield current
            current = _RawMessage(line.number)
        if not current.is_too_large:
            current.data += line.data
    if current is not None:
        yield current


def _rejoined(pieces: Iterator[_RawMessage], file_format: _Format) -> Iterator[_RawMessage]:
    """Undo the splits at lines of a text that only look like the beginning of a message."""
    current = next(pieces)
    for piece in pieces:
        if file_format.is_message(piece.data):
            yield current
            current = piece
        elif not current.is_too_large:
            current.data += piece.data
    yield current


def _lines(path: Path, file: BufferedReader, complain: Complain) -> Iterator[_Line]:
    """Yield the lines after decompression, without a byte order mark. A damaged gzip file is read up to the damage."""
    is_gzipped = file.peek(len(GZIP_MAGIC)).startswith(GZIP_MAGIC)
    stream = gzip.GzipFile(fileobj=file) if is_gzipped else file
    try:
        for number, data in enumerate(_bounded_lines(stream), start=1):
            yield _Line(number, data.removeprefix(codecs.BOM_UTF8) if number == 1 else data)
    except (EOFError, zlib.error, gzip.BadGzipFile) as error:
        complain(f"{path.name}: its end is damaged: {error}")


def _bounded_lines(stream: BufferedIOBase) -> Iterator[bytes]:
    """Yield each line, but of a very long one only enough to make its message too large."""
    is_line_start = True
    while piece := stream.readline(BYTES_MAX + len(codecs.BOM_UTF8) + 1):
        if is_line_start:
            yield piece
        is_line_start = piece.endswith(b"\n")
