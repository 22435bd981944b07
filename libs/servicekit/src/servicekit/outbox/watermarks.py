"""Keeps each outbox's watermark in Valkey: the time before which all of its events have reached Kafka.

A consumer at the end of the log cannot tell an idle publisher from one whose relay has stopped. With OUTBOX_NOTES_CHANGES the
relay advances the watermark while it works, also when it is idle, so an old watermark means that events may be waiting.
"""

import logging
import time
from functools import cache
from typing import Any

from redis import RedisError

from servicekit.config.project import valkey_url
from servicekit.outbox.waking import QUIET_SECONDS, TIMEOUT_SECONDS, valkey_client
from servicekit.runtime.circuit_breaker import CircuitBreaker
from servicekit.runtime.valkey_errors import is_outage
from servicekit.runtime.valkey_names import OUTBOX_WATERMARK

log = logging.getLogger(__name__)
# With the flag allow-oom the script may write while Valkey is full.
_SET = """#!lua flags=allow-oom
redis.call('SET', KEYS[1], ARGV[1])
"""
_client = cache(valkey_client)


class Watermarks:
    """Writes and reads watermarks, which are Unix times in seconds. An error of Valkey is not raised."""

    def __init__(self) -> None:
        self._breaker = CircuitBreaker(1, QUIET_SECONDS, half_open=False)
        self._cached: dict[str, float] = {}

    def store(self, service: str, watermark: float) -> None:
        self._send("EVAL", _SET, 1, OUTBOX_WATERMARK.format(service=service), watermark)

    def is_recent(self, service: str, seconds: float) -> bool:
        """Whether the service is known to have sent all events that are older than `seconds`.

        What a watermark says stays true, so Valkey is asked only when the cached one is too old.
        """
        if self._cached_age(service) > seconds:
            self._cached[service] = float(self._send("GET", OUTBOX_WATERMARK.format(service=service)) or 0)
        return self._cached_age(service) <= seconds

    def _cached_age(self, service: str) -> float:
        # `abs` keeps a clock that was set back from making a watermark look recent.
        return abs(time.time() - self._cached.get(service, 0))

    def _send(self, *command: str | float) -> Any:
        url = valkey_url()
        if not url or self._breaker.is_open():
            return None
        try:
            return _client(url, TIMEOUT_SECONDS).execute_command(*command)  # type: ignore[no-untyped-call]
        except RedisError as error:
            if is_outage(error):
                self._breaker.record_failure()
                log.debug("the outbox's watermark is not available: %s", error)
            else:
                log.exception("Valkey has refused a command for the outbox's watermark")
            return None
