"""How many unseen notifications each member has, as this process last received it: no page asks anybody for the number in its
header.

The notification service keeps the counts in Valkey and publishes each change; the feed follows both.
"""

import asyncio
import logging
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

from django.conf import settings
from django.contrib.auth import get_user
from django.contrib.sessions.backends.db import SessionStore
from django.db import Error, close_old_connections
from django.http import HttpRequest, parse_cookie
from servicekit.runtime.valkey_async import client_for

from board_web.asgi import Scope

# The benchmarks import this module without Django's settings, which models need.
if TYPE_CHECKING:
    from board_web.accounts.models import User

log = logging.getLogger(__name__)
# A hash, member id -> count above 0; and the channel that says "MEMBER COUNT" (`notification.badges`).
COUNTS = CHANNEL = "notification:unseen"
# Likewise, with a Bloom filter of the posts about which a member has unread notifications.
THREADS, FILTER_BITS = "notification:threads", 509
SESSION_SECONDS = LOAD_SECONDS = 3.0
_threads = ThreadPoolExecutor(1, thread_name_prefix="sessions of streams")


class NotKnown(Exception):
    """The database does not say whose session it is, or the article service does not say what they may read."""


class Badges:
    """Written by the feed, read by all threads. While Valkey is away the last counts stay."""

    def __init__(self, key: str = COUNTS) -> None:
        self._key = key
        self._counts: dict[int, int] = {}

    def of(self, member_id: int) -> int:
        return self._counts.get(member_id, 0)

    async def load(self) -> None:
        """All counts. Raises RedisError if Valkey fails."""
        async with client_for(settings.VALKEY_URL, LOAD_SECONDS) as client:
            self.replace({member_id: count async for member_id, count in client.hscan_iter(self._key, count=1000)})

    def replace(self, counts: dict[bytes, bytes]) -> None:
        self._counts = {int(member_id): int(count) for member_id, count in counts.items()}

    def apply(self, news: bytes) -> int:
        """Whose count it is. Raises ValueError if the message is malformed."""
        member_id, count = map(int, news.split())
        if count:
            self._counts[member_id] = count
        else:
            self._counts.pop(member_id, None)
        return member_id


badges, unread_threads = Badges(), Badges(THREADS)


def may_have_unread(member_id: int, article_id: int) -> bool:
    """Return False if the member has no unread notification about this post. Rarely, it is True although they have none."""
    return bool(unread_threads.of(member_id) >> article_id % FILTER_BITS & 1)


async def member_of(scope: Scope) -> int | None:
    """Return the id of `user_of`."""
    user = await user_of(scope)
    return None if user is None else user.id


async def user_of(scope: Scope) -> "User | None":
    """Who is logged in with the cookie of this request, right now; None for a guest.

    Raises NotKnown if the session cannot be read.
    """
    cookies = b"; ".join(value for name, value in scope["headers"] if name == b"cookie")
    key = parse_cookie(cookies.decode("latin-1")).get(settings.SESSION_COOKIE_NAME)
    if not key:
        return None
    try:
        async with asyncio.timeout(SESSION_SECONDS):
            return await asyncio.get_running_loop().run_in_executor(_threads, _user_of, key)
    except (TimeoutError, Error) as error:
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
