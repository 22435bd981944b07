"""Creates Valkey clients from a URL that names either one server, or the Sentinels that know the current primary.

    redis://[[user]:password@]host:6379/0
    redis+sentinel://[[user]:password@]host1:26379,host2:26379/NAME/0[?sentinel_password=...]

`rediss` in place of `redis` means TLS. A client asks the Sentinels whenever it connects, so a failover looks like a short outage.
"""

import re
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, cast
from urllib.parse import unquote, urlsplit

from redis import VERSION, Redis, exceptions
from redis.backoff import NoBackoff
from redis.client import PubSub
from redis.connection import parse_url
from redis.retry import Retry
from redis.sentinel import MasterNotFoundError, Sentinel, SentinelConnectionPool

SENTINEL_SCHEMES = ("redis+sentinel://", "rediss+sentinel://")
SCHEMES = ("redis://", "rediss://", "valkey://", "valkeys://", "unix://", *SENTINEL_SCHEMES)
SENTINEL_PORT = 26379
SENTINEL_TIMEOUT_SECONDS = 0.5
# By default redis-py tells the server its version, which it parses from its package's metadata for each new connection. That
# takes milliseconds, and 2 MB in each process.
WITHOUT_DRIVER_INFO: dict[str, Any] = {"driver_info": None} if VERSION >= (8,) else {}
# The groups are the scheme, the login, the Sentinels' addresses, the primary's name, the database number and the query.
_SENTINEL_URL = re.compile(r"(rediss?)\+sentinel://([^/?#]*@)?([^/?#@]+)/([^/?#@]+)(/[0-9]*)?(\?[^#]*)?")


@dataclass(frozen=True)
class SentinelUrl:
    """The parts of a Sentinel URL. `options` are redis-py's arguments for the primary, `sentinel_options` for the Sentinels."""

    sentinels: list[tuple[str, int]]
    name: str
    options: dict[str, Any]
    sentinel_options: dict[str, Any]

    @classmethod
    def parse(cls, url: str) -> "SentinelUrl":
        """Raises ValueError if the URL is malformed."""
        if (match := _SENTINEL_URL.fullmatch(url)) is None:
            raise ValueError("not a Sentinel URL")
        scheme, login, hosts, name, database, query = match.groups("")
        addresses = [urlsplit(f"//{host}") for host in hosts.split(",")]
        if not all(address.hostname and address.port != 0 for address in addresses):
            raise ValueError("a Sentinel lacks its host or port")
        options = parse_url(f"redis://{login}{database}{query}")  # type: ignore[no-untyped-call]
        if scheme == "rediss":
            options["ssl"] = True
        sentinel_options = {
            "username": options.pop("sentinel_username", None),
            "password": options.pop("sentinel_password", None),
            "socket_timeout": SENTINEL_TIMEOUT_SECONDS,
            "socket_connect_timeout": SENTINEL_TIMEOUT_SECONDS,
        } | {key: value for key, value in options.items() if key.startswith(("ssl", "socket_"))}
        sentinels = [(address.hostname or "", address.port or SENTINEL_PORT) for address in addresses]
        return cls(sentinels, unquote(name), options, sentinel_options)

    def client(self, sentinel_class: Any, client_class: Any, retry_class: Any, options: dict[str, Any]) -> Any:
        """Return a client of the primary, built from either the synchronous or the asyncio classes of redis-py."""
        # By default redis-py would retry a dead Sentinel for seconds before it asks the next one.
        sentinel = sentinel_class(self.sentinels, sentinel_kwargs=self.sentinel_options | {"retry": retry_class(NoBackoff(), 0)})
        return sentinel.master_for(self.name, client_class, **options | self.options)


class _SentinelClient(Redis):
    def close(self) -> None:
        """Also close the connections to the Sentinels, which redis-py leaves open."""
        super().close()
        pool: Any = self.connection_pool
        for sentinel in pool.sentinel_manager.sentinels:
            sentinel.close()


def with_redis_scheme(url: str) -> str:
    """Replace valkey:// and valkeys://, which redis-py refuses. A project may share VALKEY_URL with Valkey's own client."""
    return re.sub(r"^valkey", "redis", url)


def client_for(url: str, timeout_seconds: float, **options: Any) -> Redis:
    """Return a client that connects at its first command. `options` are redis-py's, and those in the URL take precedence."""
    options |= WITHOUT_DRIVER_INFO | {"socket_timeout": timeout_seconds, "socket_connect_timeout": timeout_seconds}
    if not url.startswith(SENTINEL_SCHEMES):
        return Redis.from_url(with_redis_scheme(url), **options)
    return cast("Redis", SentinelUrl.parse(url).client(Sentinel, _SentinelClient, Retry, options))


def check_subscription(subscription: PubSub) -> None:
    """Raise redis-py's ConnectionError if the Sentinels have replaced the server of this subscription.

    A subscriber only reads, so it cannot tell a quiet channel from a primary that hangs. Call this after some silence.
    """
    pool: Any = subscription.connection_pool
    connection: Any = subscription.connection
    if isinstance(subscription.connection_pool, SentinelConnectionPool):
        with suppress(MasterNotFoundError):
            if pool.get_master_address() != (connection.host, connection.port):
                raise exceptions.ConnectionError("Valkey has a new primary")
