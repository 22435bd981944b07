"""Parses and builds the URLs of uploaded pictures and attachments.

A picture is at `/pictures/ID-WIDTHxHEIGHT.jpg`, its smaller version at `….page.jpg`, and an attachment at `/files/ID.pdf`. The
URL includes the size, so rendering a text needs no database query, and the result can be cached indefinitely.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from board_web.base import picture_sizes

PREFIX = "/pictures/"
ID_LENGTH = 24
ID = f"[0-9a-f]{{{ID_LENGTH}}}"
MEDIA_TYPES = {"jpg": "image/jpeg", "png": "image/png", "webp": "image/webp"}
_SIDE = "[1-9][0-9]{0,4}"  # A width or a height in pixels.
_ADDRESS = re.compile(rf"{PREFIX}({ID})-({_SIDE})x({_SIDE})(?:\.page)?\.({'|'.join(MEDIA_TYPES)})")
FILE_PREFIX, NO_SIZE = "/files/", (0, 0)  # For attachments, which have no width or height.
FILE_MEDIA_TYPES = {
    "pdf": "application/pdf",
    "hwp": "application/x-hwp",
    "hwpx": "application/hwp+zip",
    "doc": "application/msword",
    "docx": "application/vnd.openxmlformats-officedocument.wordprocessingml.document",
    "xls": "application/vnd.ms-excel",
    "xlsx": "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
    "ppt": "application/vnd.ms-powerpoint",
    "pptx": "application/vnd.openxmlformats-officedocument.presentationml.presentation",
    "odt": "application/vnd.oasis.opendocument.text",
    "ods": "application/vnd.oasis.opendocument.spreadsheet",
    "odp": "application/vnd.oasis.opendocument.presentation",
    "csv": "text/csv",
    "txt": "text/plain",
    "zip": "application/zip",
    "gpx": "application/gpx+xml",
    "ics": "text/calendar",
}
_FILE_ADDRESS = re.compile(rf"{FILE_PREFIX}({ID})\.({'|'.join(FILE_MEDIA_TYPES)})(?![a-z])")
# Characters in a label that Markdown or mentions would interpret, except _ within a word. pictures.js has a copy.
_MARKS = re.compile(r"[][\\`*~<|@]|(?<![^\W_])_|_(?![^\W_])")
_LINE_BREAKS = re.compile(r"\s*[\t-\r\x1c-\x1f\x85\u2028\u2029]\s*")
_ESCAPE = re.compile(r"\\([!-/:-@\[-`{-~])")  # A backslash before ASCII punctuation.


@dataclass(frozen=True)
class Address:
    """A parsed URL. `ending` is the file extension. The picture's existence is checked only when a browser requests it."""

    id: str
    size: picture_sizes.Size
    ending: str

    @property
    def is_attachment(self) -> bool:
        return self.size == NO_SIZE

    @property
    def media_type(self) -> str:
        return (FILE_MEDIA_TYPES if self.is_attachment else MEDIA_TYPES)[self.ending]

    @property
    def path(self) -> str:
        if self.is_attachment:
            return f"{FILE_PREFIX}{self.id}.{self.ending}"
        return f"{PREFIX}{self.id}-{self.size[0]}x{self.size[1]}.{self.ending}"

    @property
    def page_size(self) -> picture_sizes.Size:
        return picture_sizes.for_page(self.size)

    @property
    def page_path(self) -> str:
        """The path of the smaller version, or `path` if the picture is small enough."""
        return self.path if self.page_size == self.size else self.path.replace(".", ".page.")

    def markdown(self, alt: str) -> str:
        """Return the Markdown that embeds the picture or links the attachment, with `alt` escaped."""
        mark = "" if self.is_attachment else "!"
        return f"{mark}[{escaped(alt)}]({self.path})"


def escaped(text: str) -> str:
    """Return the label of a link in Markdown that shows this text unchanged, in one line."""
    return _MARKS.sub(r"\\\g<0>", _LINE_BREAKS.sub(" ", text.strip()))


def unescaped(label: str) -> str:
    """Return the text that a label in Markdown stands for."""
    return _ESCAPE.sub(r"\1", label)


def parse(path: str) -> Address | None:
    """Parse the path of either version of a picture. Return None for any other path."""
    found = _ADDRESS.fullmatch(path)
    return _address(found) if found else None


def parse_file(path: str) -> Address | None:
    found = _FILE_ADDRESS.fullmatch(path)
    return Address(found[1], NO_SIZE, found[2]) if found else None


def find(text: str) -> Iterator[Address]:
    """Yield the pictures of a text in their order, and then its attachments; also those in links and in code."""
    yield from map(_address, _ADDRESS.finditer(text))
    yield from (Address(found[1], NO_SIZE, found[2]) for found in _FILE_ADDRESS.finditer(text))


def _address(found: re.Match[str]) -> Address:
    return Address(found[1], (int(found[2]), int(found[3])), found[4])
