"""Short-lived notes in Valkey that something has changed: for who keeps an answer of a service, and cannot wait for the event.

With the setting OUTBOX_NOTES_CHANGES, the subject of each event is noted after its commit, and so before its writer is answered.
A note is lost when the writer does not reach Valkey, or dies at that moment: so keep nothing for longer than NOTED_SECONDS.
"""

import logging
import time
from functools import cache

from redis import Redis, RedisError

from servicekit.outbox.waking import QUIET_SECONDS, TIMEOUT_SECONDS
from servicekit.runtime.project import valkey_url

log = logging.getLogger(__name__)
NOTED_SECONDS = 2
# The notes belong to no single service, so their keys do not begin with the name of one.
KEY_PREFIX = "changed"


class Changes:
    """The notes of all services that share a Valkey. After a failure it is left alone for a while."""

    def __init__(self) -> None:
        self._quiet_until = 0.0

    def note(self, subject: str) -> None:
        self._send("SET", f"{KEY_PREFIX}:{subject}", "", "EX", NOTED_SECONDS)

    def is_quiet(self, subject: str) -> bool:
        """Whether Valkey answers, and has no note about this subject."""
        return self._send("EXISTS", f"{KEY_PREFIX}:{subject}") == 0

    def _send(self, *command: str | int) -> object:
        """None without an answer."""
        url = valkey_url()
        if url is None or time.monotonic() < self._quiet_until:
            return None
        try:
            return _client(url).execute_command(*command)  # type: ignore[no-untyped-call]
        except RedisError as error:
            self._quiet_until = time.monotonic() + QUIET_SECONDS
            log.warning("the notes about changes are not available: %s", error)
            return None


@cache
def _client(url: str) -> Redis:
    return Redis.from_url(url, socket_timeout=TIMEOUT_SECONDS, socket_connect_timeout=TIMEOUT_SECONDS)


changes = Changes()
