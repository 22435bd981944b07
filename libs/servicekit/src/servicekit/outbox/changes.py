"""Invalidates caches faster than events can: a short-lived Valkey key says that a subject (an object, by id) has just changed.

With OUTBOX_NOTES_CHANGES, the outbox's `publish` sets the key after the commit, and so before the writer gets its response. A
cache of a service's responses checks the key before it serves an entry. The key expires after NOTED_SECONDS, so such a cache must
not keep an entry for longer. That also limits staleness when the key is not set, because Valkey or the writer has failed.
"""

import logging
from functools import cache

from redis import RedisError

from servicekit.outbox.waking import QUIET_SECONDS, TIMEOUT_SECONDS, valkey_client
from servicekit.runtime.circuit_breaker import CircuitBreaker
from servicekit.runtime.project import valkey_url

log = logging.getLogger(__name__)
NOTED_SECONDS = 2
# All services share these keys, so they do not begin with the name of a service.
KEY_PREFIX = "changed"
_client = cache(valkey_client)


class Changes:
    """Sets and checks the keys. After an error, a circuit breaker stops calls to Valkey for QUIET_SECONDS."""

    def __init__(self) -> None:
        self._breaker = CircuitBreaker(1, QUIET_SECONDS, half_open=False)  # It opens at the first failure.

    def note(self, subject: str) -> None:
        self._send("SET", f"{KEY_PREFIX}:{subject}", "", "EX", NOTED_SECONDS)

    def is_quiet(self, subject: str) -> bool:
        """Return True only if Valkey responds and has no recent change of this subject."""
        return self._send("EXISTS", f"{KEY_PREFIX}:{subject}") == 0

    def _send(self, *command: str | int) -> object:
        """Run a command and return its result, or None if Valkey is not available."""
        url = valkey_url()
        if url is None or self._breaker.is_open():
            return None
        try:
            return _client(url, TIMEOUT_SECONDS).execute_command(*command)  # type: ignore[no-untyped-call]
        except RedisError as error:
            self._breaker.record_failure()
            log.warning("the notes about changes are not available: %s", error)
            return None


changes = Changes()
