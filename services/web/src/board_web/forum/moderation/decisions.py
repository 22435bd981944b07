"""Reads the moderation logs of the article and comment services, to which programs send their decisions without web."""

from collections.abc import Iterator
from datetime import datetime
from itertools import chain

from django.conf import settings
from servicekit.rest import service_key

from board_web.shared.clients.http import pages_of
from board_web.shared.clients.schemas import Decision


def service_urls() -> tuple[str, str]:
    return settings.ARTICLE_URL, settings.COMMENT_URL


def since(service_url: str, time: datetime) -> Iterator[Decision]:
    """Yield a service's decisions from `time` on, the newest first. Raises Refused or Unavailable."""
    # With the service key, the log includes the decisions on private boards.
    pages = pages_of(None, f"{service_url}/v1/decisions", {}, service_key.headers())
    for decision in chain.from_iterable(pages):
        if datetime.fromisoformat(decision["created_at"]) < time:
            return
        yield decision
