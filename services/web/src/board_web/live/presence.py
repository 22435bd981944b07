"""Lets the worker know that pages are open: only then does it ask the cluster every second which brokers are up."""

import asyncio
from contextlib import suppress

from django.conf import settings
from redis.exceptions import RedisError
from servicekit.runtime.valkey_async import client_for

from board_web.live.feed import Feed

# It exists while any web process has a viewer, and a little longer.
KEY = "board_web:viewers"
RENEW_SECONDS, TTL_SECONDS = 5, 15


class Presence:
    """Renews a key in Valkey while the feed has viewers. It runs in the feed's event loop."""

    def __init__(self, feed: Feed) -> None:
        self._feed = feed

    async def run(self) -> None:
        """Until cancelled."""
        async with client_for(settings.VALKEY_URL, RENEW_SECONDS) as client:
            while True:
                await self._feed.has_viewers.wait()
                # The feed logs that Valkey is away.
                with suppress(RedisError, OSError):
                    await client.set(KEY, "", ex=TTL_SECONDS)
                await asyncio.sleep(RENEW_SECONDS)

    def end(self) -> None:
        """The key expires by itself; another process may still have viewers."""
