"""Checks a read model's rows against the article service, so that it shows nothing private, deleted, hidden or edited away.

That costs a request for each page of rows. In return it needs no knowledge of how far the consumer lags.
"""

from collections.abc import Iterable
from typing import Any, Protocol, TypeVar

from django.conf import settings
from django.http import HttpRequest
from rest_framework.request import Request
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.problems import Unavailable
from servicekit.rest.server import WEB_THREADS

from board_rules.reading.routes import credentials_of


class Copy(Protocol):
    """What a read model keeps of an article: at least its id, and the version of the event that it has applied last."""

    id: Any
    version: Any


Row = TypeVar("Row", bound=Copy)
_neighbours = Neighbours(WEB_THREADS)


def confirmed(request: HttpRequest | Request, rows: Iterable[Row]) -> list[Row]:
    """Return the rows whose articles the sender may read now, and which have the article's current version, in their order.

    Raises Unavailable, which becomes a 503, if the article service does not respond.
    """
    candidates, url = list(rows), f"{settings.ARTICLE_URL}/v1/articles/states"
    versions: dict[int, int] = {}
    for start in range(0, len(candidates), PAGE_SIZE_MAX):
        ids = ",".join(str(row.id) for row in candidates[start : start + PAGE_SIZE_MAX])
        # With the sender's credentials, the article service leaves out what they may not read.
        response = _neighbours.get(url, authorization=credentials_of(request), ids=ids)
        if response is None:
            raise Unavailable(f"404 at {url}")
        versions |= {int(item["id"]): item["version"] for item in response["items"]}
    return [row for row in candidates if versions.get(int(row.id)) == row.version]
