"""Loads an article's likers from the article service in the background, page by page.

The events do not tell who likes an article after a purge and a rebuild, an eviction, or a gap in their versions. Each page is
stored with the cursor of the next, so any process continues a load that has stopped, at the article's next read by a member.
"""

import logging
import threading
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from typing import cast

from django.conf import settings
from servicekit.consuming import DependencyDown
from servicekit.projections import ProjectionStore
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.problems import Unavailable
from servicekit.runtime.circuit_breaker import CircuitBreaker

from read_view import liker_store
from read_view.likers import LikerPage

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
        liker_store.drop_wrong(self._store, [article_id])
        has_all_pages, cursor = liker_store.progress(self._store, article_id)
        if has_all_pages:
            return
        for _ in range(PAGES_MAX):
            page = self._fetch(article_id, cursor)
            is_stored = liker_store.add_page(self._store, article_id, cursor, page)
            cursor = page["next_cursor"]
            if not is_stored or cursor is None:
                return

    def _fetch(self, article_id: str, cursor: str | None) -> LikerPage:
        url = f"{settings.ARTICLE_URL}/v1/internal/articles/{article_id}/likers"
        response = self._neighbours.get(url) if cursor is None else self._neighbours.get(url, cursor=cursor)
        if response is None:  # The article has just been deleted.
            raise Unavailable(f"nothing found at {url}")
        return cast("LikerPage", response)
