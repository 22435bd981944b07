"""Decides when a read model must confirm its results, and fetches the current texts from their owners for that (ADR 0188).

A deletion reaches a read model in two steps: the owner's relay sends it to Kafka, and the consumer applies it. The read model is
trusted only while both are known to be at most BEHIND_MS behind.
"""

import logging
import time
from collections.abc import Iterable
from typing import Any

from django.conf import settings
from rest_framework import serializers
from servicekit.outbox.watermarks import Watermarks
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.problems import Unavailable
from servicekit.rest.server import WEB_THREADS
from servicekit.runtime.circuit_breaker import CircuitBreaker

from board_rules.reading import mode

log = logging.getLogger(__name__)
BEHIND_MS = 5000
ARTICLE_SERVICE, COMMENT_SERVICE = "article", "comment"
# Two requests with this timeout still end before the web service's request to the read model times out.
TIMEOUT_SECONDS = 1.2
States = dict[int, dict[str, Any]]  # Articles or comments by id, as their owner serves them.
_neighbours = Neighbours(WEB_THREADS, TIMEOUT_SECONDS, as_service=True)
_breaker = CircuitBreaker(failures_max=2)
_watermarks = Watermarks()


def is_behind(lag_ms: int | None, *owners: str) -> bool:
    """Whether a read model must confirm its copies of these services' texts.

    `lag_ms` is the time since its consumer was last at the end of the log, or None if that is not known.
    """
    if lag_ms is None or lag_ms > BEHIND_MS:
        return True
    if not mode.is_checking():  # The service runs alone, so there are no relays.
        return False
    return not all(_watermarks.is_recent(owner, BEHIND_MS / 1000) for owner in owners)


def current_articles(ids: Iterable[int | str]) -> States:
    """Fetch those of the articles that are neither deleted nor hidden, also private ones. Raises Unavailable if that fails."""
    return _fetch_unless_hanging(f"{settings.ARTICLE_URL}/v1/articles/states", ids)


def current_comments(ids: Iterable[int | str]) -> States:
    """Fetch those of the comments that are neither deleted nor hidden, also private ones. Raises Unavailable if that fails."""
    return _fetch_unless_hanging(f"{settings.COMMENT_URL}/v1/comments/states", ids)


def _fetch_unless_hanging(url: str, ids: Iterable[int | str]) -> States:
    """Only timeouts open the circuit breaker. A quick failure holds up no thread, so the next reader may try again."""
    wanted_ids = list(ids)
    if not wanted_ids:
        return {}
    if _breaker.is_open(url):
        raise Unavailable(f"{url} did not respond in time; try again soon")
    began = time.monotonic()
    try:
        states = fetch_states(_neighbours, url, wanted_ids)
    except Unavailable as error:
        log.warning("results are not confirmed: %s", error)
        if time.monotonic() - began >= TIMEOUT_SECONDS:
            _breaker.record_failure(url)
        raise
    _breaker.record_success(url)
    return states


def fetch_states(client: Neighbours, url: str, ids: Iterable[int | str], **options: Any) -> States:
    """Fetch any number of ids from a route of states. `options` go to `client.get`. Raises Unavailable if a request fails."""
    unique_ids = sorted(set(map(str, ids)))
    states: States = {}
    for start in range(0, len(unique_ids), PAGE_SIZE_MAX):
        response = client.get(url, ids=",".join(unique_ids[start : start + PAGE_SIZE_MAX]), **options)
        if response is None:
            raise Unavailable(f"404 at {url}")
        states |= {int(item["id"]): item for item in response["items"]}
    return states


def may_be_stale_field() -> serializers.BooleanField:
    """Return the serializer field `may_be_stale`, which means the same in every service."""
    return serializers.BooleanField(
        help_text="Whether this may show what was deleted or hidden: it is from a lagging copy that could not be confirmed."
    )
