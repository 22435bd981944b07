"""Folds the long quotations of a post or comment into `<details>` elements, which need no JavaScript.

Only pages fold. Mails, feeds, excerpts and the Quote button use the HTML of `markdown.render` as it is. In that HTML a user's `<`
and `"` are escaped, so no text can imitate a tag.
"""

import re
from collections.abc import Iterator
from html import unescape

from board_rules import excerpts
from django.utils import translation
from django.utils.html import format_html
from django.utils.safestring import SafeString, mark_safe

from board_web.shared.markup import plain_text

# A quotation that exceeds either limit takes more than half of a phone's screen.
LINES_MAX = 10
CHARACTERS_MAX = 700
PREVIEW_MAX = 120
PREVIEW_HTML_MAX = 1500  # The preview is taken from this much HTML, so that it costs little.
_TAG = re.compile(r'<(?P<closing>/?)(?P<name>[a-z0-9]++)(?: [a-z]++="[^"]*+")*>')


def with_folded_quotations(html: SafeString) -> SafeString:
    """Return one rendered text with its long quotations folded. The result is in the active language."""
    if "<blockquote" not in html:
        return html
    parts = []
    position = 0
    length = len(html.strip())
    for place in _outermost_quotations(html):
        quotation = html[place]
        is_whole_text = len(quotation) == length  # As in a forwarded mail. Folding would leave nothing to read.
        if _is_long(quotation) and not is_whole_text:
            parts += [html[position : place.start], _folded(quotation)]
            position = place.stop
    return mark_safe("".join(parts) + html[position:])  # noqa: S308 - safe HTML and literal tags


def _outermost_quotations(html: str) -> Iterator[slice]:
    starts = []
    for tag in _TAG.finditer(html):
        if tag["name"] != "blockquote":
            continue
        if not tag["closing"]:
            starts.append(tag.start())
            continue
        start = starts.pop()
        if not starts:
            yield slice(start, tag.end())


def _is_long(quotation: str) -> bool:
    text = unescape(_TAG.sub("", quotation))
    lines = [line for line in text.splitlines() if line.strip()]
    return len(lines) > LINES_MAX or len(text) > CHARACTERS_MAX


def _folded(quotation: str) -> str:
    summary = format_html("<b>{}</b> <bdi>{}</bdi>", translation.gettext("Quotation"), _preview(quotation))
    return f'<details class="quotation"><summary>{summary}</summary>{quotation}</details>'


def _preview(quotation: str) -> str:
    """Return the first words as plain text, so that a reader knows what is being answered."""
    beginning = quotation[:PREVIEW_HTML_MAX]
    if beginning.rfind("<") > beginning.rfind(">"):  # The cut is inside a tag.
        beginning = beginning[: beginning.rfind("<")]
    lines = plain_text.lines_of(beginning, address_of=lambda target: "")
    words = " ".join(line.text.lstrip("> ") for line in lines).split()
    return excerpts.cut(" ".join(words), PREVIEW_MAX)
