"""Pages of comments as the comment service last answered them.

That service is asked every time, and decides whether this reader may have the kept page: so nothing that was edited, hidden or
erased is ever shown from here. What is saved is reading, writing and parsing the same comments again.
"""

import threading
from dataclasses import dataclass
from typing import Any

from cachetools import LRUCache

from board_web.accounts.models import User
from board_web.clients.http import ask

KEPT_BYTES = 4 << 20
# Parsed JSON takes about so many times the room of its text.
GROWTH = 4


@dataclass(frozen=True)
class _Kept:
    tag: str
    page: dict[str, Any]
    size: int


_kept = LRUCache[tuple[Any, ...], _Kept](KEPT_BYTES, getsizeof=lambda kept: kept.size)
_lock = threading.Lock()


def ask_for_page(url: str, user: User | None, query: dict[str, Any]) -> dict[str, Any]:
    """The page as it is now; the caller may change it and its items. Refused, Unavailable."""
    key = (url, *query.values())
    with _lock:
        kept = _kept.get(key)
    answer = ask("GET", url, user=user, query=query, headers={"If-None-Match": kept.tag} if kept else None)
    if kept is None or answer.body is not None:
        size = GROWTH * int(answer.headers.get("Content-Length", KEPT_BYTES))
        kept = _Kept(answer.headers.get("ETag", ""), answer.body, size)
        with _lock:
            _kept.pop(key, None)
            if kept.tag and size <= KEPT_BYTES:
                _kept[key] = kept
    return kept.page | {"items": [dict(item) for item in kept.page["items"]]}
