"""Decides whether a caller may read or write an article's comments, by asking other services about the article.

Comments of deleted, hidden (by staff) and private (board closed to the caller) articles are closed, and only staff write below a
locked article. The article service is asked on every request, so a change applies at once. The read-view service, which keeps
copies of articles, says whether an unknown article was deleted or never existed, and stands in while the article service is
down. When neither knows the article, its comments can be written unless this process has cached it as closed, but a board serves
none. A reader whose `scope` (the boards that they may read) lacks any board gets no such fallback.
"""

import logging
import time
from collections.abc import Iterable
from enum import Enum, auto
from typing import Any

from board_rules.reading import lag, mode
from board_rules.reading.policy import UNRESTRICTED, Scope
from django.conf import settings
from rest_framework import status
from rest_framework.exceptions import APIException
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.pagination import SHORT
from servicekit.rest.problems import NotFound, Unavailable
from servicekit.runtime.circuit_breaker import CircuitBreaker
from servicekit.serving.server import WEB_THREADS

log = logging.getLogger(__name__)
# Both timeouts together still end before the web service's request to this service times out.
TIMEOUT_SECONDS = 1.0
READ_VIEW_TIMEOUT_SECONDS = lag.TIMEOUT_SECONDS + 0.25  # While the article service hangs, read-view may wait for it too.
CIRCUIT_OPEN_SECONDS = 5.0  # A circuit breaker: after a timeout, a service gets no requests for this long.
CACHE_ENTRIES_MAX = 10_000


class Access(Enum):
    """What a caller may do with an article's comments. READ_ONLY is for the author and staff when the article is hidden."""

    OPEN = auto()
    LOCKED = auto()
    READ_ONLY = auto()
    HIDDEN = auto()
    GONE = auto()
    PRIVATE = auto()
    NEVER_EXISTED = auto()  # It takes no new comments. Any that it got during an outage stay readable and editable.

    @property
    def may_read(self) -> bool:
        return self in (Access.OPEN, Access.LOCKED, Access.READ_ONLY, Access.NEVER_EXISTED)


class ArticleHidden(APIException):
    status_code = status.HTTP_403_FORBIDDEN
    default_code = "article_hidden"


class ArticleLocked(APIException):
    status_code = status.HTTP_403_FORBIDDEN
    default_code = "article_locked"


class ArticleGone(APIException):
    status_code = status.HTTP_410_GONE
    default_code = "deleted"


