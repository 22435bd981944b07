"""A cache of whether a member likes an article, with the `like_version` at which that was known.

While read-view reports the same `like_version`, it has counted no like or unlike since, and need not ask the article service.
"""

import threading

from cachetools import TTLCache

from board_web.clients.schemas import Article, Likes

ENTRIES_MAX = 5000
# A like that is sent by REST while events are held up shows after this time at the latest.
TTL_SECONDS = 60.0
# User and article -> `like_version` and `liked`.
_cache = TTLCache[tuple[int, int], tuple[int, bool]](ENTRIES_MAX, TTL_SECONDS)
_lock = threading.Lock()


def find(user_id: int, article_id: int) -> tuple[int, bool] | None:
    with _lock:
        return _cache.get((user_id, article_id))


def put(user_id: int, article_id: int, answer: Article | Likes) -> None:
    """From a response with `like_version` and `liked`."""
    with _lock:
        _cache[user_id, article_id] = answer["like_version"], bool(answer["liked"])
