"""Checks a read model's rows against the article service, so that it shows nothing private, deleted, hidden or edited away.

That costs a request for each page of rows. In return it needs no knowledge of how far the consumer lags.
"""

from collections.abc import Iterable
from typing import Any, Protocol, TypeVar

from django.conf import settings
from django.http import HttpRequest
from rest_framework.request import Request
from servicekit.rest.neighbours import Neighbours
from servicekit.serving.server import WEB_THREADS

from board_rules.reading.lag import fetch_states
from board_rules.reading.routes import credentials_of


class Copy(Protocol):
    """What a read model keeps of an article: at least its id, and the version of the event that it has applied last."""

    id: Any
    version: Any


Row = TypeVar("Row", bound=Copy)
_neighbours = Neighbours(WEB_THREADS)


def confirmed(request: HttpRequest | Request, rows: Iterable[Row]) -> list[Row]:
    """Return the rows whose articles the sender may read now, and which have the article's current version, in their order.

    A row is any object with an article's `id`, and the `version` of the last event that was applied to it.
    Raises Unavailable, which becomes a 503, if the article service does not respond.
    """
    candidates, url = list(rows), f"{settings.ARTICLE_URL}/v1/articles/states"
    # With the sender's credentials, the article service leaves out what they may not read.
    articles = fetch_states(_neighbours, url, (row.id for row in candidates), authorization=credentials_of(request))
    versions = {article_id: article["version"] for article_id, article in articles.items()}
    return [row for row in candidates if versions.get(int(row.id)) == row.version]