class Articles:
    """The client that looks up `Access` to articles. `authorization` is the caller's Authorization header, or None."""

    def __init__(self) -> None:
        self._article = Neighbours(WEB_THREADS, TIMEOUT_SECONDS)  # An HTTP client for each of the two services.
        self._read_view = Neighbours(WEB_THREADS, READ_VIEW_TIMEOUT_SECONDS)
        self._breaker = CircuitBreaker(failures_max=1, open_seconds=CIRCUIT_OPEN_SECONDS, half_open=False)
        self._closed: dict[int, Access] = {}  # The last known access to articles that are not OPEN, for use during outages.

    def require(
        self,
        article_id: int,
        authorization: str | None,
        scope: Scope = UNRESTRICTED,
        *,
        to_write: bool = False,
        by_staff: bool = False,
        must_exist: bool = False,
    ) -> Access:
        """Return the caller's access if they may read the comments, or with `to_write` write one.

        Raises NotFound, ArticleGone, ArticleHidden or ArticleLocked otherwise.
        """
        access = self.access([article_id], authorization, scope, to_write=to_write)[article_id]
        # Both get the same response, so that a private article stays secret.
        if access == Access.PRIVATE or (must_exist and access == Access.NEVER_EXISTED):
            raise NotFound(f"article not found: {article_id}")
        if access == Access.GONE:
            raise ArticleGone(f"article {article_id} is no longer available")
        if access == Access.HIDDEN or (to_write and access == Access.READ_ONLY):
            raise ArticleHidden(f"article {article_id} was hidden by staff")
        if access == Access.LOCKED and to_write and not by_staff:
            raise ArticleLocked(f"article {article_id} was locked by staff")
        return access

    def readable(self, article_ids: Iterable[int], authorization: str | None, scope: Scope = UNRESTRICTED) -> set[int]:
        """Return the ids of the articles whose comments the caller may read."""
        return {article_id for article_id, access in self.access(article_ids, authorization, scope).items() if access.may_read}

    def access(
        self, article_ids: Iterable[int], authorization: str | None, scope: Scope = UNRESTRICTED, *, to_write: bool = False
    ) -> dict[int, Access]:
        """Return the access to up to 100 articles. One that never existed is PRIVATE if any board is private to `scope`.

        Raises Unavailable if the caller would read the comments of an article that may be private, deleted or hidden.
        """
        ids = set(article_ids)
        response = self._fetch(self._article, f"{settings.ARTICLE_URL}/v1/articles/access", ids, authorization)
        access_by_id = {int(item["id"]): _access(item) for item in response["items"]} if response is not None else {}
        missing_ids = ids - access_by_id.keys()
        if not scope.sees_all:  # Some board is private to the caller, so nothing may be guessed from read-view or the cache.
            if missing_ids and response is None:
                raise Unavailable("the article service does not say who may read these articles")
            deleted_ids = scope.readable(missing_ids)  # A missing article that is on a readable board must have been deleted.
            return access_by_id | {key: Access.GONE if key in deleted_ids else Access.PRIVATE for key in missing_ids}
        # Ask read-view about the missing articles. It needs the caller's credentials only if part of the site is private.
        view_authorization = None if scope.policy.is_public else authorization
        view_url = f"{settings.READ_VIEW_URL}/v1/articles"
        view_response = self._fetch(self._read_view, view_url, missing_ids, view_authorization, view=SHORT)
        if view_response is not None:
            # read-view reports hidden articles as deleted. An article that it has and the article service lacks is deleted too.
            stale_ids = [item["id"] for item in view_response["items"]] if response is not None else []
            gone_ids = view_response["deleted"] + stale_ids
            # read-view may lag or be empty, so only the article service can reopen an article that is cached as closed.
            view_access = {int(item["id"]): _open_or_locked(item) for item in view_response["items"]}
            if_unknown = Access.OPEN if response is None else Access.NEVER_EXISTED  # read-view alone may just lag.
            for article_id in missing_ids:
                last_known_access = self._closed.get(article_id, view_access.get(article_id, if_unknown))
                access_by_id[article_id] = Access.GONE if str(article_id) in gone_ids else last_known_access
        else:  # Without read-view, an article that the article service lacks is deleted. With both down, use the cache.
            for article_id in missing_ids:
                access_by_id[article_id] = Access.GONE if response is not None else self._closed.get(article_id, Access.OPEN)
        self._cache(access_by_id)
        if response is None and not to_write and mode.is_checking():  # Otherwise this service runs without the others.
            listed_ids = {int(item["id"]) for item in (view_response or {"items": []})["items"]}
            if any(access_by_id[article_id].may_read for article_id in missing_ids - listed_ids):
                raise Unavailable("neither the article service nor read-view says whether these articles still exist")
        return access_by_id

    def _fetch(
        self, client: Neighbours, url: str, ids: set[int], authorization: str | None, **query: str
    ) -> dict[str, Any] | None:
        """Return the response's body, or None if there are no ids or the service does not respond."""
        start_time = time.monotonic()
        if not ids or self._breaker.is_open(url):
            return None
        try:
            return client.get(url, authorization=authorization, ids=",".join(map(str, sorted(ids))), **query)
        except Unavailable as error:
            log.warning("the state of articles is not known first hand: %s", error)
            if time.monotonic() - start_time >= TIMEOUT_SECONDS:  # A quick failure delays nobody, so only timeouts count.
                self._breaker.record_failure(url)
            return None

    def _cache(self, access_by_id: dict[int, Access]) -> None:
        if len(self._closed) > CACHE_ENTRIES_MAX:
            self._closed = {}
        for article_id, access in access_by_id.items():
            if access in (Access.OPEN, Access.NEVER_EXISTED):
                self._closed.pop(article_id, None)
            else:
                # READ_ONLY is cached as HIDDEN, because the next caller may be somebody else.
                self._closed[article_id] = Access.HIDDEN if access == Access.READ_ONLY else access


def _access(item: dict[str, Any]) -> Access:
    if item.get("private"):
        return Access.PRIVATE
    if not item["hidden"]:
        return _open_or_locked(item)
    return Access.READ_ONLY if item["readable"] else Access.HIDDEN


def _open_or_locked(item: dict[str, Any]) -> Access:
    return Access.LOCKED if item["locked"] else Access.OPEN


articles = Articles()
