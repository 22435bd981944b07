"""Warns an author about linked files that a text's readers cannot open, and about mentioned members who cannot read it.

The author is one of the readers, so a warning reveals nothing private. A private, deleted or nonexistent file gets the same
warning, under the label that the text gives it. Warnings are only advice, so there are none while a service is down. An audience
is who may read something: everybody, members or staff. `reader.scope()` is what the current visitor may read.
"""

import hashlib
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from html import unescape
from typing import NamedTuple
from urllib.parse import urlsplit

from board_rules import mentions
from board_rules.reading.policy import EVERYBODY, STAFF, admits, audience_of
from django.http import HttpRequest
from django.utils.translation import gettext as _
from servicekit.db.ordering import CodePointOrder
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.accounts.selectors import mentioned_by
from board_web.forum.pictures.uses import Visibility
from board_web.shared.clients import reader
from board_web.shared.clients.http import Refused
from board_web.shared.markup import markdown, picture_addresses
from board_web.shared.markup.direction import isolated
from board_web.shared.ui.origin import origin_of

# The most files checked in one text, the most labels in a warning, and the most characters in a label.
FILES_MAX, LISTED_MAX, LABEL_MAX = 200, 10, 60
# Captures the URL, the alt text and the link text of an <a> or <img> in rendered HTML.
_LINK_OR_PICTURE = re.compile(r'<(?:a|img) [^>]*?(?:href|src)="([^"#?]+)(?:[^>]*? alt="([^"]*)")?[^>]*>(?:([^<]*)</a>)?')


def of_board(board_id: int | str) -> str:
    return reader.scope().policy.audience_of_board(int(board_id))


def of_post(article_id: int | str) -> str | None:
    """Return who may read a post, or None if the current reader may not or that cannot be determined."""
    scope = reader.scope()
    if scope.policy.is_public:
        return EVERYBODY
    with suppress(Unavailable):
        audience = scope.look_up({int(article_id)}).get(int(article_id))
        if audience is not None and admits(audience, scope.audience):  # The visitor is in the post's audience.
            return audience
    return None


class Warnings(NamedTuple):
    sentences: list[str]

    @property
    def digest(self) -> str:
        """A hash that the form sends back to confirm that the author has seen exactly these warnings."""
        return hashlib.sha256("\n".join(self.sentences).encode()).hexdigest()[:16]


class Readers:
    """Checks one author's texts for one audience. All texts of a page share one limit on requests to the services."""

    def __init__(self, request: HttpRequest, writer: User, audience: str, author_id: int | None = None) -> None:
        self._request, self._writer, self._audience = request, writer, audience
        self._visibility = Visibility(writer, replace(reader.scope(), audience=audience), author_id)  # Which files they may open.

    def warnings(self, content: str, title: str = "") -> Warnings:
        sentences = []
        if labels := self._unreadable_file_labels(content):
            text = _("Readers cannot open: %(files)s. Upload each file again yourself, and remove the old link.")
            sentences.append(text % {"files": _listed(labels)})
        if names := self._excluded_members(f"{title}\n\n{content}"):
            text = _("These members cannot read this post, and are not notified: %(names)s.")
            sentences.append(text % {"names": _listed(names)})
        return Warnings(sentences)

    def _unreadable_file_labels(self, content: str) -> list[str]:
        if not any(picture_addresses.find(content)):
            return []
        labels: dict[picture_addresses.Address, str] = {}
        for address, label in self._linked_files(content):
            if address in labels or len(labels) < FILES_MAX:
                labels[address] = labels.get(address) or label  # A file that is linked twice keeps its first non-empty label.
        try:  # `closed_among` returns the files that the audience cannot open.
            return [labels[address] or address.path for address in self._visibility.closed_among(labels)]
        except (Refused, Unavailable):
            return []

    def _linked_files(self, content: str) -> Iterator[tuple[picture_addresses.Address, str]]:
        """Yield this site's files that the rendered text links, with their labels. A URL inside code does not count."""
        own_hosts = "", self._request.get_host(), urlsplit(origin_of(self._request)).netloc  # "" is for relative URLs.
        for url, description, text in _LINK_OR_PICTURE.findall(markdown.render(content, top_heading=2)):
            without_scheme = re.sub("^[A-Za-z]+://", "", url)
            # Split before a final /pictures/NAME or /files/NAME. Any other URL is split at its end, and gets an empty path.
            host, path = re.split("(?=/(?:pictures|files)/[^/]*$)|$", without_scheme, maxsplit=1)
            if host.lower() in own_hosts and (address := picture_addresses.parse(path) or picture_addresses.parse_file(path)):
                yield address, unescape(description or text).strip()

    def _excluded_members(self, text: str) -> list[str]:
        """Return the mentioned members who cannot read the text."""
        # If the text is for members, only inactive accounts (such as suspended ones) are excluded. Only staff may learn of those.
        if self._audience == EVERYBODY or (self._audience != STAFF and not self._writer.is_staff):
            return []
        names = set(mentioned_by(mentions.words_in(text)).values()) - {None}
        folded_names = [mentions.fold(name) for name in names if name]
        members = User.objects.filter(folded_name__in=folded_names).order_by(CodePointOrder("folded_name"))
        return [member.name for member in members if not (member.is_active and admits(self._audience, audience_of(member)))]


def _listed(labels: list[str]) -> str:
    """Join the first labels, and count the rest. `isolated` keeps right-to-left labels from reordering the sentence."""
    short_labels = [isolated(label if len(label) <= LABEL_MAX else f"{label[:LABEL_MAX]}…") for label in labels[:LISTED_MAX]]
    return ", ".join(short_labels) + (f" (+{len(labels) - LISTED_MAX})" if len(labels) > LISTED_MAX else "")
