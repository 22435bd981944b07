"""Invalidates caches faster than events can, by publishing on the feed of changes (`servicekit.runtime.change_feed`).

With OUTBOX_NOTES_CHANGES, the outbox's `publish` notes the event's subject (an object, by id) after the commit, and so before
the writer gets its response. A note is lost if Valkey or the writer fails, so a cache must also limit the age of its entries.

A note also sets a key that expires after NOTED_SECONDS. A cache that does not follow the feed can check it with `is_quiet`.
"""

import logging
import time
from functools import cache

from redis import RedisError, exceptions

from servicekit.config.project import service_name, valkey_url
from servicekit.outbox.waking import QUIET_SECONDS, TIMEOUT_SECONDS, relay_channel, valkey_client
from servicekit.runtime import change_feed
from servicekit.runtime.circuit_breaker import CircuitBreaker
from servicekit.runtime.valkey_errors import is_outage
from servicekit.runtime.valkey_names import CHANGES_CHANNEL, RECENT_CHANGE

log = logging.getLogger(__name__)
NOTED_SECONDS = 2
# One round trip does all of this. A full Valkey refuses the key, and `pcall` lets the script go on.
# ARGV are NOTED_SECONDS, the feed's channel, its message, and optionally the channel of a relay to wake.
_NOTE = """
redis.pcall('SET', KEYS[1], '', 'EX', ARGV[1])
redis.call('PUBLISH', ARGV[2], ARGV[3])
if ARGV[4] then redis.call('PUBLISH', ARGV[4], '') end
return 1
"""
_client = cache(valkey_client)


class Changes:
    """Sends the notes. In an outage, a circuit breaker stops calls to Valkey for QUIET_SECONDS.

    A refused connection delays nobody, and leaves it closed. So no note is left out once a restarted Valkey is back.
    """

    def __init__(self) -> None:
        self._breaker = CircuitBreaker(1, QUIET_SECONDS, half_open=False)  # It opens at the first failure.
        self._is_failing = False

    def note(self, subject: str, *, wakes_relay: bool = False) -> bool:
        """Tell the caches that this subject has changed, and wake the relay if asked to. Return whether Valkey has done so."""
        message = change_feed.encode([change_feed.of_subject(subject), change_feed.of_publisher(service_name())])
        key = RECENT_CHANGE.format(subject=subject)
        channels_to_wake = [relay_channel()] if wakes_relay else []
        return self.send("EVAL", _NOTE, 1, key, NOTED_SECONDS, CHANGES_CHANNEL, message, *channels_to_wake) == 1

    def invalidate(self, *groups: str) -> None:
        """Tell the caches to drop these groups. Call it after the commit of a change that has no event."""
        self.send("PUBLISH", CHANGES_CHANNEL, change_feed.encode(groups))

    def is_quiet(self, subject: str) -> bool:
        """Return True only if Valkey responds and has no recent change of this subject."""
        return self.send("EXISTS", RECENT_CHANGE.format(subject=subject)) == 0

    def send(self, *command: str | int) -> object:
        """Run a command and return its result, or None if it fails."""
        url = valkey_url()
        if url is None or self._breaker.is_open():
            return None
        began = time.monotonic()
        try:
            result = _client(url, TIMEOUT_SECONDS).execute_command(*command)  # type: ignore[no-untyped-call]
        except RedisError as error:
            if not is_outage(error):
                log.exception("Valkey has refused a note about changes")  # The caller's write is already committed.
                return None
            is_restarting = isinstance(error, exceptions.ConnectionError) and time.monotonic() - began < TIMEOUT_SECONDS
            if not is_restarting:
                self._breaker.record_failure()
            if not self._is_failing:
                log.warning("the notes about changes are not available: %s", error)
            self._is_failing = True
            return None
        self._is_failing = False
        return result


changes = Changes()
"""The process's instance of `Changes`."""
