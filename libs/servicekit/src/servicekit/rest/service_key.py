"""A shared secret with which a service reads from another one on its own behalf, without a user's token.

The first process that needs the key creates it in Valkey. That is safe, because whoever can read Valkey can already read the
services' read models there. Deleting the key rotates it. What the key allows is up to the service that receives it.
"""

import logging
import secrets
import time
from functools import cache

from redis import RedisError

from servicekit.config.project import valkey_url
from servicekit.runtime.circuit_breaker import CircuitBreaker
from servicekit.runtime.valkey import client_for
from servicekit.runtime.valkey_errors import is_outage
from servicekit.runtime.valkey_names import SERVICE_KEY

log = logging.getLogger(__name__)
HEADER, META_NAME = "X-Service-Key", "HTTP_X_SERVICE_KEY"
# Passed as `authorization` to the HTTP client for other services (`Neighbours`), this word stands for the key.
AS_SERVICE = "service"
TIMEOUT_SECONDS = 0.5
# How long the key is cached, and how long the circuit breaker stays open in an outage of Valkey.
CACHED_SECONDS = 2.0
# With the flag allow-oom the script may write while Valkey is full.
GET_OR_CREATE = """#!lua flags=allow-oom
return redis.call('SET', KEYS[1], ARGV[1], 'NX', 'GET') or ARGV[1]
"""


class _Stored:
    """A copy of the key in Valkey. It stays valid during an outage. Until the first read it is random, and matches nothing."""

    def __init__(self, url: str | None) -> None:
        self._client = client_for(url, TIMEOUT_SECONDS, decode_responses=True) if url else None
        self._key = secrets.token_urlsafe()
        self._cached_until = 0.0
        self._breaker = CircuitBreaker(1, CACHED_SECONDS, half_open=False)

    def read(self) -> str:
        if self._client is not None and not self._breaker.is_open():
            try:
                self._key = str(self._client.eval(GET_OR_CREATE, 1, SERVICE_KEY, secrets.token_urlsafe()))
                self._cached_until = time.monotonic() + CACHED_SECONDS
            except RedisError as error:
                if is_outage(error):
                    self._breaker.record_failure()
                else:
                    log.exception("Valkey has refused to read the service key")  # Background threads read it too.
        return self._key

    def matches(self, sent: bytes) -> bool:
        matches_cache = time.monotonic() < self._cached_until and secrets.compare_digest(sent, self._key.encode())
        return matches_cache or secrets.compare_digest(sent, self.read().encode())  # Reread: the key may have been rotated.


_stored = cache(_Stored)  # one instance for each Valkey URL


def load() -> None:
    """Read the key now, so that this process has it during an outage of Valkey. This is a function for SERVER_HOOKS."""
    _stored(valkey_url()).read()


def headers() -> dict[str, str]:
    """Return the headers that identify a request as a service's."""
    return {HEADER: _stored(valkey_url()).read()}


def headers_for(authorization: str) -> dict[str, str]:
    """Return the headers for "service" (the key), "service <a user's Authorization value>" (both), or a user's value alone."""
    first_word, _, user_authorization = authorization.partition(" ")
    if first_word != AS_SERVICE:
        return {"Authorization": authorization}
    return headers() | ({"Authorization": user_authorization} if user_authorization else {})


def is_valid(sent: str) -> bool:
    return _stored(valkey_url()).matches(sent.encode())
