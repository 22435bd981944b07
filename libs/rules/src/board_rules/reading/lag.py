"""Decides when a read model must confirm its results, and fetches the current texts from their owners for that (ADR 0188).

A deletion reaches a read model in two steps: the owner's relay sends it to Kafka, and the consumer applies it. The read model is
trusted only while both are known to be at most BEHIND_MS behind. Even then it confirms a copy that `is_outdated`: the owner notes
each edit and removal in Valkey (`servicekit.outbox.version_notes`). The notes also say what to leave out while the owner is down.
"""

import logging
import time
from collections.abc import Iterable
from typing import Any

from django.conf import settings
from rest_framework import serializers
from servicekit.outbox.version_notes import VersionNotes
from servicekit.outbox.watermarks import Watermarks
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.problems import Unavailable
from servicekit.runtime.circuit_breaker import CircuitBreaker
from servicekit.serving.server import WEB_THREADS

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
_notes = VersionNotes()
_REMOVALS = ("article.deleted", "article.hidden", "comment.deleted")  # A hidden comment counts as deleted.


def is_behind(lag_ms: int | None, *owners: str, notes_head: str | None = None) -> bool:
    """Whether a read model must confirm all its copies of these services' texts. If not, ask `is_outdated` about each.

    `lag_ms` is the time since its consumer was last at the end of the log, or None if that is not known. A projection
    passes the `notes_head` of its read, which saves a round trip to Valkey.
    """
    if lag_ms is None or lag_ms > BEHIND_MS:
        return True
    if not mode.is_checking():  # The service runs alone, so there are no relays.
        return False
    _notes.follow(notes_head)
    return any(is_relay_behind(owner) or not _notes.is_complete(owner, lag_ms / 1000) for owner in owners)


def is_relay_behind(owner: str) -> bool:
    """Whether this service may have events that have waited for its relay for more than BEHIND_MS."""
    return mode.is_checking() and not _watermarks.is_recent(owner, BEHIND_MS / 1000)


def is_outdated(owner: str, text_id: int | str, version: int) -> bool:
    """Whether a text was edited, moved, hidden or deleted after this version. Call `is_behind` or `require_notes` first."""
    return _notes.newer_than(owner, text_id, version) is not None


def is_removed(owner: str, text_id: int | str, version: int) -> bool:
    """Whether a text `is_outdated`, and is hidden or deleted now."""
    note = _notes.newer_than(owner, text_id, version)
    return note is not None and note.event_type in _REMOVALS


def require_notes(lag_ms: int | None, owner: str) -> None:
    """Prepare to serve copies that their owner cannot confirm. Raises Unavailable if `is_outdated` may miss some."""
    if not mode.is_checking():
        return
    _notes.refresh()
    is_complete = lag_ms is not None and _notes.is_complete(owner, lag_ms / 1000)
    if not is_complete:
        raise Unavailable(f"the {owner} service does not respond, and it is not known which of its texts were removed")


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
        help_text="Whether this is from a lagging copy that could not be confirmed. It lacks the texts that have changed since."
    )
