"""The address of a picture: `/pictures/ID-WIDTHxHEIGHT.jpg`, and `….page.jpg` for its smaller version.

It has the size, so rendering a text asks no database, and its result can be cached for ever.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from board_web import picture_sizes

PREFIX = "/pictures/"
ID_LENGTH = 24
ID = f"[0-9a-f]{{{ID_LENGTH}}}"
MEDIA_TYPES = {"jpg": "image/jpeg", "png": "image/png", "webp": "image/webp"}
_SIDE = "[1-9][0-9]{0,4}"
_ADDRESS = re.compile(rf"{PREFIX}({ID})-({_SIDE})x({_SIDE})(?:\.page)?\.({'|'.join(MEDIA_TYPES)})")
# These would end the alternative text, or join it with what follows.
_NO_MARKS = str.maketrans("[]`\\<>|", "()'/‹›/")


@dataclass(frozen=True)
class Address:
    """What an address says. Whether there is such a picture is known when a browser asks for it."""

    id: str
    size: picture_sizes.Size
    ending: str

    @property
    def path(self) -> str:
        return f"{PREFIX}{self.id}-{self.size[0]}x{self.size[1]}.{self.ending}"

    @property
    def page_size(self) -> picture_sizes.Size:
        return picture_sizes.for_page(self.size)

    @property
    def page_path(self) -> str:
        """`path` itself, for a picture that is small enough."""
        return self.path if self.page_size == self.size else self.path.replace(".", ".page.")

    def markdown(self, alt: str) -> str:
        """What shows the picture in a text."""
        return f"![{' '.join(alt.translate(_NO_MARKS).split())}]({self.path})"


def parse(path: str) -> Address | None:
    """None when this is not the path of either version of a picture."""
    found = _ADDRESS.fullmatch(path)
    return _address(found) if found else None


def find(text: str) -> Iterator[Address]:
    """All that a text has, in their order; also those in links and in code."""
    return map(_address, _ADDRESS.finditer(text))


def _address(found: re.Match[str]) -> Address:
    return Address(found[1], (int(found[2]), int(found[3])), found[4])
