"""An in-memory copy of each member's number of unseen notifications (the badge), so that pages need no request for it.

The notification service keeps the counts in Valkey and publishes each change, and `live.feed` applies those here. This module
also finds the logged-in user of an event stream, which bypasses Django's middleware.
"""

import asyncio
import logging
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

from board_rules.valkey_names import UNREAD_THREADS, UNSEEN_COUNTS
from django.conf import settings
from django.contrib.auth import get_user
from django.contrib.sessions.backends.db import SessionStore
from django.db import Error, close_old_connections
from django.http import HttpRequest, parse_cookie
from servicekit.runtime.outages import is_permanent
from servicekit.runtime.valkey_async import client_for
from servicekit.serving.asgi import Scope

# The benchmarks import this module without Django's settings, which models need.
if TYPE_CHECKING:
    from board_web.accounts.models import User

log = logging.getLogger(__name__)
# A member's Bloom filter of the posts with unread notifications is an integer, with bit `post id % 509`.
FILTER_BITS = 509
SESSION_SECONDS = LOAD_SECONDS = 3.0  # Timeouts for reading a session, and for loading from Valkey.
_threads = ThreadPoolExecutor(1, thread_name_prefix="sessions of streams")


class NotKnown(Exception):
    """The viewer's session or permissions cannot be determined, because the database or the article service is down."""


class Badges:
    """Mirrors a Valkey hash of member id to integer. `live.feed` writes it and all threads read it, even while Valkey is down."""

    def __init__(self, key: str = UNSEEN_COUNTS) -> None:
        self._key = key
        self._counts: dict[int, int] = {}

    def of(self, member_id: int) -> int:
        return self._counts.get(member_id, 0)

    async def load(self) -> None:
        """Load all counts from Valkey. Raises RedisError if that fails."""
        async with client_for(settings.VALKEY_URL, LOAD_SECONDS) as client:
            self.replace({member_id: count async for member_id, count in client.hscan_iter(self._key, count=1000)})

    def replace(self, counts: dict[bytes, bytes]) -> None:
        self._counts = {int(member_id): int(count) for member_id, count in counts.items()}

    def apply(self, news: bytes) -> int:
        """Apply a "MEMBER COUNT" message and return the member's id. Raises ValueError if it is malformed."""
        member_id, count = map(int, news.split())
        if count:
            self._counts[member_id] = count
        else:
            self._counts.pop(member_id, None)
        return member_id


badges, unread_threads = Badges(), Badges(UNREAD_THREADS)  # In `unread_threads`, each integer is a Bloom filter, not a count.


def may_have_unread(member_id: int, article_id: int) -> bool:
    """Return False if the member has no unread notification about this post. True can be a false positive, but rarely."""
    return bool((unread_threads.of(member_id) >> (article_id % FILTER_BITS)) & 1)


async def member_of(scope: Scope) -> int | None:
    user = await user_of(scope)
    return None if user is None else user.id


async def user_of(scope: Scope) -> "User | None":
    """Look up the user of the request's session cookie, or None for a guest. Raises NotKnown if the database is down."""
    cookies = b"; ".join(value for name, value in scope["headers"] if name == b"cookie")
    key = parse_cookie(cookies.decode("latin-1")).get(settings.SESSION_COOKIE_NAME)
    if not key:
        return None
    try:
        async with asyncio.timeout(SESSION_SECONDS):
            return await asyncio.get_running_loop().run_in_executor(_threads, _user_of, key)
    except (TimeoutError, Error) as error:
        if is_permanent(error):
            raise
        log.warning("the member of a stream is not known: %r", error)
        raise NotKnown from error


def _user_of(session_key: str) -> "User | None":
    request = HttpRequest()
    request.session = SessionStore(session_key)
    try:
        user = get_user(request)
        return user if user.is_authenticated else None
    finally:
        close_old_connections()
