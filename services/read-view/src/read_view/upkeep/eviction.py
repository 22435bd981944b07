"""Chooses the articles that leave Valkey when it is nearly full, and brings back those that become active again (ADR 0098).

An article's activity (its `score`) is the time of its last comment, or else of its creation, and the least recent leave first.
The cutoff says how far that has gone: the projection (this service's copy of the articles in Valkey) has every article whose
id is at least `cutoff.id`, every article whose last activity is after `cutoff.score`, and every pinned one. Others are there only
if somebody has read them lately.
"""

from functools import partial
from typing import Any

from django.conf import settings
from servicekit.projections import Change, Cutoff, replace_document
from servicekit.projections.eviction import EvictingStore, Evictor
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.problems import Unavailable

from read_view import projection
from read_view.documents import Document
from read_view.projection import ACTIVE, ALL_BOARDS, ARTICLE

BY_ACTIVITY = projection.index(ALL_BOARDS, ACTIVE)
BATCH = 100
KEPT_MIN = 100  # The most recently active articles always stay. They take little room, and serve most requests.


class LeastRecentlyActive:
    """The eviction policy (see `servicekit.projections.eviction.Policy`). A generation is one complete copy of the projection."""

    def __init__(self) -> None:
        self._neighbours = Neighbours(1, as_service=True)  # An HTTP client with one connection, which may read every board.

    def evict(self, store: EvictingStore) -> bool:
        # Evict one batch from the generation with the oldest articles, so that a rebuild and the live one keep the same articles.
        return any(map(_evict_batch, sorted(store.generations(), key=_oldest_activity)))

    def refresh(self, store: EvictingStore) -> bool:
        return max(map(self._refresh_batch, store.generations()), default=0) == PAGE_SIZE_MAX  # A full batch: more may be left.

    def _refresh_batch(self, store: EvictingStore) -> int:
        """Reload evicted articles that have had an event since, from the article and comment services. Return their number."""
        stale = store.stale(ARTICLE, PAGE_SIZE_MAX)  # The ids whose events were skipped because they were evicted.
        if not stale or (cutoff := store.cutoff(ARTICLE)) is None:
            return 0
        ids = list(stale)
        documents = store.documents(ARTICLE, ids)
        articles = self._by_id(f"{settings.ARTICLE_URL}/v1/articles/states", "id", ids)
        threads = self._by_id(f"{settings.COMMENT_URL}/v1/comment-counts", "article_id", ids)
        for article_id, old_document in zip(ids, documents, strict=True):
            if article_id in articles:
                store.merge(ARTICLE, article_id, partial(_refreshed, articles[article_id], threads.get(article_id), cutoff))
            elif old_document is not None:
                store.merge(ARTICLE, article_id, partial(_removed, old_document))
        store.mark_fresh(ARTICLE, stale)
        return len(ids)

    def _by_id(self, url: str, key: str, ids: list[str]) -> dict[str, dict[str, Any]]:
        response = self._neighbours.get(url, ids=",".join(ids))
        if response is None:
            raise Unavailable(f"nothing found at {url}; check the address")
        return {item[key]: item for item in response["items"]}


def _oldest_activity(store: EvictingStore) -> int:
    """Return the highest activity in the next batch to evict. The lowest may be that of a pinned article, which never leaves."""
    return max((score for _, score in store.lowest(BY_ACTIVITY, 0, BATCH, KEPT_MIN)), default=0)


def _evict_batch(store: EvictingStore) -> bool:
    """Evict the least recently active articles, and return whether there were any."""
    skip = highest_id = 0
    while batch := store.lowest(BY_ACTIVITY, skip, BATCH, keep=KEPT_MIN):  # (id, score) pairs, by ascending score.
        ids = [article_id for article_id, _ in batch]
        _, score = batch[-1]
        # Lists fetch the ids below `cutoff.id` from the article service. So put it above every article with at most this score.
        highest_id = max(highest_id, store.highest_id(BY_ACTIVITY, score), *map(int, ids))
        cutoff = Cutoff(highest_id + 1, score)
        if store.evict(ARTICLE, ids, partial(_is_evictable, cutoff), projection.change, cutoff):
            return True
        skip += BATCH  # None of this batch could be evicted, so try the next.
    return False


def _is_evictable(cutoff: Cutoff, document: Document) -> bool:
    if not projection.is_known(document) or projection.is_deleted(document):
        return False
    return projection.score(document, ACTIVE) <= cutoff.score and not projection.moderation(document)["pinned"]


def _refreshed(article: dict[str, Any], thread: dict[str, Any] | None, cutoff: Cutoff, stored: Document | None) -> Change | None:
    """Merge the services' responses. Returns None, for no write, if nothing changes or the article would be evicted again."""
    document = projection.take_responses(stored, article, thread)
    if document == stored or (stored is None and _is_evictable(cutoff, document)):
        return None
    return replace_document(projection.change, stored, document)


def _removed(old_document: Document, stored: Document | None) -> Change | None:
    """Remove an article that the article service no longer shows, unless an event has changed it since the request."""
    if stored is None or stored.get("content") != old_document.get("content"):
        return None
    return replace_document(projection.change, stored, {})


def make_evictor() -> Evictor:
    return Evictor(LeastRecentlyActive())
