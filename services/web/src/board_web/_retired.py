"""Released names that this package itself does not use. `_aliases` keeps them at their former paths."""

import time
from collections.abc import Callable, Hashable
from typing import Any

from cachetools import LRUCache
from django.http import HttpRequest, HttpResponse
from django.utils.translation import get_language
from tinykraft_cluster.progress import Progress
from tinykraft_cluster.samples import partition_name
from tinykraft_cluster.values import Position
from tinykraft_cluster.verdicts import Verdict

from board_web.importing.charsets import Decoder

CHUNK_BYTES = 64 << 10
LIKE_POINTS, COMMENT_POINTS = 3, 2  # The score is defined in `popular.scoring`.
PAGES_SEARCHED_MAX = 10
EVIDENCE_MIN = 24
SUPERSETS = {"ks_c_5601-1987": "cp949", "euc-kr": "cp949", "gb2312": "gb18030", "shift_jis": "cp932", "iso-8859-1": ""}
TTL_SECONDS, LISTS_MAX, HOT_VIEWS, PAGES_MAX, VERSIONS_MAX = 1.0, 100, 5, 16, 1000


def decode(data: bytes, charset: str | None) -> str:
    return Decoder().text(data, charset)


def decode_header(value: str, charset: str | None) -> str:
    return Decoder().header(value, charset)


def trouble_of(progress: Progress) -> int:
    return progress.rank


def trouble_at(verdict: Verdict) -> int:
    return verdict.rank


def partition_label(position: Position) -> str:
    return partition_name(position.topic, position.partition)


def cache_key(request: HttpRequest) -> tuple[Any, ...]:
    """Return a key that is equal for guests who get the same page, as long as the posts on it stay the same."""
    # These need a configured Django, which the other names here do not.
    from board_web.clients import board, reader  # noqa: PLC0415
    from board_web.site.current import current  # noqa: PLC0415
    from board_web.ui.context import choices_of  # noqa: PLC0415

    revisions = current.revision, board.boards.revision, reader.scope().cache_key
    return request.build_absolute_uri(), get_language(), revisions, *choices_of(request).items()


class PageCache:
    """Pages for TTL_SECONDS, under the version `news`. `caching.guest_pages.cached_for_guests` caches a view's page."""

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


class PageView:
    """A cache of a post that never has an entry. `caching.shared_thread.SharedThread` shares a post."""

    def __init__(self, article_id: int, cursor: str | None, *, is_staff: bool = False, api_query: Hashable = None) -> None:
        pass

    def article(self, user: object) -> None:
        return None

    def comments(self) -> None:
        return None

    def share(self, article: object, comments: object, user: object) -> None:
        pass

    def page_for_guest(self, made_of: Hashable, render: Callable[[], HttpResponse]) -> HttpResponse:
        return render()


class UpdateCounter:
    """A counter that nothing feeds, so `mark` tells a cache to stay off. `caching.follower.Follower.watch` reports changes."""

    def __init__(self) -> None:
        self._total = 0
        self.mark: int | None = None  # The count, or None while there is no subscription and updates would be missed.
        self.edits = 0  # Counts the updates that may be more than a like or a comment.
        self._versions = LRUCache[str, int](VERSIONS_MAX)

    def increment(self) -> None:
        self._total += 1
        self.mark = self._total

    def note_version(self, article_id: str, version: int) -> None:
        self.edits += self._versions.get(article_id) != version
        self._versions[article_id] = version

    def disconnect(self) -> None:
        self.mark, self.edits = None, self.edits + 1


updates = UpdateCounter()
