"""Text of people as HTML: the board's Markdown (`markup/`), then cleaned once more by an allow list.

Time and size are linear in the length of the text, whatever is stored: a text that would cost more is shown without formatting.
"""

import re
from functools import cache
from html import escape, unescape

import nh3
from board_rules import excerpts, masks
from django.conf import settings
from django.utils import translation
from django.utils.safestring import SafeString, mark_safe

from board_web.markup import direction, parser
from board_web.markup.budget import Budget, TooExpensive
from board_web.memoize import memoized

CACHE_BYTES = 32 << 20
TAGS = {
    *("p", "br", "hr", "strong", "em", "s", "code", "pre", "blockquote", "ul", "ol", "li", "a", "img", "span"),
    *("h2", "h3", "h4", "h5", "h6", "table", "thead", "tbody", "tr", "th", "td"),
}
ATTRIBUTES = {
    "*": {"dir"},
    "a": {"href", "title"},
    "img": {"src", "alt", "title", "width", "height", "loading"},
    "span": {"class"},
    "ol": {"start", "class"},
    "li": {"value"},
}
SCHEMES = {"http", "https", "mailto"}
# Word processors end a line within a paragraph with a vertical tab.
_LINE_END = re.compile("\r\n?|[\v\f\x85\u2028\u2029]")
_TAG = re.compile(r'<(/?\w+)(?: (?:start|value)="(\d+)"| alt="([^"]*)"| \w+="[^"]*")*>')
# A service has cut the text off within the address of a picture.
_CUT_PICTURE = re.compile(r"!\[([^][]*)\]\(/p[\w/.-]*$")
_parser = parser.make()
_cleaner = nh3.Cleaner(tags=TAGS, attributes=ATTRIBUTES, url_schemes=SCHEMES, link_rel="nofollow noopener ugc")


@memoized(CACHE_BYTES)
def render(text: str, *, top_heading: int = 2) -> SafeString:
    """Safe HTML; `top_heading` is the level of its highest headings."""
    text = direction.CONTROLS.sub("", _LINE_END.sub("\n", text.removeprefix("\N{BYTE ORDER MARK}")))
    try:
        return mark_safe(_formatted(text, top_heading))  # noqa: S308 - cleaned by nh3
    except TooExpensive:
        return mark_safe(f'<p class="plain-text" dir="auto">{escape(text, quote=False)}</p>')  # noqa: S308 - escaped


def _formatted(text: str, top_heading: int) -> str:
    """Raises TooExpensive if the text exceeds its budget."""
    budget = Budget(text)
    html = _parser.render(masks.mask(text), {"budget": budget, "top_heading": top_heading})
    clean = _cleaner.clean(html)
    # Wide code scrolls, also by keys.
    clean = clean.replace("<pre>", '<pre tabindex="0">')
    budget.check_html(len(clean))
    return clean


def excerpt(text: str) -> str:
    """The beginning of what `render` shows, in one line, with the numbers of its lists and the texts of its pictures."""
    # The next number of each open list; None for one with bullets.
    numbers: list[int | None] = []
    delimiters: list[str] = []

    def in_place_of(tag: re.Match[str]) -> str:
        if tag[1] in ("ol", "ul"):
            numbers.append(int(tag[2] or 1) if tag[1] == "ol" else None)
            delimiters.append(")" if "parenthesis" in tag[0] else ".")
        elif tag[1] in ("/ol", "/ul"):
            del numbers[-1], delimiters[-1]
        elif tag[1] == "li" and numbers[-1] is not None:
            number = int(tag[2] or numbers[-1])
            numbers[-1] = number + 1
            return f"{number}{delimiters[-1]} "
        return f"{_picture_text(tag[3] or '…')} " if tag[1] == "img" else ""

    shown = unescape(_TAG.sub(in_place_of, render(_CUT_PICTURE.sub(lambda cut: _picture_text(cut[1]), text), top_heading=2)))
    return excerpts.excerpt(direction.one_line(shown).lstrip()) or excerpts.excerpt(direction.one_line(text))


def _picture_text(alt: str) -> str:
    """A description that nobody typed is in brackets, so that it is not read as the writer's word."""
    return f"[{alt}]" if alt in _default_descriptions() else alt


@cache
def _default_descriptions() -> frozenset[str]:
    """In every language: the writer's need not be the reader's."""
    found = set()
    for language, _name in settings.LANGUAGES:
        with translation.override(language):
            found.add(translation.gettext("Picture"))
    return frozenset(found)
