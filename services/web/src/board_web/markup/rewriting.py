"""Renders a user's text, and writes a part of the resulting HTML as Markdown again.

A position in a text counts the characters above U+0020, and one for each picture or rule. forms.js counts in the same way, so
a selection in the browser means the same part here.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from html.parser import HTMLParser
from textwrap import indent

from board_rules.excerpts import ELLIPSIS, cut

from board_web.markup import links, picture_addresses
from board_web.markup.markdown import render

Escape = Callable[[str], str]  # Protects literal text from being read as markup.
UNLIMITED = 2**31
EVERYTHING = range(UNLIMITED)
# The elements without an end tag, and a text that takes as many positions as they do.
_VOID_ELEMENTS = {"img": "x", "hr": "x", "br": ""}
# In the HTML a line break follows each block, so one more makes an empty line.
_BLOCK_FORMAT = "{}\n"
_FORMATS = {
    "strong": "**{}**",
    "em": "*{}*",
    "s": "~~{}~~",
    "span": "{}",
    "hr": "***\n",
    "th": " {} |",
    "td": " {} |",
    **dict.fromkeys(("h2", "h3", "h4", "h5", "h6"), "# {}\n"),
}


@dataclass(frozen=True)
class Rewritten:
    markdown: str
    has_own_words: bool  # Some of its words are outside of quotations.


@dataclass
class _Element:
    tag: str
    attributes: dict[str, str]
    start: int  # The position at which it begins.
    content: list[str] = field(default_factory=list)  # Its Markdown so far.
    marker: str = "- "  # Of a list item.
    next_number: int = 1  # Of a numbered list.


def rewrite(
    text: str, escape: Escape, *, selection: range = EVERYTHING, limit: int = UNLIMITED, skips_quotations: bool = False
) -> Rewritten:
    """Return about `limit` characters from the positions in `selection`, with their formatting."""
    writer = _Writer(escape, selection, limit, skips_quotations=skips_quotations)
    writer.feed(render(text, top_heading=2))
    return Rewritten("".join(writer.root.content).strip(), writer.has_own_words)


def as_quotation(markdown: str) -> str:
    return indent(markdown, "> ", lambda line: True)  # By default, `indent` skips empty lines.


class _Writer(HTMLParser):
    def __init__(self, escape: Escape, selection: range, limit: int, *, skips_quotations: bool) -> None:
        super().__init__()
        self.root = _Element("", {}, start=0)
        self.has_own_words = False
        self._escape = escape
        self._selection = selection
        self._room = limit
        self._skips_quotations = skips_quotations
        self._position = 0
        self._open = [self.root]

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        element = _Element(tag, {name: value or "" for name, value in attrs}, self._position)
        parent = self._open[-1]
        if tag == "ol":
            element.next_number = int(element.attributes.get("start", 1))
        elif tag == "li" and parent.tag == "ol":
            _number_item(element, parent)
        self._open.append(element)
        if tag in _VOID_ELEMENTS:
            self.handle_data(_VOID_ELEMENTS[tag])
            self.handle_endtag(tag)

    def handle_data(self, data: str) -> None:
        text = self._advance(data)
        is_quoted = self._is_in("blockquote")
        if is_quoted and self._skips_quotations:
            return
        if self._is_in("thead"):
            text = data  # A table's row means little without the whole header.
        elif text.strip():
            text = self._within_limit(text)
        if text.strip() and not is_quoted:
            self.has_own_words = True
        self._open[-1].content.append(text if self._is_in("code") else self._escape(text))

    def handle_endtag(self, tag: str) -> None:
        element = self._open.pop()
        parent = self._open[-1]
        text = "".join(element.content)
        is_code_block = parent.tag == "pre"
        if tag == "blockquote" and self._skips_quotations and self.has_own_words:
            text = ELLIPSIS  # Otherwise the answers to two quotations would read as one.
        if tag == "code" and not is_code_block and self._is_in("table"):
            text = text.replace("|", "\\|")
        has_selected_text = self._is_selected_since(element.start) and bool(text.strip())
        shapes_a_table = tag in ("th", "td", "thead") or parent.tag == "thead"
        if has_selected_text or shapes_a_table:
            parent.content.append(text if is_code_block else _markdown(element, text))

    def _is_in(self, tag: str) -> bool:
        return any(element.tag == tag for element in self._open)

    def _is_selected_since(self, start: int) -> bool:
        """Whether the selection overlaps the text between `start` and the current position."""
        return self._selection.start < self._position and start < self._selection.stop

    def _advance(self, data: str) -> str:
        """Move the position past `data`, and return its selected characters."""
        selected = []
        for character in data:
            start = self._position
            if character > " ":
                self._position += 1
            if self._is_selected_since(start):
                selected.append(character)
        return "".join(selected)

    def _within_limit(self, text: str) -> str:
        """Charge the text to the limit. If it exceeds that, cut it and end the selection here."""
        if len(text) > self._room:
            text = cut(text, self._room)
            self._selection = range(self._selection.start, self._position)
        self._room = max(0, self._room - len(text))
        return text


def _number_item(item: _Element, numbered_list: _Element) -> None:
    """Give an item its own number, which it keeps when earlier items are left out."""
    number = int(item.attributes.get("value", numbered_list.next_number))
    delimiter = ")" if numbered_list.attributes.get("class") == "parenthesis" else "."
    item.marker = f"{number}{delimiter} "
    numbered_list.next_number = number + 1


def _markdown(element: _Element, text: str) -> str:
    """Put an element's marks around its content."""
    picture = picture_addresses.parse(element.attributes.get("src", ""))
    if picture:
        return picture.markdown(element.attributes["alt"])
    if "href" in element.attributes:
        return _link(text, element.attributes["href"])
    if element.tag == "code":
        ticks = _more_backticks_than(text)
        return f"{ticks} {text} {ticks}" if "`" in text else f"`{text}`"
    if element.tag in ("table", "thead", "tr"):
        return _table_part(element.tag, text)
    return _enclosed(element, text.strip("\n"))


def _enclosed(element: _Element, block: str) -> str:
    match element.tag:
        case "pre":
            fence = f"``{_more_backticks_than(block)}"
            return f"\n{fence}\n{block}\n{fence}\n"
        case "li":
            return element.marker + indent(block, " " * len(element.marker)).lstrip()
        case "blockquote":
            return f"{as_quotation(block)}\n"
        case _:
            return _FORMATS.get(element.tag, _BLOCK_FORMAT).format(block)


def _table_part(tag: str, text: str) -> str:
    match tag:
        case "tr":
            return "\n|" + text.replace("\n", "")
        case "thead":
            rule = " --- |" * text.count(" |")
            return f"{text}\n|{rule}\n"
        case _:
            return "".join(f"{row}\n" for row in text.split("\n") if row)  # An empty line would end the table.


def _link(label: str, target: str) -> str:
    is_bare_url = links.target(label) == target
    is_picture = label.startswith("![") and label.endswith(f"]({target})")
    if is_bare_url or is_picture:  # These become links by themselves.
        return label
    encoded = target.replace("(", "%28").replace(")", "%29")
    return f"[{label}]({encoded})"


def _more_backticks_than(code: str) -> str:
    longest_run: str = max(re.findall("`+", code), key=len, default="")
    return f"{longest_run}`"
