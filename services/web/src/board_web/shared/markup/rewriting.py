"""Renders a user's text, and writes a part of the resulting HTML as Markdown again.

This module walks the HTML and decides what is kept. `selection` tracks the chosen part, and `elements` knows Markdown's syntax.
"""

from collections.abc import Callable
from dataclasses import dataclass
from html.parser import HTMLParser

from board_rules.excerpts import ELLIPSIS

from board_web.shared.markup.elements import Element, number_item, to_markdown
from board_web.shared.markup.markdown import render
from board_web.shared.markup.selection import Selection

Escape = Callable[[str], str]  # Protects literal text from being read as markup.
UNLIMITED = 2**31
EVERYTHING = range(UNLIMITED)
# The elements without an end tag, and a text that takes as many positions as they do.
_VOID_ELEMENTS = {"img": "x", "hr": "x", "br": ""}


@dataclass(frozen=True)
class Rewritten:
    markdown: str
    has_own_words: bool  # Some of its words are outside of quotations.


def rewrite(
    text: str, escape: Escape, *, selection: range = EVERYTHING, limit: int = UNLIMITED, skips_quotations: bool = False
) -> Rewritten:
    """Return about `limit` characters from the positions in `selection`, with their formatting."""
    writer = _Writer(escape, Selection(selection, limit), skips_quotations=skips_quotations)
    writer.feed(render(text, top_heading=2))
    return Rewritten("".join(writer.root.content).strip(), writer.has_own_words)


class _Writer(HTMLParser):
    """Collects the Markdown of each open element. At an element's end tag, its Markdown is added to its parent's."""

    def __init__(self, escape: Escape, selection: Selection, *, skips_quotations: bool) -> None:
        super().__init__()
        self.root = Element("", {}, start=0)
        self.has_own_words = False
        self._escape = escape
        self._selection = selection
        self._skips_quotations = skips_quotations
        self._open = [self.root]

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        element = Element(tag, {name: value or "" for name, value in attrs}, self._selection.position)
        parent = self._open[-1]
        if tag == "ol":
            element.next_number = int(element.attributes.get("start", 1))
        elif tag == "li" and parent.tag == "ol":
            number_item(element, parent)
        self._open.append(element)
        if tag in _VOID_ELEMENTS:
            self.handle_data(_VOID_ELEMENTS[tag])
            self.handle_endtag(tag)

    def handle_data(self, data: str) -> None:
        selected = self._selection.advance(data)
        is_quoted = self._is_in("blockquote")
        if is_quoted and self._skips_quotations:
            return
        text = self._kept_text(data, selected)
        if text.strip() and not is_quoted:
            self.has_own_words = True
        self._open[-1].content.append(text if self._is_in("code") else self._escape(text))

    def handle_endtag(self, tag: str) -> None:
        element = self._open.pop()
        parent = self._open[-1]
        content = self._content_of(element, parent)
        has_selected_text = self._selection.overlaps_since(element.start) and bool(content.strip())
        if has_selected_text or _shapes_a_table(element, parent):
            is_code_block = parent.tag == "pre"  # The `pre` around a `code` writes the fence.
            parent.content.append(content if is_code_block else to_markdown(element, content))

    def _kept_text(self, whole: str, selected: str) -> str:
        """Return what is kept of a text between two tags. White space and table headers do not count towards the limit."""
        if self._is_in("thead"):
            return whole  # A table's row means little without the whole header.
        return self._selection.within_limit(selected) if selected.strip() else selected

    def _content_of(self, element: Element, parent: Element) -> str:
        """Return the Markdown inside an element that has just ended."""
        if element.tag == "blockquote" and self._skips_quotations and self.has_own_words:
            return ELLIPSIS  # Otherwise the answers to two quotations would read as one.
        content = "".join(element.content)
        is_inline_code = element.tag == "code" and parent.tag != "pre"
        if is_inline_code and self._is_in("table"):
            return content.replace("|", "\\|")  # A bar would end the cell, even in code.
        return content

    def _is_in(self, tag: str) -> bool:
        return any(element.tag == tag for element in self._open)


def _shapes_a_table(element: Element, parent: Element) -> bool:
    """Whether this is a cell or a part of the header. Those are kept even without selected text, so that the columns stay."""
    return element.tag in ("th", "td", "thead") or parent.tag == "thead"
