"""Finds the posts that a member has not opened yet. Lists mark them, and the sidebar counts them for each board.

A post is unread for a week, unless it is imported, emptied, the member's own or older than their account. The counts come from a
cache of the newest posts, which a thread of the web process refreshes, so that no page has to request them.
"""

import logging
import threading
import time
from collections import Counter
from datetime import timedelta
from typing import NamedTuple

from django.conf import settings
from django.utils import timezone
from servicekit.db.plain_sql import rows
from servicekit.envelope import format_time
from servicekit.ids import is_imported
from servicekit.rest import service_key
from servicekit.rest.problems import Unavailable
from servicekit.runtime import change_feed

from board_web.accounts.models import User
from board_web.forum.visits.recording import visits
from board_web.gateway.caching.feed_follower import follower
from board_web.shared.clients.board import SHORT_VIEW
from board_web.shared.clients.http import Refused, ask

log = logging.getLogger(__name__)
UNREAD_FOR = timedelta(days=7)
NEWEST_MAX = 100
# The cache is reloaded this soon after read-view has changed, and every RELOAD_SECONDS in case the feed of changes is down.
CHECK_SECONDS, RELOAD_SECONDS = 2.0, 60.0


class Post(NamedTuple):
    id: int
    board_id: str
    writer_id: str
    created_at: str


class NewestPosts:
    """The cache, which includes private boards. `posts` is replaced and never mutated, so readers need no lock."""

    def __init__(self) -> None:
        self.posts: list[Post] = []
        self._is_outdated = True

    def mark_outdated(self) -> None:
        self._is_outdated = True

    def load(self) -> None:
        """Fetch the newest posts from the read-view service. Raises Refused or Unavailable if that fails."""
        url, query = f"{settings.READ_VIEW_URL}/v1/articles", SHORT_VIEW | {"page_size": NEWEST_MAX}
        items = ask("GET", url, query=query, headers=service_key.headers()).body["items"]
        with_text = [post for post in items if not post.get("is_emptied")]
        self.posts = [Post(int(post["id"]), post["board_id"], post["writer_id"], post["created_at"]) for post in with_text]

    def run(self) -> None:
        due = 0.0
        while True:
            time.sleep(CHECK_SECONDS)
            if self._is_outdated or time.monotonic() >= due:
                self._is_outdated, due = False, time.monotonic() + RELOAD_SECONDS
                try:
                    self.load()
                except (Refused, Unavailable) as error:
                    self._is_outdated = True
                    log.debug("the counts of unread posts stay as they were: %s", error)
                except Exception:
                    log.exception("the newest posts were not loaded")


newest = NewestPosts()


def follow() -> None:
    """Start the thread that keeps the cache up to date."""
    follower.watch(change_feed.of_projection("read_view"), newest.mark_outdated)
    threading.Thread(target=newest.run, name="newest posts", daemon=True).start()


def since(reader: User) -> str:
    """Return the time after which posts can be unread, in the services' format, which sorts chronologically as text."""
    return format_time(max(reader.created_at, timezone.now() - UNREAD_FOR))


def counts_by_board(reader: User) -> Counter[str]:
    """Count the unread posts by board id, in one query at most. The caller picks the boards that the reader may read."""
    after, own_id = since(reader), str(reader.id)
    posts = [post for post in newest.posts if post.created_at > after and post.writer_id != own_id and not is_imported(post.id)]
    if not posts:
        return Counter()
    ids = {post.id for post in posts}
    opened = set(visits.waiting(reader.id, ids))  # Visits that are still buffered in memory.
    # One query for two lists: the posts that the reader has opened, and the users whom they have blocked.
    sql = """SELECT article_id, NULL FROM visit WHERE user_id = %s AND article_id >= %s
             UNION ALL SELECT NULL, blocked_id FROM block WHERE user_id = %s"""
    found = rows(sql, reader.id, min(ids), reader.id)
    opened |= {article_id for article_id, _ in found}
    blocked = {str(blocked_id) for _, blocked_id in found}
    return Counter(post.board_id for post in posts if post.id not in opened and post.writer_id not in blocked)
