"""The list of revoked tokens, which the web service writes to Valkey and every service caches in memory (ADR 0020).

A token carries its account's generation, a number that grows whenever the account's tokens are revoked. The list has the lowest
generation that is still valid for each such account. No request waits for Valkey: while it is down or has no list, the cached
list stays in force. If Valkey is restored to an older state, a process still rejects the tokens that it knew to be revoked.
A process that has never read the list cannot judge a token (`can_judge`).

After a power cut, a restore or a failover, Valkey's list may lack the newest revocations. So a list that another server process
has stored counts as missing, until the web service has stored it again.
"""

import json
import logging
import os
import threading
import time
from collections.abc import Callable, Mapping
from functools import cache

from redis import Redis, RedisError

from servicekit.config.project import valkey_url
from servicekit.runtime.environment import DEFAULT_VALKEY_URL
from servicekit.runtime.valkey import check_subscription, client_for
from servicekit.runtime.valkey_errors import is_outage, log_unless_outage
from servicekit.runtime.valkey_names import REVOKED_TOKENS, REVOKED_TOKENS_SERVER

log = logging.getLogger(__name__)
# The interval between two checks of the list by the web service, and between two attempts to reach Valkey.
INTERVAL_SECONDS = 3.0
# Changes are published on a channel with the key's name. After this long without a message the list is read anyway.
REFRESH_SECONDS = 6.0
TIMEOUT_SECONDS = 1.0
REMEMBERED_SECONDS = 7 * 86_400  # the longest lifetime of a token, and so how long a dropped revocation matters
_WEB_TOKEN_SECONDS = 60  # The lifetime of the tokens that web signs for its own requests, and gives to no client.
# Lua that sets `run_id`, which is new at each start of a server. KEYS of both scripts are the list and its server's key.
_IDENTIFY = """
local info = redis.pcall('INFO', 'server')
local run_id = type(info) == 'string' and info:match('run_id:(%x+)') or ''
"""
# At maxmemory Valkey refuses a plain SET, and revoked tokens would stay valid. A script with the flag allow-oom may still write.
# The list takes about 25 bytes for each account that had a revocation within the last week.
# An unchanged list is skipped, because Valkey would append even that write to its append-only file.
_ANNOUNCE = f"""#!lua flags=allow-oom
{_IDENTIFY}
if redis.call('GET', KEYS[1]) ~= ARGV[1] or redis.call('GET', KEYS[2]) ~= run_id then
    redis.call('MSET', KEYS[1], ARGV[1], KEYS[2], run_id)
    redis.call('PUBLISH', KEYS[1], '')
end
"""
# A list without its server's key is from release 1.4.0, or from the operator of a service that runs without web.
_READ = f"""#!lua flags=no-writes
{_IDENTIFY}
local server = redis.call('GET', KEYS[2])
if not server or server == run_id then return redis.call('GET', KEYS[1]) end
"""


@cache
def _client(url: str | None) -> Redis:
    return client_for(url or "", TIMEOUT_SECONDS)


def _runs_alone() -> bool:
    """Return whether nobody has named a Valkey for this service, so that it is part of no board and can expect no list."""
    return "VALKEY_URL" not in os.environ and valkey_url() in (None, "", DEFAULT_VALKEY_URL)


def announce(generations: Mapping[int, int]) -> None:
    """Store and publish the lowest valid generation of each user id, even if Valkey is full. Raises RedisError if that fails."""
    value = json.dumps(generations, sort_keys=True)
    _client(valkey_url()).eval(_ANNOUNCE, 2, REVOKED_TOKENS, REVOKED_TOKENS_SERVER, value)


class Revocations:
    """The list as this process last read it."""

    def __init__(self) -> None:
        self._generations: dict[int, int] = {}
        # Revocations that a later list has lowered or omitted: user id -> (former lowest generation, Unix time of the change).
        self._dropped: dict[int, tuple[int, float]] = {}
        self._is_failing = False
        # Whether the last attempt found no list, in which case this process may have missed a revocation.
        self.is_in_doubt = False
        self._awaits_first_list = False

    def can_judge(self, lifetime_seconds: int) -> bool:
        """Return whether `is_revoked` may be trusted for a token with this lifetime.

        Before the first list, that holds only for the short-lived tokens with which web calls the services. Web checks their
        account in its database for each request, so members can still use the pages while Valkey is down.
        """
        return not self._awaits_first_list or lifetime_seconds <= _WEB_TOKEN_SECONDS

    def fall_back_on(self, read_list: Callable[[], dict[int, int]]) -> None:
        """Take the first list from another source if Valkey has not given one."""
        if self._awaits_first_list:
            self._replace(read_list())

    def is_revoked(self, user_id: int, generation: int, issued_at: float = 0.0) -> bool:
        """Return whether a token with this generation, issued at this Unix time, is revoked."""
        if generation < self._generations.get(user_id, 0):
            return True
        lowest, dropped_at = self._dropped.get(user_id, (0, 0.0))
        # Tokens issued after the drop are valid: a restored database may really have a lower generation.
        return generation < lowest and issued_at <= dropped_at

    def refresh(self) -> None:
        """Read the list. An outage is logged once, and any other failure each time."""
        try:
            value = _client(valkey_url()).eval(_READ, 2, REVOKED_TOKENS, REVOKED_TOKENS_SERVER)
            if isinstance(value, bytes):
                self._replace({int(user_id): int(lowest) for user_id, lowest in json.loads(value).items()})
        except (RedisError, ValueError, TypeError, AttributeError) as error:
            if not is_outage(error):
                log.exception("the list of revoked tokens in Valkey is unusable, so the last one stays in force")
            elif not self._is_failing:
                log.warning("failed to read the revoked tokens, the last list stays in force: %s", error)
            self._is_failing = self.is_in_doubt = True
        else:
            self._is_failing, self.is_in_doubt = False, value is None

    def _replace(self, generations: dict[int, int]) -> None:
        """Put a new list in force, and remember in `_dropped` the revocations that it lowers or omits."""
        now = time.time()
        dropped = {user: (lowest, since) for user, (lowest, since) in self._dropped.items() if now - since < REMEMBERED_SECONDS}
        for user_id, lowest in self._generations.items():
            if generations.get(user_id, 0) < lowest:
                former_lowest, _ = dropped.get(user_id, (0, 0.0))
                dropped[user_id] = max(lowest, former_lowest), now
        self._dropped, self._generations = dropped, generations
        self._awaits_first_list = False

    def follow(self) -> None:
        """Read the list now, before the first request, and after each change until the process ends."""
        self._awaits_first_list = not _runs_alone()
        self.refresh()
        threading.Thread(target=self._keep_reading, name="revocations", daemon=True).start()

    def _keep_reading(self) -> None:
        while True:
            try:
                self._read_after_each_change()
            except RedisError as error:  # `refresh` logs an outage.
                log_unless_outage(log, "Valkey has refused the subscription to revoked tokens", error)
            time.sleep(INTERVAL_SECONDS)
            self.refresh()

    def _read_after_each_change(self) -> None:
        with _client(valkey_url()).pubsub() as changes:  # type: ignore[no-untyped-call]
            changes.subscribe(REVOKED_TOKENS)
            while True:
                # The subscription's confirmation also counts as a message, so changes from before it are read too.
                if changes.get_message(timeout=INTERVAL_SECONDS if self._is_failing else REFRESH_SECONDS) is None:
                    check_subscription(changes)
                self.refresh()


known = Revocations()  # the one instance that the whole process shares


def follow() -> None:
    """Load the list, and keep it current in a thread. `startup` calls this once in each process of a server."""
    known.follow()
