"""Parses one line of a JSON Lines archive into a message, and finds the files that it names. docs/import.md has the fields."""

import json
import re
from collections.abc import Callable
from datetime import datetime
from pathlib import Path, PureWindowsPath
from typing import Any
from urllib.parse import unquote

from board_rules.reading.policy import AUDIENCES
from rest_framework import serializers
from servicekit.outbox.publishing import now

from board_web.base import picture_sizes
from board_web.club.importing import optional_fields
from board_web.club.importing.charsets import Decoder
from board_web.club.importing.message import Message
from board_web.shared.ui.people import EMPTY_TITLE

_LINK_DESTINATION = re.compile(
    r"""
    (?P<before> \] [(:] \s{0,9}+ )        # "](" of a link or a picture, or "]:" of a link reference definition
    (?: < (?P<bracketed> [^<>\n]++ ) >    # a destination in angle brackets may have spaces
      | (?P<bare> (?: [^\s()]++ | \( [^\s()]*+ \) )++ )   # any other may have pairs of parentheses
    )
    """,
    re.VERBOSE,
)


class LineInput(serializers.Serializer[Any]):
    id = serializers.CharField()
    date = serializers.DateTimeField()
    parent = serializers.CharField(default="", allow_blank=True)  # type: ignore[assignment] # a serializer has its own `parent`
    author = serializers.CharField(default="", trim_whitespace=False)
    email = serializers.CharField(default="", allow_blank=True)
    email_digest = serializers.RegexField("^[0-9a-f]{32}$", default="")
    title = serializers.CharField(default="", trim_whitespace=False)
    text = serializers.CharField(default="", trim_whitespace=False)
    markdown = serializers.BooleanField(default=False)
    files = serializers.ListField(child=serializers.CharField(), default=list)
    verbatim = serializers.BooleanField(default=False)
    emptied = serializers.BooleanField(required=False)
    readers = serializers.ChoiceField(
        AUDIENCES, default="", error_messages={"invalid_choice": f'"{{input}}" is not one of {", ".join(AUDIENCES)}.'}
    )

    def validate_date(self, date: datetime) -> datetime:
        if not 0 < date.timestamp() <= now().timestamp():
            raise serializers.ValidationError("It is not between 1970 and now.")
        return date

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        is_placeholder = attrs["verbatim"] and attrs["title"] == EMPTY_TITLE
        is_placeholder &= not (attrs["text"] or attrs["files"] or attrs["parent"])
        # The exports of 1.3.0 and earlier lack the field. They have an emptied post as such a placeholder.
        attrs.setdefault("emptied", is_placeholder)
        if attrs["emptied"] and not is_placeholder:
            problem = f"It needs verbatim and the title {EMPTY_TITLE}, and allows no text, files or parent."
            raise serializers.ValidationError({"emptied": problem})
        return attrs


_LINE_INPUT = LineInput()  # One serves all lines, because building its fields costs more than a validation.


class _UnusableFile(Exception):
    """Says why a file is left out. The post shows the reason, so it must not have a path of the server."""


def parse(raw: bytes, directory: Path, charset: str | None = None) -> Message:
    """Return the line's message, with the paths of its files in the resolved `directory`. Raises ValueError."""
    decoder = Decoder(charset)
    given = _given_fields(decoder.text(raw, label=None))
    try:
        line = _LINE_INPUT.run_validation(given)
    except serializers.ValidationError as error:
        raise ValueError(json.dumps(error.detail)) from error
    optional = optional_fields.of_line(given)
    message = Message(
        id=line["id"],
        references=[line["parent"]] if line["parent"] else [],
        time=line["date"],
        name=line["author"],
        address=line["email"].lower(),
        address_key=line["email_digest"],
        subject=line["title"],
        text=line["text"],
        files=[],
        problems=[f"the field {name!r} is unknown" for name in given if name not in _LINE_INPUT.fields and name not in optional],
        is_markdown=line["markdown"],
        is_mail=False,
        is_verbatim=line["verbatim"],
        readers=line["readers"],
        optional=optional,
        is_emptied=line["emptied"],
        charset_samples=decoder.samples,
    )
    positions = _add_files(message, line["files"], directory)
    if message.is_markdown:
        message.text = _link_attachments(message.text, positions)
    return message


def _given_fields(line: str) -> dict[str, Any]:
    """Return the fields that have a value. A database's export writes null or "" for the others."""
    fields = json.loads(line)
    if not isinstance(fields, dict):
        raise ValueError("it is not a JSON object")
    return {name: value for name, value in fields.items() if value not in ("", None)}


def _add_files(message: Message, paths: list[str], directory: Path) -> dict[str, int]:
    """Add each file to the message's files or to its losses. Returns the position in `message.files` by path."""
    positions = {}
    for path in dict.fromkeys(paths):
        try:
            file = _locate(path, directory)
        except _UnusableFile as reason:
            message.losses.append(f"{_public_name(path)} is not imported: {reason}")
            continue
        positions[path] = len(message.files)
        message.files.append((Path(path).name, file))
    return positions


def _public_name(path: str) -> str:
    """Return a relative path as it is, and only the last part of an absolute one."""
    parts = PureWindowsPath(path)  # This class understands the paths of both Windows and Unix.
    return parts.name if parts.anchor else path


def _locate(path: str, directory: Path) -> Path:
    """Return the place of a file that can be read. Raises _UnusableFile."""
    try:
        file = (directory / path).resolve()
        if not file.is_relative_to(directory):
            raise _UnusableFile("it is outside the archive's directory")
        if not file.is_file():
            raise _UnusableFile("the archive's directory has no such file")
        if file.stat().st_size > picture_sizes.BYTES_MAX:
            raise _UnusableFile(f"it has more than {picture_sizes.MEGABYTES_MAX} MB")
        file.open("rb").close()
    except (OSError, RuntimeError) as error:  # Before Python 3.13, a loop of symbolic links is a RuntimeError.
        raise _UnusableFile("it cannot be read") from error
    return file


def _link_attachments(text: str, positions: dict[str, int]) -> str:
    """Replace each link destination that is one of the paths by `attachment:N`, where N is its position."""

    def attachment(destination: str) -> str | None:
        for path in (destination, unquote(destination).removeprefix("./")):
            if path in positions:
                return f"attachment:{positions[path]}"
        return None

    return replace_destinations(text, attachment)


def replace_destinations(markdown: str, replace: Callable[[str], str | None]) -> str:
    """Give each link and picture the destination that `replace` returns for its present one. None leaves it as it is."""

    def replacement(link: re.Match[str]) -> str:
        destination = replace(link["bracketed"] or link["bare"])
        return link[0] if destination is None else link["before"] + destination

    return _LINK_DESTINATION.sub(replacement, markdown)
