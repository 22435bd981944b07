"""Renders users' Markdown as HTML, sanitized by an allow list, or as plain text for excerpts and mail.

Time and output size are linear in the length of the text. A text that would cost more is shown without formatting.
"""

import re
from collections.abc import Callable
from contextlib import nullcontext
from html import escape

import nh3
from board_rules import excerpts, masks
from board_rules.text_limits import COMMENT_MAX
from django.utils.safestring import SafeString, mark_safe

from board_web.base import deployment
from board_web.base.memoize import memoized
from board_web.base.server_locks import ServerLock
from board_web.shared.markup import direction, parser, plain_text
from board_web.shared.markup.budget import Budget, TooExpensive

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
_LINE_END = re.compile("\r\n?|[\v\f\x85\u2028\u2029]")  # Word processors end a line within a paragraph with a vertical tab.
_OWN_PATH = re.compile("/(?!/)")  # A path on this site.
UNFORMATTED = '<p class="plain-text" dir="auto">'
# Matches a truncated `![alt](/pictures/…` at the end of a text, as in excerpts that release 0.12 or earlier has stored.
_CUT_PICTURE = re.compile(r"!\[((?:[^][\\]|\\.)*+)\]\(/p[\w/.-]*$")
_parser = parser.make()
# The tokens of one long text can take 50 MB.
_long_text_lock = ServerLock("long text")
_cleaner = nh3.Cleaner(tags=TAGS, attributes=ATTRIBUTES, url_schemes=SCHEMES, link_rel="nofollow noopener ugc")


@memoized(CACHE_BYTES)
def render(text: str, *, top_heading: int = 2) -> SafeString:
    """Return safe HTML, in which the highest headings have the level `top_heading`."""
    text = direction.CONTROLS.sub("", _LINE_END.sub("\n", text.removeprefix("\N{BYTE ORDER MARK}")))  # Drops bidi controls.
    try:
        with _long_text_lock if len(text) > COMMENT_MAX else nullcontext():
            return mark_safe(_formatted(text, top_heading))  # noqa: S308 - cleaned by nh3
    except TooExpensive:
        return mark_safe(f"{UNFORMATTED}{escape(text, quote=False)}</p>")  # noqa: S308 - escaped


def _formatted(text: str, top_heading: int) -> str:
    """Render and sanitize the text. Raises TooExpensive if it exceeds its budget."""
    budget = Budget(text)
    # `mask` hides the punctuation of emoticons, paths and identifiers from the parser, whose rules restore it afterwards.
    html = _parser.render(masks.mask(text), {"budget": budget, "top_heading": top_heading})
    clean = _cleaner.clean(html)
    # Makes wide code blocks and tables scrollable by keyboard.
    clean = clean.replace("<pre>", '<pre tabindex="0">').replace("<table>", '<table tabindex="0">')
    budget.check_html(len(clean))
    return clean


def excerpt(text: str) -> str:
    """Return the beginning of what `render` shows, as one line of plain text."""
    # The URLs of pictures and attachments would fill the excerpt without saying anything.
    lines = _plain_lines(text, lambda target: "" if target.startswith(("/pictures/", "/files/")) else target)
    return excerpts.cut(excerpts.one_line(excerpts.shorten_quotations(lines, excerpts.LENGTH_MAX)))


def as_text(text: str, limit: int) -> str:
    """Return what `render` shows as plain text for a mail, with about `limit` characters at most."""
    lines = _plain_lines(text, lambda target: deployment.absolute(None, target) if _OWN_PATH.match(target) else target)
    return excerpts.shorten(lines, limit)


def _plain_lines(text: str, address_of: Callable[[str], str]) -> list[excerpts.Line]:
    """Return the rendered text's lines, or the source's lines if it is too expensive to format or renders as nothing."""
    html = render(_CUT_PICTURE.sub(r"[\1]", text), top_heading=2)
    lines = [] if html.startswith(UNFORMATTED) else plain_text.lines_of(html, address_of)
    return lines or [line._replace(text=direction.one_line(line.text)) for line in excerpts.lines_of(text)]
