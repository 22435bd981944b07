"""Asking the services that own the data, for what the projection lacks: within a time, one question to each for all articles.

Readers of what the projection has must not suffer when the owners hang. So only a few of the threads that serve requests wait
for them at a time, and after an answer that did not come in time nobody asks for a while.
"""

import logging
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import copy_context
from dataclasses import dataclass, field
from typing import Any

from django.conf import settings
from servicekit.consuming.store import Change, Document, ProjectionStore, replace_document
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.pagination import FULL, SHORT
from servicekit.rest.problems import Unavailable
from servicekit.runtime import crash_points

from read_view import projection

log = logging.getLogger(__name__)
# For all that a caller waits for.
TIMEOUT_SECONDS = 5.0
CONNECTIONS = 16
# How many of the threads that serve requests (`WEB_THREADS`) wait at a time, and how long others for a turn.
WAITING_MAX = 4
SLOT_TIMEOUT_SECONDS = 0.3
# An origin that needed longer and failed is left alone for a while.
SLOW_SECONDS = 0.5
CIRCUIT_OPEN_SECONDS = 2.0
# Whether the reader likes the article is not worth a longer wait.
LIKED_SECONDS = 0.5
# How long it is remembered that there is no such article, and of how many.
ABSENT_SECONDS = 1.0
ABSENT_MAX = 10_000
Flight = Future[list[Document | None]]
# Articles with what the comment service says of them, if anything.
Listed = list[tuple[dict[str, Any], dict[str, Any] | None]]
NO_PAGE: dict[str, Any] = {"items": [], "next_cursor": None}


@dataclass(frozen=True)
class Page:
    """A page of the article service; the first one of a board comes with the pinned articles."""

    items: Listed
    next_cursor: str | None
    pinned: Listed = field(default_factory=list)


