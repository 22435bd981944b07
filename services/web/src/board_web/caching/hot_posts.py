"""A one-second cache for heavily read posts: readers share the services' responses, and guests share the rendered page.

Before a service acknowledges a change to a post or its comments, it sets a short-lived marker in Valkey
(`servicekit.outbox.changes`). The cache is bypassed while that marker exists or Valkey is down. Only readers with the same
permissions share an entry. Authors' names, the reader's blocked users and their rights are not cached, but added for each view.
"""

import threading
import time
from collections.abc import Callable, Hashable
from dataclasses import dataclass

from cachetools import LRUCache
from django.conf import settings
from django.http import HttpResponse
from servicekit.outbox.changes import changes

from board_web.accounts.models import User
from board_web.clients import like_cache, reader
from board_web.clients.schemas import Article, ThreadPage

# Shorter than a marker lasts (`changes.NOTED_SECONDS`), so that no entry outlives the marker of a change.
TTL_SECONDS = 1.0
# Posts with fewer views within TTL_SECONDS are not cached: they cost little, and a cache would hide a service's outage.
HOT_VIEWS = 5
PAGES_MAX = 16


@dataclass
class _Page:
    """The cache entry of a page for one TTL_SECONDS. `responses` holds the post (article) and its comments."""

    until: float  # When the entry expires, on the monotonic clock.
    is_hot: bool  # Whether the previous period had HOT_VIEWS, so that caching starts with the first view.
    views: int = 0
    responses: tuple[Article, ThreadPage] | None = None
    # The last page rendered for a guest, with the cache key of its other inputs.
    for_guests: tuple[Hashable, bytes] | None = None


_pages = LRUCache[tuple[int, str | None, str, bool, Hashable], _Page](PAGES_MAX)
_lock = threading.Lock()


class PageView:
    """One view of a post's page, with access to its cache entry. Create it before any request to a service."""

    def __init__(self, article_id: int, cursor: str | None, *, is_staff: bool = False, api_query: Hashable = None) -> None:
        """`api_query` is set by the REST API. It has entries of its own, because it reads posts from the article service."""
        self._is_api = api_query is not None
        # The scope is the set of boards that the reader may read.
        key = article_id, cursor, reader.scope().cache_key, is_staff, api_query
        with _lock:
            page, now = _pages.get(key), time.monotonic()
            if page is None or now >= page.until:
                was_hot = page is not None and page.views >= HOT_VIEWS and now < page.until + TTL_SECONDS
                page = _pages[key] = _Page(now + TTL_SECONDS, is_hot=was_hot)
            page.views += 1
        self._page, self._is_staff = page, is_staff
        self._is_shared = (page.is_hot or page.views >= HOT_VIEWS) and changes.is_quiet(str(article_id))  # Quiet: no marker.
        self._responses = page.responses if self._is_shared and time.monotonic() < page.until else None

    def article(self, user: User | None) -> Article | None:
        """Return the cached post, or None if it is not cached or if `like_cache` cannot tell whether this member likes it."""
        if self._responses is None:
            return None
        article = self._responses[0]
        if user is None:
            return article | {"liked": None}
        if (cached_like := like_cache.find(user.id, int(article["id"]))) is None:
            return None
        like_version, liked = cached_like  # Valid until the next like or unlike of the post changes the version.
        return article | {"liked": liked} if like_version == article["like_version"] else None

    def comments(self) -> ThreadPage | None:
        """Return a copy of the cached comments, or None if they must be fetched."""
        return _copy(self._responses[1]) if self._responses is not None else None

    def share(self, article: Article, comments: ThreadPage, user: User | None) -> None:
        """Cache the services' responses if other readers may see them. Call it before anything is added to them."""
        # Cache only posts from the usual source. For pages that is read-view's copy, built from Kafka events, which has `event`.
        is_fallback = "event" in article if self._is_api else article.get("event") is None
        if not self._is_shared or self._page.responses is not None or is_fallback:
            return
        # While read-view lags, it still serves a post that was just hidden. Other readers are then stopped only by the comment
        # service, which still answers staff and the author. So cache their responses only in an entry for staff (`_is_staff`).
        if user is not None and (user.is_staff or str(user.id) == article["writer_id"]) and not self._is_staff:
            return
        if not any(text.get("hidden_reason") for text in (article, *comments["items"])):
            self._page.responses = article.copy(), _copy(comments)

    def page_for_guest(self, made_of: Hashable, render: Callable[[], HttpResponse]) -> HttpResponse:
        """Return the cached page, or render it. `made_of` identifies all that it shows besides the services' responses."""
        if self._responses is None or settings.DEBUG:
            return render()
        cached = self._page.for_guests
        if cached is None or cached[0] != made_of:
            cached = self._page.for_guests = made_of, render().content
        _, html = cached
        return HttpResponse(html)


def _copy(comments: ThreadPage) -> ThreadPage:
    return {**comments, "items": [item.copy() for item in comments["items"]]}
