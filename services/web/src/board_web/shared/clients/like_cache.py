"""A cache of whether a member likes a post, together with the post's `like_version` at that time.

`like_version` grows with every like and unlike of the post. While it is unchanged, the cached answer is still right, so the
read-view service, which serves posts, need not ask the article service whether this member likes the post.
"""

import threading

from cachetools import TTLCache

from board_web.shared.clients.schemas import Article, Likes

ENTRIES_MAX = 5000
# A like sent through the REST API while events are delayed shows up after this time at the latest.
TTL_SECONDS = 60.0
# (user id, post id) -> (like_version, liked). Posts are called articles in the code.
_cache = TTLCache[tuple[int, int], tuple[int, bool]](ENTRIES_MAX, TTL_SECONDS)
_lock = threading.Lock()


def find(user_id: int, article_id: int) -> tuple[int, bool] | None:
    with _lock:
        return _cache.get((user_id, article_id))


def put(user_id: int, article_id: int, answer: Article | Likes) -> None:
    """Cache a response that has `like_version` and `liked`."""
    with _lock:
        _cache[user_id, article_id] = answer["like_version"], bool(answer["liked"])
