"""Tells the background worker through Valkey that pages are open. Only then does it poll the Kafka brokers every second."""

import asyncio
from contextlib import suppress

from django.conf import settings
from redis.exceptions import RedisError
from servicekit.outbox import idling
from servicekit.runtime.valkey_async import client_for

from board_web.live.feed import Feed

# This key exists while any web process has a viewer, and a little longer.
KEY = "board_web:pages-open"
RENEW_SECONDS, TTL_SECONDS = 5, 15


class Presence:
    """Renews a key in Valkey while the feed has viewers. It runs in the feed's event loop."""

    def __init__(self, feed: Feed) -> None:
        self._feed = feed

    async def run(self) -> None:
        """Renew the key until cancelled."""
        async with client_for(settings.VALKEY_URL, RENEW_SECONDS) as client:
            while True:
                await self._feed.has_viewers.wait()
                # The feed already logs that Valkey is down.
                with suppress(RedisError, OSError):
                    await client.set(KEY, "", ex=TTL_SECONDS)
                    await client.publish(idling.channel(), "")  # Keeps the worker awake.
                await asyncio.sleep(RENEW_SECONDS)

    def end(self) -> None:
        """Do nothing: the key expires by itself, and another process may still have viewers."""
