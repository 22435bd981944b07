"""Fetches articles that the projection (this service's copy in Valkey) lacks from their owners, the article and comment services.

A new article is missing until its event arrives, and the text of an old one may have been pruned. If those services hang, the
requests that the projection can serve alone must not suffer. Three patterns see to that:

- Bulkhead: only WAITING_MAX request threads wait for articles at a time. Looking up a reader's like has a short timeout instead.
- Circuit breaker: after a slow failure, no request of that kind is sent for CIRCUIT_OPEN_SECONDS.
- Request coalescing (single flight): concurrent reads of the same articles share one request.

What goes into the projection is read with the service key, which may read every board. Lists use their reader's `authorization`.
"""

import logging
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from contextvars import copy_context
from dataclasses import dataclass, field
from typing import Any

from django.conf import settings
from servicekit.projections import Change, ProjectionStore, replace_document
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.pagination import FULL, SHORT
from servicekit.rest.problems import Unavailable
from servicekit.rest.service_key import AS_SERVICE
from servicekit.runtime import crash_points
from servicekit.runtime.circuit_breaker import CircuitBreaker

from read_view import projection
from read_view.documents import Document
from read_view.liker_loading import LikerLoader

log = logging.getLogger(__name__)
TIMEOUT_SECONDS = 5.0  # How long a caller of `articles` waits for both services together.
CONNECTIONS = 16
# How many request threads may wait for the owning services at a time, and how long another one waits for a free slot.
WAITING_MAX = 4
SLOT_TIMEOUT_SECONDS = 0.3
# A failure that took at least this long opens the circuit breaker. A quick one holds up no thread, and leaves it closed.
SLOW_SECONDS = 0.5
CIRCUIT_OPEN_SECONDS = 2.0
LIKED_SECONDS = 0.5  # How long a page waits to learn whether its reader likes the article. After that it is shown without.
# The negative cache: how long an id counts as absent, and how many ids it holds. A request is skipped if all its ids are absent.
ABSENT_SECONDS = 1.0
ABSENT_MAX = 10_000
# How long the number of a list's evicted articles is cached, and for how many lists.
TOTAL_SECONDS = 60.0
TOTALS_MAX = 1000
Flight = Future[list[Document | None]]
# The articles of a list, each with its comment count, or with None if the comment service did not respond.
Listed = list[tuple[dict[str, Any], dict[str, Any] | None]]
NO_PAGE: dict[str, Any] = {"items": [], "next_cursor": None}


@dataclass(frozen=True)
class Page:
    """A page of the article service's list. The first page of a board also has the pinned articles."""

    items: Listed
    next_cursor: str | None
    pinned: Listed = field(default_factory=list)


