"""Loads an article's likers from the article service in the background, and drops those that are wrong (see `likers`).

The events do not tell who likes an article after a purge and a rebuild, an eviction, or a gap in their versions. Each page is
stored with the cursor of the next, so any process continues a load that has stopped, at the article's next read by a member.
"""

import logging
import threading
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from typing import cast

from django.conf import settings
from servicekit.consuming import DependencyDown
from servicekit.projections import Change, ProjectionStore
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.problems import Unavailable
from servicekit.runtime.circuit_breaker import CircuitBreaker

from read_view import likers, projection
from read_view.documents import Document
from read_view.likers import STATE, LikerPage
from read_view.projection import ARTICLE

log = logging.getLogger(__name__)
QUEUED_MAX = 100  # How many articles may wait for their load. Further ones are left to their next read.
PAGES_MAX = 20  # One turn loads this many pages, so that an article with very many likes does not hold up the others.
CIRCUIT_OPEN_SECONDS = 5.0  # After a failure, nothing is loaded for this long.


class LikerLoader:
    """Loads one article at a time. All request threads of a process share one instance."""

    def __init__(self, store: ProjectionStore) -> None:
        self._store = store
        self._neighbours = Neighbours(1, as_service=True)
        self._pool = ThreadPoolExecutor(1, thread_name_prefix="likers")
        self._breaker = CircuitBreaker(1, CIRCUIT_OPEN_SECONDS, half_open=False)
        self._lock = threading.Lock()
        self._queued_ids: set[str] = set()

    def request(self, article_id: str) -> None:
        """Queue a load, and return at once."""
        with self._lock:
            if article_id in self._queued_ids or len(self._queued_ids) >= QUEUED_MAX:
                return
            self._queued_ids.add(article_id)
        self._pool.submit(copy_context().run, self._take_turn, article_id)  # The context has the correlation id.

    def _take_turn(self, article_id: str) -> None:
        try:
            if not self._breaker.is_open():
                self.load(article_id)
        except Exception as error:  # Nobody waits for this thread, so its error would be lost.
            self._breaker.record_failure()
            is_outage = isinstance(error, Unavailable | DependencyDown)
            level = logging.WARNING if is_outage else logging.ERROR
            log.log(level, "the likers of article %s were not loaded: %s", article_id, error, exc_info=not is_outage)
        finally:
            with self._lock:
                self._queued_ids.discard(article_id)

    def load(self, article_id: str) -> None:
        """Load up to PAGES_MAX of the missing pages. Raises Unavailable or DependencyDown if a service or Valkey is down."""
        drop_wrong(self._store, [article_id])
        [found] = self._store.read(ARTICLE, [article_id], entries=[STATE]).found
        cursor = found.entries[STATE]["cursor"] if STATE in found.entries else None
        if STATE in found.entries and cursor is None:  # All pages are there.
            return
        for _ in range(PAGES_MAX):
            page = self._fetch(article_id, cursor)
            is_stored = self._store_page(article_id, cursor, page)
            cursor = page["next_cursor"]
            if not is_stored or cursor is None:
                return

    def _fetch(self, article_id: str, cursor: str | None) -> LikerPage:
        url = f"{settings.ARTICLE_URL}/v1/internal/articles/{article_id}/likers"
        response = self._neighbours.get(url) if cursor is None else self._neighbours.get(url, cursor=cursor)
        if response is None:  # The article has just been deleted.
            raise Unavailable(f"nothing found at {url}")
        return cast("LikerPage", response)

    def _store_page(self, article_id: str, cursor: str | None, page: LikerPage) -> bool:
        """Return False if the page does not fit, because an event or another process came first."""
        change = None

        def decide(document: Document | None) -> Change | None:
            nonlocal change
            with_page = likers.take_page(document, cursor, page) if document is not None else None
            change = projection.change(with_page) if with_page is not None else None
            return change

        self._store.merge(ARTICLE, article_id, decide, needs=lambda _: [STATE])
        return change is not None


def drop_wrong(store: ProjectionStore, article_ids: Sequence[str]) -> None:
    """Drop the likers of those articles whose count they contradict. It reads only their number, and not their ids."""
    for found in store.read(ARTICLE, article_ids, entries=[STATE]).found:
        if likers.are_wrong(found):
            log.info("dropped the likers of article %s, which disagree with its count", found.id)
            store.merge(ARTICLE, found.id, _without_likers)


def _without_likers(document: Document | None) -> Change | None:
    return Change(document, drops_entries=True) if document is not None else None
