"""Converts the HTML of `markdown.render` into lines of plain text with the same meaning, for mail and excerpts.

Emphasis and heading sizes are dropped. Everything else gets its usual plain-text marker, because struck, quoted or linked words
would change their meaning without it.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from html.parser import HTMLParser
from urllib.parse import unquote

from board_rules.excerpts import Line
from django.conf import settings
from django.utils import translation

from board_web.shared.markup import direction

_BLOCKS = {"p", "pre", "blockquote", "ul", "ol", "table", "hr", "h2", "h3", "h4", "h5", "h6"}
_MARKS = {"s": "~~", "code": "`"}  # The plain-text markers around these inline tags.
_QUOTED, _FENCE = "> ", "```"


@dataclass
class _List:
    """An open list. `number` is that of its next item, or None if it has bullets."""

    number: int | None
    delimiter: str


def lines_of(html: str, address_of: Callable[[str], str]) -> list[Line]:
    """Convert HTML to lines. `address_of` returns the URL to show for a link's target, or an empty string to omit it."""
    writer = _Writer(address_of)
    writer.feed(html)
    writer.close()
    return writer.lines


class _Writer(HTMLParser):
    def __init__(self, address_of: Callable[[str], str]) -> None:
        super().__init__()
        self.lines: list[Line] = []
        self._address_of = address_of
        self._text = ""
        # What each open quotation and list item puts before the next line.
        self._prefixes: list[str] = []
        self._lists: list[_List] = []
        self._cells: list[str] | None = None  # Of the open table row.
        self._target, self._link_start = "", 0  # The open link's URL, and where its label begins in `_text`.
        self._is_code = False

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        attributes = {name: value or "" for name, value in attrs}
        if tag in _BLOCKS or tag == "li":
            self._begin_block(tag, attributes)
        elif tag == "tr":
            self._cells = []
        elif tag == "a":
            self._target, self._link_start = attributes.get("href", ""), len(self._text)
        elif tag == "img":
            self._text += picture_text(attributes.get("alt", ""))
        elif not self._is_code:
            self._text += _MARKS.get(tag, "")

    def _begin_block(self, tag: str, attributes: dict[str, str]) -> None:
        self._flush()
        if not self._lists and self.lines and self.lines[-1].text.strip("> "):  # An empty line separates blocks.
            self._write("")
        if tag == "blockquote":
            self._prefixes.append(_QUOTED)
        elif tag in ("ul", "ol"):
            number = int(attributes.get("start", 1)) if tag == "ol" else None
            self._lists.append(_List(number, ")" if attributes.get("class") == "parenthesis" else "."))
        elif tag == "li" and (current := self._lists[-1]).number is not None:
            number = int(attributes.get("value", current.number))
            current.number = number + 1
            self._prefixes.append(f"{number}{current.delimiter} ")
        elif tag == "li":
            self._prefixes.append("- ")
        elif tag == "hr":
            self._write("---")
        elif tag == "pre":
            self._is_code = True

    def handle_endtag(self, tag: str) -> None:
        if tag == "pre":
            for line in (_FENCE, *self._text.removesuffix("\n").split("\n"), _FENCE):
                self._write(line.expandtabs(4))
            self._text, self._is_code = "", False
        elif tag in _BLOCKS or tag == "li":
            self._flush()
            if tag in ("blockquote", "li"):
                self._prefixes.pop()
            elif tag in ("ul", "ol"):
                self._lists.pop()
        elif tag in ("th", "td") and self._cells is not None:
            self._cells.append(" ".join(self._text.split()).replace("|", "\\|"))
            self._text = ""
        elif tag == "tr":
            self._write(f"| {' | '.join(self._cells or [])} |")
            self._cells = None
        elif tag == "a":
            address = self._address_of(self._target)
            if address and _bare(self._text[self._link_start :]) != _bare(address):  # Unless the label is the URL.
                self._text += f" ({address})"
        elif not self._is_code:
            self._text += _MARKS.get(tag, "")

    def handle_data(self, data: str) -> None:
        self._text += data

    def close(self) -> None:
        super().close()
        self._flush()  # No end tag writes the text after the last block.

    def _flush(self) -> None:
        """Write the pending text. Its newlines are real line breaks, because the parser writes one after each `<br>`."""
        for line in filter(str.strip, self._text.split("\n")):
            self._write(line.strip())
        self._text = ""

    def _write(self, text: str) -> None:
        line = ("".join(self._prefixes) + direction.one_line(text)).rstrip()
        self.lines.append(Line(line, is_quoted=_QUOTED in self._prefixes, is_code=self._is_code))
        # An item has its number or bullet on its first line only.
        self._prefixes = [prefix if prefix == _QUOTED else " " * len(prefix) for prefix in self._prefixes]


def _bare(address: str) -> str:
    """Return an address without what the parser adds to a typed one."""
    return unquote(address).removeprefix("mailto:").removeprefix("https://").removeprefix("http://")


def picture_text(description: str) -> str:
    """Put a picture's description in brackets, so that it is not read as part of a sentence."""
    if description in _default_descriptions():
        return f"[{description}]"
    return f"[{': '.join(filter(None, (translation.gettext('Picture'), description)))}]"


@cache
def _default_descriptions() -> frozenset[str]:
    """Return the default alt text in every language, because the author's language may differ from the reader's."""
    found = set()
    for language, _name in settings.LANGUAGES:
        with translation.override(language):
            found.add(translation.gettext("Picture"))
    return frozenset(found)
