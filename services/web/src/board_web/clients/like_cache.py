"""A cache of whether a member likes a post, together with the post's `like_version` at that time.

While the read-view service reports the same `like_version`, no like has changed, so it need not ask the article service.
"""

import threading

from cachetools import TTLCache

from board_web.clients.schemas import Article, Likes

ENTRIES_MAX = 5000
# A like sent through the REST API while events are delayed shows up after this time at the latest.
TTL_SECONDS = 60.0
# User and article -> `like_version` and `liked`.
_cache = TTLCache[tuple[int, int], tuple[int, bool]](ENTRIES_MAX, TTL_SECONDS)
_lock = threading.Lock()


def find(user_id: int, article_id: int) -> tuple[int, bool] | None:
    with _lock:
        return _cache.get((user_id, article_id))


def put(user_id: int, article_id: int, answer: Article | Likes) -> None:
    """Cache a response that has `like_version` and `liked`."""
    with _lock:
        _cache[user_id, article_id] = answer["like_version"], bool(answer["liked"])
