"""Connects to the board's Valkey, also through Sentinel, and reads the service key: the secret for reading private boards."""

import secrets
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, unquote, urlencode, urlsplit

from redis import Redis, RedisError, Sentinel
from servicekit.runtime.valkey_errors import is_outage
from servicekit.runtime.valkey_names import SERVICE_KEY

from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.services import SERVICES

TIMEOUT_SECONDS = 2.0
SENTINEL_PORT = 26379
# Returns the stored key, or else stores and returns ARGV[1], even when Valkey is out of memory (`servicekit.rest.service_key`).
_GET_OR_CREATE = """#!lua flags=allow-oom
return redis.call('SET', KEYS[1], ARGV[1], 'NX', 'GET') or ARGV[1]
"""


def connect(url: str, password_file: str, timeout_seconds: float) -> Redis:
    """Return a client of one server. Raises OSError if there is a password file and it cannot be read."""
    password = Path(password_file).read_text("utf-8-sig").strip() if password_file else ""
    return Redis.from_url(url, password=password or None, socket_timeout=timeout_seconds, socket_connect_timeout=timeout_seconds)


def service_key(layout: Layout) -> str | None:
    """Return the key with which a request reads all boards, or None if Valkey is down. Raises CliError if it refuses."""
    env = layout.service_env(SERVICES["article"])
    try:
        with connect(server_urls(env["VALKEY_URL"])[0], env.get("VALKEY_PASSWORD_FILE", ""), TIMEOUT_SECONDS) as client:
            key: Any = client.eval(_GET_OR_CREATE, 1, SERVICE_KEY, secrets.token_urlsafe())
    except RedisError as error:
        if not is_outage(error):
            raise CliError(f"Valkey has refused to read the service key: {error}") from error
        return None
    except OSError:
        return None
    return str(key, "ascii")


def with_address(url: str, host: str, port: int) -> str:
    """Return the URL of another server that has the same login and options."""
    parts = urlsplit(url)
    login, at, _ = parts.netloc.rpartition("@")
    return f"{parts.scheme}://{login}{at}{f'[{host}]' if ':' in host else host}:{port}{parts.path}?{parts.query}"


class _SentinelWithDead(Sentinel):
    """Lists all replicas, where redis-py skips the unreachable ones."""

    def filter_slaves(self, slaves: Any) -> list[tuple[str, int]]:
        return [(replica["ip"], replica["port"]) for replica in slaves]


def server_urls(url: str, *, with_dead: bool = False) -> list[str]:
    """Return the URL itself, or for a Sentinel URL the URLs of the primary and its live replicas.

    `with_dead` adds unreachable replicas. Raises RedisError if no Sentinel knows a primary. The services validate the URL with
    `servicekit.runtime.valkey.SentinelUrl`, which this package may not import; that module's tests check that both agree.
    """
    parts = urlsplit(url)
    scheme, _, kind = parts.scheme.partition("+")  # redis+sentinel://login@host1,host2/name/database?options
    if kind != "sentinel":
        return [url]
    login, at, hosts = parts.netloc.rpartition("@")
    name, _, database = parts.path.removeprefix("/").partition("/")
    name = unquote(name)
    options = dict(parse_qsl(parts.query))
    sentinel_login = {key: options.pop(f"sentinel_{key}", None) for key in ("username", "password")}
    query = urlencode(options)
    sentinel: Any = (_SentinelWithDead if with_dead else Sentinel)([])  # type: ignore[no-untyped-call]
    with ExitStack() as clients:
        for host in hosts.split(","):
            client = Redis.from_url(
                f"{scheme}://{host}?{query}", port=SENTINEL_PORT, socket_timeout=TIMEOUT_SECONDS, **sentinel_login
            )
            sentinel.sentinels.append(clients.enter_context(client))
        servers = [sentinel.discover_master(name), *sentinel.discover_slaves(name)]
    return [with_address(f"{scheme}://{login}{at}{hosts}/{database}?{query}", host, port) for host, port in servers]