class OwningServices:
    """The client of the article and comment services. All request threads of a process share one instance."""

    def __init__(self, store: ProjectionStore) -> None:
        self._store = store
        self.liker_loader = LikerLoader(store)
        self._neighbours = Neighbours(CONNECTIONS)
        self._pool = ThreadPoolExecutor(CONNECTIONS, thread_name_prefix="owner")
        self._slots = threading.BoundedSemaphore(WAITING_MAX)
        self._breaker = CircuitBreaker(1, CIRCUIT_OPEN_SECONDS, half_open=False)  # Circuits: "articles", "comments", "likes".
        self._lock = threading.Lock()
        self._flights: dict[tuple[str, ...], Flight] = {}
        # Maps the id of an article that does not exist to the time when that cache entry expires.
        self._absent: dict[str, float] = {}
        # Maps the query of `total` to the time when its cache entry expires, and the number.
        self._totals: dict[str, tuple[float, int]] = {}

    @contextmanager
    def _waiting(self) -> Iterator[None]:
        """Hold a slot of the bulkhead. Raises Unavailable if the circuit breaker is open, or no slot becomes free in time."""
        if self._breaker.is_open("articles") or not self._slots.acquire(timeout=SLOT_TIMEOUT_SECONDS):
            raise Unavailable("the owning services did not respond in time; try again soon")
        began = time.monotonic()
        try:
            yield
        except Unavailable:
            if time.monotonic() - began >= SLOW_SECONDS:
                self._breaker.record_failure("articles")
            raise
        finally:
            self._slots.release()

    def articles(self, article_ids: Sequence[str]) -> list[Document | None]:
        """Fetch these articles, merge them into the projection, and return their documents in the same order.

        An article that is hidden or does not exist gives None. Raises Unavailable if the article service does not respond in
        time, and DependencyDown if Valkey is down.
        """
        if all(self._absent.get(article_id, 0.0) > time.monotonic() for article_id in article_ids):
            return [None] * len(article_ids)
        with self._waiting():
            try:
                return self._flight(tuple(article_ids)).result(TIMEOUT_SECONDS)
            except TimeoutError as error:
                raise Unavailable(f"the owning services did not respond within {TIMEOUT_SECONDS} s") from error

    def _flight(self, article_ids: tuple[str, ...]) -> Flight:
        """Return the future of the request for these ids that is in flight, or start one."""
        with self._lock:
            flight = self._flights.get(article_ids)
            # A finished future may still be listed, as its callback runs after its waiters wake. Its response may be too old.
            if flight is None or flight.done():
                # Copying the context carries the correlation id into the pool's thread.
                flight = self._pool.submit(copy_context().run, self._fetch, article_ids)
                self._flights[article_ids] = flight
                flight.add_done_callback(lambda _: self._flights.pop(article_ids, None))
            return flight

    def _fetch(self, article_ids: tuple[str, ...]) -> list[Document | None]:
        response = self._neighbours.get(
            f"{settings.ARTICLE_URL}/v1/articles/states", authorization=AS_SERVICE, ids=",".join(article_ids)
        )
        articles = {article["id"]: article for article in (response or {"items": []})["items"]}
        counts = self._comment_counts(list(articles))
        crash_points.reach("projection.after-origin-before-write")  # Crash tests kill the process here.
        self._cache_absent([article_id for article_id in article_ids if article_id not in articles])
        return [
            self._merge(articles[article_id], counts.get(article_id)) if article_id in articles else None
            for article_id in article_ids
        ]

    def _comment_counts(self, article_ids: Sequence[str]) -> dict[str, dict[str, Any]]:
        """Return the comment counts by article id, or none if the comment service is down: articles are shown without them."""
        if not article_ids or self._breaker.is_open("comments"):
            return {}
        began = time.monotonic()
        try:
            response = self._neighbours.get(
                f"{settings.COMMENT_URL}/v1/comment-counts", authorization=AS_SERVICE, ids=",".join(article_ids)
            )
        except Unavailable as error:
            log.warning("articles are shown without their comments: %s", error)
            if time.monotonic() - began >= SLOW_SECONDS:
                self._breaker.record_failure("comments")
            response = None
        return {counts["article_id"]: counts for counts in (response or {"items": []})["items"]}

    def _merge(self, article: dict[str, Any], counts: dict[str, Any] | None) -> Document | None:
        """Write a response into the projection by the same rule as an event, so a slow response overwrites nothing newer."""

        def decide(document: Document | None) -> Change | None:
            merged = projection.take_responses(document, article, counts)
            # A needless write would invalidate the cached lists, and any reader can ask for a version that does not exist.
            return None if merged == document else replace_document(projection.change, document, merged)

        return self._store.merge(projection.ARTICLE, article["id"], decide)

    def _cache_absent(self, article_ids: Sequence[str]) -> None:
        if len(self._absent) + len(article_ids) > ABSENT_MAX:
            self._absent = {}
        self._absent |= dict.fromkeys(article_ids, time.monotonic() + ABSENT_SECONDS)

    def page(
        self,
        board_id: str | None,
        *,
        number: int,
        size: int,
        cursor: str | None,
        whole: bool = False,
        authorization: str | None = None,
    ) -> Page:
        """Fetch page `number` of the article service's list, counted from `cursor`. Nothing is written to the projection.

        That service has only cursors, so reaching page N takes N requests. Raises Unavailable if it does not respond.
        """
        url = f"{settings.ARTICLE_URL}/v1/articles"
        query: dict[str, Any] = {"page_size": size, "view": FULL if whole else SHORT, "authorization": authorization}
        query |= {"board_id": board_id} if board_id is not None else {}
        with self._waiting():
            response = self._neighbours.get(url, **query, **({"cursor": cursor} if cursor is not None else {})) or NO_PAGE
            for _ in range(number - 1):
                if response["next_cursor"] is None:
                    response = NO_PAGE
                    break
                response = self._neighbours.get(url, **query, cursor=response["next_cursor"]) or NO_PAGE
            items, pinned = response["items"], response.get("pinned", [])
            counts = self._comment_counts([article["id"] for article in items])
            # The pinned articles need a second request, because a full page already has as many ids as one request allows.
            counts |= self._comment_counts([article["id"] for article in pinned if article not in items])
        items, pinned = ([(article, counts.get(article["id"])) for article in group] for group in (items, pinned))
        return Page(items, response["next_cursor"], pinned)

    def slice(self, *, whole: bool, **query: Any) -> tuple[Listed, bool]:
        """Fetch a part of a list from /v1/articles/slice, and whether more follows. Raises Unavailable if that fails."""
        with self._waiting():
            response = self._require("slice", view=FULL if whole else SHORT, **query)
            counts = self._comment_counts([article["id"] for article in response["items"]])
        return [(article, counts.get(article["id"])) for article in response["items"]], response["has_more"]

    def count(self, **query: Any) -> int:
        with self._waiting():
            return int(self._require("total", **query)["total"])

    def total(self, scope_key: str = "", authorization: str | None = None, **query: Any) -> int:
        """Return /v1/articles/total, cached. While the article service is down, it is the last known number, or 0."""
        key = repr((scope_key, query))
        expires_at, total = self._totals.get(key, (0.0, 0))
        if expires_at <= time.monotonic():
            if len(self._totals) >= TOTALS_MAX:
                self._totals = {}
            # Extend the old entry first, so that other requests use the old number during this request and after a failure.
            self._totals[key] = time.monotonic() + 2 * TIMEOUT_SECONDS, total
            with suppress(Unavailable):
                total = self.count(authorization=authorization, **query)
                self._totals[key] = time.monotonic() + TOTAL_SECONDS, total
        return total

    def gone(self, article_ids: Sequence[str]) -> list[str]:
        """Return those of the ids whose articles are deleted or hidden. Raises Unavailable if the article service is down."""
        if not article_ids:
            return []
        with self._waiting():
            return list(self._require("gone", authorization=AS_SERVICE, ids=",".join(article_ids))["items"])

    def _require(self, name: str, **query: Any) -> dict[str, Any]:
        url = f"{settings.ARTICLE_URL}/v1/articles/{name}"
        response = self._neighbours.get(url, **query)
        if response is None:
            raise Unavailable(f"nothing found at {url}")
        return response

    def request_liked(self, article_id: str, authorization: str) -> "Future[bool | None]":
        """Start a request for whether the token's owner likes the article. `wait_for_liked` returns the result."""
        return self._pool.submit(copy_context().run, self._liked, article_id, authorization)

    def _liked(self, article_id: str, authorization: str) -> bool | None:
        if self._breaker.is_open("likes"):
            return None
        try:
            url = f"{settings.ARTICLE_URL}/v1/articles/{article_id}/likes/me"
            response = self._neighbours.get(url, authorization=authorization)
        except Unavailable as error:
            log.warning("an article is shown without whether its reader likes it: %s", error)
            return None
        return bool(response["liked"]) if response is not None else None

    def wait_for_liked(self, asked: "Future[bool | None]") -> bool | None:
        """Wait for the result of `request_liked`. After LIKED_SECONDS, return None and open the circuit breaker for likes."""
        try:
            return asked.result(LIKED_SECONDS)
        except TimeoutError:
            self._breaker.record_failure("likes")
            return None
