"""A cache of whole pages of post lists, for guests (ADR 0024).

The read-view service, which builds the lists, announces each change. `updates.mark` counts these updates, and each one
invalidates the cache. Visitors with a session bypass the cache, because their lists include what they have just written.
"""

import time
from collections.abc import Callable
from functools import wraps
from typing import Any

from django.conf import settings
from django.http import HttpRequest, HttpResponse
from django.utils.cache import patch_vary_headers
from django.utils.translation import get_language

from board_web.clients import board, reader
from board_web.live.update_counter import updates
from board_web.site.current import current
from board_web.ui.context import choices_of
from board_web.ui.origin import origin_of

# Bounds the staleness of what changes without an update: names, view counts, popular posts and a list's lag.
TTL_SECONDS = 1.0
LISTS_MAX = 100
View = Callable[..., HttpResponse]


class PageCache:
    """The pages rendered since the latest update. The argument `news` is the cache version: the value of `updates.mark`."""

    def __init__(self) -> None:
        self._version: int | None = None
        self._lists: dict[Any, tuple[float, bytes]] = {}  # Maps a cache key to its expiry time and the page.

    def find(self, key: Any, news: int) -> bytes | None:
        expires_at, page = self._lists.get(key, (0.0, None))
        return page if news == self._version and time.monotonic() < expires_at else None

    def put(self, key: Any, news: int, page: bytes) -> None:
        if news != self._version or len(self._lists) >= LISTS_MAX:
            self._version, self._lists = news, {}
        self._lists[key] = time.monotonic() + TTL_SECONDS, page


_cache = PageCache()


def cache_key(request: HttpRequest) -> tuple[Any, ...]:
    """Return a key that is equal for guests who get the same page, as long as the posts on it stay the same."""
    address = origin_of(request) + request.get_full_path()
    revisions = current.revision, board.boards.revision, reader.scope().cache_key  # Site settings, boards, permissions.
    return address, get_language(), revisions, *choices_of(request).items()  # The choices are preference cookies.


def cached_for_guests(view: View) -> View:
    """Decorate a view to cache its page for guests. It must depend only on the URL and the visitor's preferences."""

    @wraps(view)
    def show(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
        version = updates.mark  # None while this process is not subscribed, and would miss updates.
        if settings.DEBUG or version is None or settings.SESSION_COOKIE_NAME in request.COOKIES:
            return view(request, *args, **kwargs)
        key = cache_key(request)
        page = _cache.find(key, version)
        if page is None:
            response = view(request, *args, **kwargs)
            if response.status_code == 200:
                _cache.put(key, version, response.content)
            return response
        response = HttpResponse(page)
        patch_vary_headers(response, ["Cookie"])
        return response

    return show
