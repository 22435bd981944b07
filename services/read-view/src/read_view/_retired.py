"""Released functions that the service itself does not use. `_aliases` keeps them at their former paths."""

from typing import Any

from board_events import comment
from servicekit.envelope import Envelope
from servicekit.projections import DocumentProjection, Handler

from read_view import consumers
from read_view.documents import Document
from read_view.projection import take_article

HANDLERS = consumers.group.handlers
NOTHING = {"version": 0}


def _with_envelope(handler: Handler) -> Handler:
    """Return the handler with `envelope` as the name of its second parameter."""
    return lambda document, envelope: handler(document, envelope)  # noqa: PLW0108 - the lambda renames a parameter


written = _with_envelope(consumers.written)
deleted = _with_envelope(consumers.removed)
liked = _with_envelope(consumers.liked)
moderated = _with_envelope(consumers.moderated)
comments_counted = _with_envelope(consumers.comments_counted)
named = _with_envelope(consumers.user_created)
left = _with_envelope(consumers.user_deleted)


def commented(document: Document, envelope: Envelope) -> Document:
    handler = consumers.comment_created if envelope.type == comment.CREATED else consumers.comment_changed
    return handler(document, envelope)


def take_content(document: Document | None, article: Any) -> Document:
    return take_article(document, article.get("article_id") or article["id"], article)


def make_projection() -> DocumentProjection:  # The setting PROJECTION may name this function.
    return consumers.PROJECTION
