"""Renders the HTML alternative of a mail. It loads no external resources, so it tracks nobody and needs no log-in."""

import re
from html import escape, unescape
from typing import Any, NamedTuple

import nh3
from django.template.loader import render_to_string
from django.utils.safestring import mark_safe
from django.utils.text import Truncator
from django.utils.translation import get_language

from board_web.base import deployment
from board_web.base.site.models import Accent, Site
from board_web.shared.markup import direction, markdown, plain_text
from board_web.shared.ui import people

# Mail programs know neither CSS variables nor oklch(). These are the light colours of _tokens.css, as a test checks.
ACCENTS = {
    "pine": "#036f4f",
    "teal": "#086a73",
    "indigo": "#245bab",
    "plum": "#79438f",
    "rose": "#9a3353",
    "clay": "#924413",
    "ink": "#575e69",
}
# The background and text colour of an avatar, by `people.colour_of`.
AVATARS = {
    "c0": ("#ffd9d5", "#883835"),
    "c1": ("#fddec5", "#804300"),
    "c2": ("#ddebc8", "#475f06"),
    "c3": ("#c8efdd", "#006846"),
    "c4": ("#c1edf9", "#00637b"),
    "c5": ("#d2e6ff", "#2f5492"),
    "c6": ("#e9deff", "#5f4589"),
    "c7": ("#fdd8ec", "#7e3963"),
}
# Inline styles for users' texts, because many mail programs drop a stylesheet. They suit a light and a dark ground.
STYLES = {
    **dict.fromkeys(("p", "ul", "ol", "h3", "h4", "h5", "h6"), "margin:10px 0"),
    **dict.fromkeys(("th", "td"), "padding:4px 12px 4px 0;border-bottom:1px solid #a5a8ac;text-align:start"),
    "table": "margin:10px 0;border-collapse:collapse;overflow-wrap:break-word",
    "blockquote": "margin:10px 0;padding:0 14px;border-left:3px solid #a5a8ac",
    "pre": "padding:10px;border:1px solid #a5a8ac;border-radius:10px;white-space:pre-wrap",
}
HTML_MAX = 50_000  # A text with more HTML, such as a huge table, is shown as plain text.
_PICTURE = re.compile(r'<img src="[^"]*" alt="([^"]*)"(?: \w+="[^"]*")*>')


class Link(NamedTuple):
    label: str
    url: str


class PollSummary(NamedTuple):
    """What a mail says about a poll, as plain text. It has no votes, which would be out of date when it is read."""

    question: str
    options: list[str]
    notes: list[str]  # Such as the deadline.


class Entry(NamedTuple):
    """One notification. Any part may be empty, and only `html` is not plain text."""

    writer_id: int
    writer: str
    text: str
    reason: str  # Staff's reason, if it is about a moderation decision.
    url: str
    html: str = ""  # The text, from `formatted`.
    poll: PollSummary | None = None

    @property
    def initial(self) -> str:
        return people.initial(self.writer)

    @property
    def colours(self) -> tuple[str, str]:
        return AVATARS[people.colour_of(self.writer_id)]

    @property
    def lines(self) -> list[str]:
        """The text's lines. Each gets its own element, so that it has its own writing direction."""
        return self.text.splitlines()


class Section(NamedTuple):
    """The notifications of one kind about one post."""

    headline: str
    title: str
    entries: list[Entry]


def formatted(text: str, url: str, limit: int) -> str:
    """Return safe HTML of a text's first `limit` characters, or "" if it is too large or too costly to format."""
    html = markdown.render(text, top_heading=3)
    if html.startswith(markdown.UNFORMATTED):
        return ""
    without_pictures = _PICTURE.sub(_picture_label, html)
    shortened = Truncator(without_pictures).chars(limit, html=True)
    clean = _cleaner(url).clean(shortened)
    if len(clean) > HTML_MAX:
        return ""
    return mark_safe(clean)  # noqa: S308 - by nh3


def _picture_label(tag: re.Match[str]) -> str:
    alternative_text = unescape(tag[1])
    return escape(plain_text.picture_text(alternative_text))


def _cleaner(page_url: str) -> nh3.Cleaner:
    """Return a sanitizer that also adds the inline styles and makes links absolute."""

    def absolute(tag: str, name: str, value: str) -> str:
        if name != "href":
            return value
        if value.startswith(("/pictures/", "#")):  # On the text's page, the board checks who may see a picture.
            return page_url
        if value.startswith("/"):
            return deployment.absolute(None, value)
        return value

    styles = {tag: {"style": style} for tag, style in STYLES.items()}
    return nh3.Cleaner(markdown.TAGS - {"img"}, None, markdown.ATTRIBUTES, absolute, set_tag_attribute_values=styles)


def render(site: Site, reader: str, heading: str, paragraphs: list[str], **parts: Any) -> str:
    """Return the HTML of a mail to the member with the name `reader`, in the active language.

    `parts` may have `button` (a Link), `sections` and `footer` (Links). The button replaces the paragraph that is its address.
    """
    # Isolate the member's name, so that a right-to-left name does not reorder the sentence around it.
    heading, *paragraphs = (text.replace(reader, direction.isolated(reader)) for text in (heading, *paragraphs))
    branding = {
        "name": direction.one_line(site.name),
        "initial": people.initial(direction.one_line(site.name)),
        "accent": ACCENTS.get(site.accent, ACCENTS[Accent.INDIGO]),
        "language": get_language(),
    }
    return render_to_string("mail/mails/layout.html", branding | {"heading": heading, "paragraphs": paragraphs} | parts)
