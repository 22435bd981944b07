"""Creates asyncio clients for Valkey from the URL of one server or of its Sentinels, like `servicekit.runtime.valkey`."""

import asyncio
from contextlib import suppress
from typing import Any, cast

from redis import exceptions
from redis.asyncio import Redis
from redis.asyncio.client import PubSub
from redis.asyncio.retry import Retry
from redis.asyncio.sentinel import MasterNotFoundError, Sentinel, SentinelConnectionPool

from servicekit.runtime.valkey import SENTINEL_SCHEMES, WITHOUT_DRIVER_INFO, SentinelUrl, with_redis_scheme


class _SentinelClient(Redis):
    async def aclose(self, close_connection_pool: bool | None = None) -> None:
        """Also close the connections to the Sentinels, which redis-py leaves open."""
        await super().aclose(close_connection_pool)
        pool: Any = self.connection_pool
        for sentinel in pool.sentinel_manager.sentinels:
            await sentinel.aclose()


def client_for(url: str, timeout_seconds: float, **options: Any) -> Redis:
    """Return a client that connects at its first command. `options` are redis-py's, and those in the URL take precedence."""
    options |= WITHOUT_DRIVER_INFO | {"socket_timeout": timeout_seconds, "socket_connect_timeout": timeout_seconds}
    if not url.startswith(SENTINEL_SCHEMES):
        return Redis.from_url(with_redis_scheme(url), **options)
    return cast("Redis", SentinelUrl.parse(url).client(Sentinel, _SentinelClient, Retry, options))


async def check_subscription(subscription: PubSub) -> None:
    """Raise redis-py's ConnectionError if the Sentinels have replaced the server of this subscription."""
    pool: Any = subscription.connection_pool
    connection: Any = subscription.connection
    if isinstance(subscription.connection_pool, SentinelConnectionPool):
        with suppress(MasterNotFoundError):
            if await pool.get_master_address() != (connection.host, connection.port):
                raise exceptions.ConnectionError("Valkey has a new primary")


def raise_if_cancelled() -> None:
    """Raise CancelledError if the current task was cancelled during a command. Call it after each command of a long-lived task.

    redis-py sends with `asyncio.wait_for`, which in Python 3.11 swallows a cancellation that arrives just as the send ends.
    """
    task = asyncio.current_task()
    if task is not None and task.cancelling():
        raise asyncio.CancelledError
