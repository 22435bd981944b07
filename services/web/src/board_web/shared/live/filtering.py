"""Removes private posts from the live update messages just before each is sent to a browser (docs/private.md).

An event stream can outlive the permissions with which it was opened. So the policy is checked for every message, and the viewer's
session whenever a message has something that a guest would not get. Each message is filtered once for each audience (everybody,
members or staff).
"""

import asyncio
import json
import math
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from board_rules.reading.lease import lease
from board_rules.reading.policy import EVERYBODY, audience_of
from cachetools import TTLCache
from servicekit.rest.problems import Unavailable
from servicekit.serving.asgi import Scope

from board_web.shared.live.badges import NotKnown, user_of
from board_web.shared.live.feed import DATA, encode

SESSION_SECONDS = 5.0  # How long a session is trusted before it is read again.
# The lifetime and size of the cache of filtered messages. It only has to last until all viewers have got one broadcast.
SHARED_SECONDS, SHARED_MAX = 0.25, 64
TIMEOUT_SECONDS = 3.0
# Refreshing the cached policy (`lease`) may call the article service, which must not block the event loop.
_threads = ThreadPoolExecutor(2, thread_name_prefix="rights of streams")


class NotAdmitted(Exception):
    """The site is for members only, and the viewer is a guest."""


class Filtered(NamedTuple):
    """A message as one audience gets it. `is_emptied` means that all its posts were private, and it has no badge count."""

    message: bytes
    is_emptied: bool = False
    brokers: object = None  # The state of the Kafka brokers, which every update carries beside its posts.


def _filter(message: bytes, audience: str) -> Filtered | None:
    """Filter a message. Return None if the audience may not read the site. Raises Unavailable if the policy is unknown."""
    permissions = lease.scope(audience)  # What this audience may read, by the cached reading policy.
    if not permissions.may_enter:
        return None
    if not message.startswith(DATA):  # A keepalive.
        return Filtered(message)
    update = json.loads(message.removeprefix(DATA))
    articles = update["articles"] or {}
    readable_ids = permissions.readable(articles)
    if len(readable_ids) < len(articles):
        message = encode(update | {"articles": {key: facts for key, facts in articles.items() if key in readable_ids}})
    is_emptied = bool(articles) and not readable_ids and "member" not in update  # "member" comes with a notification count.
    return Filtered(message, is_emptied, update["brokers"])


class SharedFilter:
    """Filters messages for all streams of one event loop."""

    def __init__(self) -> None:
        self._results = TTLCache[tuple[bytes, str], asyncio.Task[Filtered | NotKnown | None]](SHARED_MAX, SHARED_SECONDS)

    async def apply(self, message: bytes, audience: str) -> Filtered | NotKnown | None:
        """Return the cached result of `_filter`, or NotKnown if the policy cannot be determined."""
        task = self._results.get((message, audience))
        if task is None:
            task = self._results[message, audience] = asyncio.create_task(self._run(message, audience))
        return await asyncio.shield(task)  # A stream that ends must not cancel the task that other streams wait for.

    async def _run(self, message: bytes, audience: str) -> Filtered | NotKnown | None:
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                return await asyncio.get_running_loop().run_in_executor(_threads, _filter, message, audience)
        except (Unavailable, TimeoutError):
            return NotKnown()


class StreamFilter:
    """Filters the messages of one stream."""

    def __init__(self, shared: SharedFilter, scope: Scope) -> None:
        self._shared = shared
        self._scope = scope
        self._audience, self._trusted_until = EVERYBODY, -math.inf
        self._brokers: object = None  # The brokers' state that this viewer was last sent.

    async def apply(self, message: bytes) -> bytes:
        """Return what the viewer may read of a message. That is empty if the message would only reveal private activity.

        Raises NotAdmitted if the viewer may not read the site, and NotKnown if that cannot be determined.
        """
        result = await self._shared.apply(message, EVERYBODY)  # Try as a guest first, which needs no session lookup.
        if not isinstance(result, Filtered) or result.message != message:  # A guest would not get all of it.
            result = await self._shared.apply(message, await self._current_audience())
        if not isinstance(result, Filtered):
            raise NotAdmitted if result is None else NotKnown
        if result.is_emptied and result.brokers == self._brokers:  # Nothing new is left for this viewer.
            return b""
        if result.brokers is not None:
            self._brokers = result.brokers
        return result.message

    async def _current_audience(self) -> str:
        if (now := time.monotonic()) >= self._trusted_until:
            self._audience, self._trusted_until = audience_of(await user_of(self._scope)), now + SESSION_SECONDS
        return self._audience
