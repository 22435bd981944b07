"""Publishes each member's badge (the count of unseen notifications) in Valkey, where the web service reads it.

Invariant: an older count never replaces a newer one. A publisher first takes a sequence number and then counts, and Valkey keeps
the count with the highest number. That publisher began last, so it has seen every change that the other publishers report.
"""

import logging
import threading
from collections.abc import Collection
from functools import cache, partial

from board_rules.valkey_names import UNREAD_THREADS, UNSEEN_COUNTS
from django.conf import settings
from django.db import transaction
from django.db.models import QuerySet
from redis import Redis, RedisError
from servicekit.rest.problems import Unavailable
from servicekit.runtime.outages import log_failure
from servicekit.runtime.valkey import client_for
from servicekit.runtime.valkey_errors import raise_unless_outage

from notification import selectors
from notification.models import Notification
from notification.valkey_names import ALIVE, MEMBER_SEQUENCES, SEQUENCE, WORKERS

log = logging.getLogger(__name__)
# Each member has a Bloom filter of the posts with unread notifications. It is an integer whose bit
# `article id % FILTER_BITS` is set for each. A post's page asks this service to mark notifications read only if its bit is set.
FILTER_BITS = 509
CURRENT, BEHIND = b"current", b"behind"
TIMEOUT_SECONDS = 1.0
BATCH = 200
# An update must stay cheap for a member who never reads. Beyond BACKLOG unread notifications, the count is capped at COUNT_MAX,
# which pages show as "99+", and all bits of the filter are set.
BACKLOG, COUNT_MAX = 500, 100
# Lua. KEYS are UNSEEN_COUNTS, MEMBER_SEQUENCES and UNREAD_THREADS.
# ARGV is a sequence number, then (member, count, filter) triples. A member is skipped if a higher number is already stored.
_PUBLISH_COUNTS = """
local function update(key, member, value)
  if (redis.call('HGET', key, member) or '0') ~= value then
    if value == '0' then redis.call('HDEL', key, member) else redis.call('HSET', key, member, value) end
    redis.call('PUBLISH', key, member .. ' ' .. value)
  end
end
for at = 2, #ARGV, 3 do
  local member = ARGV[at]
  if tonumber(ARGV[1]) > tonumber(redis.call('HGET', KEYS[2], member) or 0) then
    redis.call('HSET', KEYS[2], member, ARGV[1])
    update(KEYS[3], member, ARGV[at + 2])
    update(KEYS[1], member, ARGV[at + 1])
  end
end
"""
# Lua, for `report_state`. KEYS are ALIVE and WORKERS. ALIVE becomes "behind" if any worker lags or none has partitions.
_REPORT = """
local worker, state, seconds, now = ARGV[1], ARGV[2], ARGV[3], redis.call('TIME')[1]
redis.call('ZREM', KEYS[2], 'current ' .. worker, 'behind ' .. worker)
redis.call('ZREMRANGEBYSCORE', KEYS[2], 0, now)
if state ~= '' then redis.call('ZADD', KEYS[2], now + seconds, state .. ' ' .. worker) end
local reports = table.concat(redis.call('ZRANGE', KEYS[2], 0, -1))
local overall = (reports == '' or string.find(reports, 'behind')) and 'behind' or 'current'
return redis.call('SET', KEYS[1], overall, 'EX', seconds, 'GET')
"""


class ChangedMembers:
    """The ids of members whose badges need an update. Another thread publishes them, so the consumer never waits for Valkey."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._ids: set[int] = set()
        self._is_woken = False

    def wake(self) -> None:
        """Make a waiting `take` return, even if no badge has changed."""
        with self._changed:
            self._is_woken = True
            self._changed.notify()

    def add(self, member_id: int) -> None:
        with self._changed:
            self._ids.add(member_id)
            self._changed.notify()

    def take(self, timeout_seconds: float) -> set[int]:
        """Wait for a change, a call of `wake` or the timeout. Then remove and return all ids."""
        with self._changed:
            self._changed.wait_for(lambda: self._ids or self._is_woken, timeout_seconds)
            member_ids, self._ids, self._is_woken = self._ids, set(), False
        return member_ids


changed_members = ChangedMembers()


def mark_changed(member_id: int) -> None:
    transaction.on_commit(partial(changed_members.add, member_id))


def mark_recipients_changed(notifications: QuerySet[Notification]) -> None:
    for member_id in notifications.filter(is_read=False).values_list("recipient_id", flat=True).distinct():
        mark_changed(member_id)


@cache
def _client(url: str) -> Redis:
    return client_for(url, TIMEOUT_SECONDS)


def valkey() -> Redis:
    return _client(settings.VALKEY_URL)


def publish_counts(member_ids: Collection[int]) -> None:
    """Write these members' counts to Valkey. Raises RedisError, DatabaseError or Unavailable if a dependency fails."""
    ids = sorted(member_ids)
    for start in range(0, len(ids), BATCH):
        sequence, batch = valkey().incr(SEQUENCE), ids[start : start + BATCH]
        backlogged_ids = selectors.with_backlog(batch, BACKLOG)
        counts, filters = dict.fromkeys(batch, 0), dict.fromkeys(batch, 0)
        for member_id, article_id, unseen in selectors.unread_totals(sorted(set(batch) - backlogged_ids)):
            counts[member_id] += unseen
            filters[member_id] |= 0 if article_id is None else 1 << article_id % FILTER_BITS
        counts |= {member_id: selectors.unseen_count_up_to(member_id, COUNT_MAX) for member_id in backlogged_ids}
        filters |= dict.fromkeys(backlogged_ids, (1 << FILTER_BITS) - 1)  # All bits are set.
        values = (str(part) for member_id in batch for part in (member_id, counts[member_id], filters[member_id]))
        valkey().eval(_PUBLISH_COUNTS, 3, UNSEEN_COUNTS, MEMBER_SEQUENCES, UNREAD_THREADS, str(sequence), *values)


def members_with_badges() -> set[int]:
    """Return the members who have anything unread according to Valkey or to the database."""
    in_valkey = {
        int(member_id) for key in (UNSEEN_COUNTS, UNREAD_THREADS) for member_id, _ in valkey().hscan_iter(key, count=BATCH)
    }
    return in_valkey.union(Notification.objects.filter(is_read=False).values_list("recipient_id", flat=True).distinct())


def publish_all_counts() -> None:
    publish_counts(members_with_badges())


def try_to_publish_count(member_id: int) -> None:
    """Publish one member's count, and only log a failure: the worker corrects all counts when Valkey is back."""
    try:
        publish_counts([member_id])
    except (RedisError, Unavailable) as error:
        log_failure(log, error, "a badge is not updated")


def report_state(worker: str, state: bytes, seconds: int) -> bool:
    """Record one worker's state for `seconds`, and derive ALIVE from the states of all workers. Return whether ALIVE existed.

    The state is empty for a worker without partitions. Raises RedisError if Valkey fails.
    """
    return bool(valkey().eval(_REPORT, 2, ALIVE, WORKERS, worker, state.decode(), str(seconds)))


def is_delayed() -> bool:
    """Whether notifications may be out of date: no worker runs, a worker lags, or Valkey is down."""
    try:
        return valkey().get(ALIVE) != CURRENT
    except RedisError as error:
        raise_unless_outage(error)
        return True
