"""Announces in Valkey the revision of the reading policy (who may read which board), and whether anything is private.

The article service announces. Other processes cache the policy for a few seconds (see `lease`), and refresh it at once after an
announcement. While the article service is down, the announcement "public" also keeps the site readable. An outdated "public"
would expose private posts, so it is trusted only on the Valkey process that stored it, and only if that has had no replica since.
So it is not trusted after a restart, a restore or a failover, nor on a primary that was replaced (ADR 0099).
"""

import logging
import threading
import time
from collections.abc import Callable
from functools import cache
from typing import Any

from redis import Redis, RedisError
from servicekit.config.project import valkey_url
from servicekit.runtime.valkey import SENTINEL_SCHEMES, check_subscription, client_for
from servicekit.runtime.valkey_errors import log_unless_outage, raise_unless_outage

from board_rules.reading.policy import Policy
from board_rules.valkey_names import READING, READING_CLOSING, READING_SERVER

log = logging.getLogger(__name__)
# "Closing" means making something private. This is the lifetime of the key that announces it.
CLOSING_SECONDS = 30
TIMEOUT_SECONDS, CLOSING_TIMEOUT_SECONDS = 0.25, 1.0
RETRY_SECONDS, SILENCE_SECONDS = 5.0, 60.0  # How long `listen` waits after a failed and after a successful renewal.
# Lua that sets `identity` to run_id (new at each start) plus master_replid (new when the server changes its role or drops its
# replication backlog). It is empty if the server refuses INFO, is a replica, or has a backlog, which its first replica creates.
_IDENTIFY = """
local info, identity = redis.pcall('INFO', 'server', 'replication'), ''
if type(info) == 'string' and info:find('role:master', 1, true) and info:find('repl_backlog_active:0', 1, true) then
    local run, history = info:match('run_id:(%x+)'), info:match('master_replid:(%x+)')
    identity = run and history and run .. history or ''
end
"""
# KEYS are READING, READING_CLOSING and READING_SERVER. ARGV are the value, the condition ("closing", "unless closing" or
# "always") and CLOSING_SECONDS. With the flag allow-oom the script may write while Valkey is full.
_ANNOUNCE = f"""#!lua flags=allow-oom
if ARGV[2] == 'closing' then
    redis.call('SET', KEYS[2], '', 'EX', ARGV[3])
elseif ARGV[2] == 'unless closing' and redis.call('EXISTS', KEYS[2]) == 1 then
    return
end
if redis.call('GET', KEYS[1]) ~= ARGV[1] then
    redis.call('SET', KEYS[1], ARGV[1])
    redis.call('PUBLISH', KEYS[1], '')
end
{_IDENTIFY}
if redis.call('GET', KEYS[3]) ~= identity then
    redis.call('SET', KEYS[3], identity)
end
"""
# Returns the announcement, and whether this same server process has stored it. KEYS are READING and READING_SERVER.
_READ = f"""#!lua flags=no-writes
{_IDENTIFY}
return {{redis.call('GET', KEYS[1]), identity ~= '' and redis.call('GET', KEYS[2]) == identity}}
"""
_repeating = threading.Lock()  # Held while the thread of `repeat` runs.


@cache
def _client(url: str | None, timeout_seconds: float = TIMEOUT_SECONDS) -> Redis:
    return client_for(url or "", timeout_seconds)


def announce_closing() -> bool:
    """Announce, before the commit, that something becomes private. Return False if Valkey is down."""
    return _send(_client(valkey_url(), CLOSING_TIMEOUT_SECONDS), "private", "closing")


def announce(policy: Policy, *, may_be_outdated: bool = False) -> None:
    """Store and publish the announcement if it has changed. A failure is only logged, since cached policies expire anyway."""
    value = f"{'public' if policy.is_public else 'private'} {policy.revision}"
    # A "public" that may be outdated must not overwrite the "private" of a transaction that is about to commit.
    _send(_client(valkey_url()), value, "unless closing" if may_be_outdated and policy.is_public else "always")


def _send(client: Redis, value: str, condition: str) -> bool:
    try:
        client.eval(_ANNOUNCE, 3, READING, READING_CLOSING, READING_SERVER, value, condition, str(CLOSING_SECONDS))
    except RedisError as error:
        if condition == "closing":  # Nothing is committed yet, so the request may fail.
            raise_unless_outage(error)
        log_unless_outage(log, "Valkey has refused the announcement of the reading policy", error)
        log.debug("the reading policy was not announced: %s", error)
        return False
    return True


def repeat(policy: Policy) -> None:
    """Announce in a background thread, unless one is still running, so that a hanging Valkey does not delay the caller."""

    def run() -> None:
        try:
            announce(policy, may_be_outdated=True)
        finally:
            _repeating.release()

    if _repeating.acquire(blocking=False):
        threading.Thread(target=run, name="announce", daemon=True).start()


def says_public() -> bool | None:
    """Whether the announcement says that nothing is private. None if there is none, or if its "public" may be outdated."""
    url = valkey_url() or ""
    # Sentinels can promote a replica that the primary has long forgotten, unnoticed by `identity`. So nothing is trusted there.
    if url.startswith(SENTINEL_SCHEMES):
        return None
    try:
        reply: Any = _client(url).eval(_READ, 2, READING, READING_SERVER)
    except RedisError as error:
        log_unless_outage(log, "the announcement of the reading policy cannot be read", error)
        return None
    value, is_current = reply
    if value and not value.startswith(b"public"):
        return False
    return True if value and is_current else None


def listen(renew: Callable[[], bool]) -> None:
    """Call `renew` after each announcement, for ever. While it returns False or Valkey is down, call it every few seconds."""
    while True:
        try:
            _renew_after_each_announcement(renew)
        except RedisError as error:
            log_unless_outage(log, "Valkey has refused the subscription to the reading policy", error)
        renew()
        time.sleep(RETRY_SECONDS)


def _renew_after_each_announcement(renew: Callable[[], bool]) -> None:
    with _client(valkey_url()).pubsub() as changes:  # type: ignore[no-untyped-call]
        changes.subscribe(READING)
        # The confirmation of the subscription also triggers `renew`, so a change before it is not missed.
        is_renewed = False
        while True:
            if changes.get_message(timeout=SILENCE_SECONDS if is_renewed else RETRY_SECONDS) is None:
                check_subscription(changes)  # raises RedisError if the Sentinels have replaced this server
            is_renewed = renew()