class OwningServices:
    """The article and comment services, and the projection that what they say is written to."""

    def __init__(self, store: ProjectionStore) -> None:
        self._store = store
        self._neighbours = Neighbours(CONNECTIONS)
        self._pool = ThreadPoolExecutor(CONNECTIONS, thread_name_prefix="origin")
        self._slots = threading.BoundedSemaphore(WAITING_MAX)
        # Until when they are not asked: for articles, for numbers of comments, for likes.
        self._open_until = self._comments_open_until = self._likes_open_until = 0.0
        self._lock = threading.Lock()
        self._flights: dict[tuple[str, ...], Flight] = {}
        # Article id -> until when it is taken for absent.
        self._absent: dict[str, float] = {}

    @contextmanager
    def _waiting(self) -> Iterator[None]:
        """Inside, a thread that serves a request waits for the owners. Unavailable when too many do, or none should."""
        if time.monotonic() < self._open_until or not self._slots.acquire(timeout=SLOT_TIMEOUT_SECONDS):
            raise Unavailable("the owners did not respond in time; try again soon")
        began = time.monotonic()
        try:
            yield
        except Unavailable:
            if time.monotonic() - began >= SLOW_SECONDS:
                self._open_until = time.monotonic() + CIRCUIT_OPEN_SECONDS
            raise
        finally:
            self._slots.release()

    def articles(self, article_ids: Sequence[str]) -> list[Document | None]:
        """The documents after the owners were asked; None where there is no such article. Unavailable, DependencyDown."""
        if all(self._absent.get(one, 0.0) > time.monotonic() for one in article_ids):
            return [None] * len(article_ids)
        with self._waiting():
            try:
                return self._flight(tuple(article_ids)).result(TIMEOUT_SECONDS)
            except TimeoutError as error:
                raise Unavailable(f"the owners did not answer within {TIMEOUT_SECONDS} s") from error

    def _flight(self, article_ids: tuple[str, ...]) -> Flight:
        """The question that is on its way, or a new one: all who ask meanwhile wait for the same answer."""
        with self._lock:
            flight = self._flights.get(article_ids)
            if flight is None:
                # The correlation id goes along.
                flight = self._pool.submit(copy_context().run, self._fetch, article_ids)
                self._flights[article_ids] = flight
                flight.add_done_callback(lambda _: self._flights.pop(article_ids, None))
            return flight

    def _fetch(self, article_ids: tuple[str, ...]) -> list[Document | None]:
        response = self._neighbours.get(f"{settings.ARTICLE_URL}/v1/articles/states", ids=",".join(article_ids))
        articles = {article["id"]: article for article in (response or {"items": []})["items"]}
        counts = self._comment_counts(list(articles))
        crash_points.reach("projection.after-origin-before-write")
        self._cache_absent([one for one in article_ids if one not in articles])
        return [self._merge(articles[one], counts.get(one)) if one in articles else None for one in article_ids]

    def _comment_counts(self, article_ids: Sequence[str]) -> dict[str, dict[str, Any]]:
        """By article; none while the comment service is down: the articles are worth showing without."""
        if not article_ids or time.monotonic() < self._comments_open_until:
            return {}
        began = time.monotonic()
        try:
            response = self._neighbours.get(f"{settings.COMMENT_URL}/v1/comment-counts", ids=",".join(article_ids))
        except Unavailable as error:
            log.warning("articles are shown without their comments: %s", error)
            if time.monotonic() - began >= SLOW_SECONDS:
                self._comments_open_until = time.monotonic() + CIRCUIT_OPEN_SECONDS
            response = None
        return {counts["article_id"]: counts for counts in (response or {"items": []})["items"]}

    def _merge(self, article: dict[str, Any], counts: dict[str, Any] | None) -> Document | None:
        def decide(document: Document | None) -> Change:
            return replace_document(projection.change, document, projection.take_responses(document, article, counts))

        return self._store.merge(projection.ARTICLE, article["id"], decide)

    def _cache_absent(self, article_ids: Sequence[str]) -> None:
        if len(self._absent) + len(article_ids) > ABSENT_MAX:
            self._absent = {}
        self._absent |= dict.fromkeys(article_ids, time.monotonic() + ABSENT_SECONDS)

    def page(self, board_id: str | None, *, number: int, size: int, cursor: str | None, whole: bool = False) -> Page:
        """A page as the article service lists it: the first one behind the cursor, or one further on. Unavailable."""
        url = f"{settings.ARTICLE_URL}/v1/articles"
        query: dict[str, Any] = {"page_size": size, "view": FULL if whole else SHORT}
        query |= {"board_id": board_id} if board_id is not None else {}
        with self._waiting():
            found = self._neighbours.get(url, **query, **({"cursor": cursor} if cursor is not None else {})) or NO_PAGE
            for _ in range(number - 1):
                if found["next_cursor"] is None:
                    found = NO_PAGE
                    break
                found = self._neighbours.get(url, **query, cursor=found["next_cursor"]) or NO_PAGE
            items, pinned = found["items"], found.get("pinned", [])
            counts = self._comment_counts([article["id"] for article in items])
            # A request of their own, since a page may have as many ids as one takes.
            counts |= self._comment_counts([article["id"] for article in pinned if article not in items])
        items, pinned = ([(article, counts.get(article["id"])) for article in some] for some in (items, pinned))
        return Page(items, found["next_cursor"], pinned)

    def request_liked(self, article_id: str, authorization: str) -> "Future[bool | None]":
        """Ask whether the reader likes the article; `wait_for_liked` waits for it."""
        return self._pool.submit(copy_context().run, self._liked, article_id, authorization)

    def _liked(self, article_id: str, authorization: str) -> bool | None:
        if time.monotonic() < self._likes_open_until:
            return None
        try:
            url = f"{settings.ARTICLE_URL}/v1/articles/{article_id}/likes/me"
            found = self._neighbours.get(url, authorization=authorization)
        except Unavailable as error:
            log.warning("an article is shown without whether its reader likes it: %s", error)
            return None
        return bool(found["liked"]) if found is not None else None

    def wait_for_liked(self, asked: "Future[bool | None]") -> bool | None:
        """None when it is not known in time."""
        try:
            return asked.result(LIKED_SECONDS)
        except TimeoutError:
            self._likes_open_until = time.monotonic() + CIRCUIT_OPEN_SECONDS
            return None
