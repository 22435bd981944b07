"""A cache of comment pages that is revalidated by ETag on every use.

The comment service gets a conditional request each time, and decides whether this reader may have the cached page. So nothing
that was edited, hidden or erased is shown from here. A 304 saves reading, serializing and parsing the same comments again.
"""

import threading
from dataclasses import dataclass
from typing import Any

from cachetools import LRUCache

from board_web.accounts.models import User
from board_web.base.memoize import capacity
from board_web.shared.clients.http import ask
from board_web.shared.clients.schemas import ThreadPage

CACHE_BYTES = 4 << 20
GROWTH = 4  # Parsed JSON takes about this many times the memory of its text.


@dataclass(frozen=True)
class _Entry:
    tag: str
    page: ThreadPage
    size: int


_cache = LRUCache[tuple[Any, ...], _Entry](capacity(CACHE_BYTES), getsizeof=lambda entry: entry.size)
_lock = threading.Lock()


def fetch_page(url: str, user: User | None, query: dict[str, Any]) -> ThreadPage:
    """Return the current page as a copy that the caller may change. Raises Refused or Unavailable, like `ask`."""
    key = (url, *query.values())
    with _lock:
        cached = _cache.get(key)
    response = ask("GET", url, user=user, query=query, headers={"If-None-Match": cached.tag} if cached else None)
    if cached is None or response.body is not None:  # A 304 has no body.
        size = GROWTH * int(response.headers.get("Content-Length", CACHE_BYTES))
        cached = _Entry(response.headers.get("ETag", ""), response.body, size)
        with _lock:
            _cache.pop(key, None)
            if cached.tag and size <= _cache.maxsize:
                _cache[key] = cached
    return {**cached.page, "items": [item.copy() for item in cached.page["items"]]}
