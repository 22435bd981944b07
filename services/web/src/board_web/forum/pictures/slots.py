"""Concurrency limits for uploads, with a total and a share for each member, so that one member cannot starve the others."""

import asyncio
import threading
from collections import Counter
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from weakref import WeakValueDictionary

from board_web.forum.pictures.refusals import NotTaken

RETRY_SECONDS = 5  # The Retry-After of a rejected upload.
QUEUE_SECONDS = 120.0


class Slots:
    """Allows `total` concurrent holders, and `each` of them for one member. It rejects further ones without waiting."""

    def __init__(self, *, total: int, each: int) -> None:
        self._total, self._each = total, each
        self._taken = Counter[int]()
        self._lock = threading.Lock()

    @contextmanager
    def take(self, user_id: int) -> Iterator[None]:
        """Hold a slot during the block. Raises NotTaken if none is free."""
        with self._lock:
            if self._taken.total() >= self._total or self._taken[user_id] >= self._each:
                raise NotTaken("busy", RETRY_SECONDS)
            self._taken[user_id] += 1
        try:
            yield
        finally:
            with self._lock:
                self._taken -= Counter([user_id])  # Counter's subtraction also drops the entries that reach zero.


class FairQueue:
    """Like Slots, but a request waits for its slot, in the event loop and without a thread or database connection."""

    def __init__(self, *, total: int, each: int) -> None:
        self._all, self._each = asyncio.Semaphore(total), each
        self._by_member = WeakValueDictionary[int, asyncio.Semaphore]()

    @asynccontextmanager
    async def take(self, user_id: int) -> AsyncIterator[None]:
        """Hold a slot during the block. Raises NotTaken if none is free within QUEUE_SECONDS."""
        own = self._by_member.setdefault(user_id, asyncio.Semaphore(self._each))
        async with AsyncExitStack() as held:
            try:
                async with asyncio.timeout(QUEUE_SECONDS):
                    # The member's own limit comes first, so that a whole album does not queue ahead of everybody else.
                    await held.enter_async_context(own)
                    await held.enter_async_context(self._all)
            except TimeoutError:
                raise NotTaken("busy", RETRY_SECONDS) from None
            yield
