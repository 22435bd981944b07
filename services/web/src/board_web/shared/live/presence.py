"""Tells the background worker through Valkey that pages are open. Only then does it poll the Kafka brokers every second."""

import asyncio
import logging

from django.conf import settings
from redis.exceptions import RedisError
from servicekit.outbox import idling
from servicekit.runtime.valkey_async import client_for
from servicekit.runtime.valkey_errors import log_unless_outage

from board_web.base.valkey_names import PAGES_OPEN
from board_web.shared.live.feed import Feed

log = logging.getLogger(__name__)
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
                try:
                    await client.set(PAGES_OPEN, "", ex=TTL_SECONDS)
                    await client.publish(idling.channel(), "")  # Keeps the worker awake.
                except RedisError as error:  # The feed already logs that Valkey is down.
                    log_unless_outage(log, "Valkey has refused the note that pages are open", error)
                except OSError:
                    pass
                await asyncio.sleep(RENEW_SECONDS)

    def end(self) -> None:
        """Do nothing: the key expires by itself, and another process may still have viewers."""
