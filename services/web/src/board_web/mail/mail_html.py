"""Renders the HTML alternative of a mail. It loads no external resources, so it tracks nobody and needs no log-in."""

from typing import Any, NamedTuple

from django.template.loader import render_to_string
from django.utils.translation import get_language

from board_web.markup import direction
from board_web.site.models import Accent, Site
from board_web.ui import people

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


class Link(NamedTuple):
    label: str
    url: str


class Entry(NamedTuple):
    """One notification, as plain text. Any part may be empty."""

    writer_id: int
    writer: str
    text: str
    reason: str  # Staff's reason, if it is about a moderation decision.
    url: str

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
