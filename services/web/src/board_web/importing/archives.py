"""Splits an mbox or JSON Lines file, which may be gzipped, into messages. docs/import.md describes the formats."""

import gzip
import json
import zlib
from collections.abc import Callable, Iterator
from io import BufferedReader
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError
from rest_framework import serializers
from servicekit.outbox.publishing import now

from board_web.importing import mail
from board_web.importing.message import Message

BYTES_MAX = 40_000_000  # Of one message with its files. Parsing a mail takes four times that much memory.


class LineInput(serializers.Serializer[Any]):
    id, date = serializers.CharField(), serializers.DateTimeField()
    parent, author, email, title, text = (serializers.CharField(default="", trim_whitespace=False) for _ in range(5))  # type: ignore[assignment]
    markdown, files = serializers.BooleanField(default=False), serializers.ListField(child=serializers.CharField(), default=list)


def read(path: Path, file: BufferedReader, complain: Callable[[str], object]) -> Iterator[tuple[str, Message]]:
    """Yield each message with its place. Raises CommandError for a file of another format."""
    raw, first_line, is_json = bytearray(), 0, False
    for number, line in enumerate(_lines(file, lambda error: complain(f"{path.name}: its end is damaged: {error}")), start=1):
        if not first_line:
            is_json = (line := line.removeprefix(b"\xef\xbb\xbf")).lstrip().startswith(b"{")
            if line.strip() and not is_json and not mail.SEPARATOR.match(line):
                raise CommandError(f"{path} is neither an mbox nor JSON Lines; if it is a ZIP file, unpack it first")
        if not line or is_json or mail.SEPARATOR.match(line):
            place = f"{path.name}, line {first_line}"
            try:
                if len(raw) > BYTES_MAX:
                    raise ValueError(f"it has more than {BYTES_MAX // 10**6} MB")
                if raw and not raw.isspace():
                    yield place, _parse_line(raw, path.parent.resolve()) if is_json else mail.parse(raw)
            except (ValueError, LookupError, TypeError, AttributeError, OverflowError, RecursionError) as error:
                complain(f"{place}: not imported: {error}")
            raw, first_line = bytearray(), number
        raw += line if len(raw) <= BYTES_MAX else b""


def _lines(file: BufferedReader, complain: Callable[[Exception], object]) -> Iterator[bytes]:
    stream = gzip.GzipFile(fileobj=file) if file.peek(2).startswith(b"\x1f\x8b") else file
    try:
        while line := stream.readline(BYTES_MAX + 1):
            yield line
            while line and not line.endswith(b"\n"):  # The rest of a line that is too long.
                line = stream.readline(BYTES_MAX)
    except (EOFError, zlib.error, gzip.BadGzipFile) as error:
        complain(error)
    yield b""  # Ends the last message.


def _parse_line(raw: bytearray, directory: Path) -> Message:
    given = {name: value for name, value in json.loads(mail.decode(bytes(raw), None)).items() if value not in ("", None)}
    if not (form := LineInput(data=given)).is_valid():
        raise ValueError(json.dumps(form.errors))
    line = form.validated_data
    if not 0 < line["date"].timestamp() <= now().timestamp():
        raise ValueError("its date is not between 1970 and now")
    files, problems = list[tuple[str, bytes]](), [f"the field {name!r} is unknown" for name in given.keys() - form.fields.keys()]
    for name in line["files"]:
        path, room = (directory / name).resolve(), BYTES_MAX - sum(len(data) for _, data in files)
        if path.is_relative_to(directory) and path.is_file() and path.stat().st_size <= room:
            files.append((path.name, path.read_bytes()))
        else:
            problems.append(f"{name} is not imported: it is too large, or no file in {directory}")
    who, references = (line["author"], line["email"].strip().lower()), [line["parent"]] if line["parent"] else []
    return Message(line["id"], references, line["date"], *who, line["title"], line["text"], files, problems, line["markdown"])
