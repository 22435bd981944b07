"""Stores the Kafka cluster snapshots of the last ten minutes in Valkey, and wakes the sampler when a page needs one.

The sampler is the background loop that polls the cluster. It idles unless a console page has recently asked for snapshots.
The snapshots are in one capped stream. An unchanged snapshot is skipped, but at least one is stored every HELD_MS, so the age of
the newest shows whether the sampler is running. All functions raise RedisError if Valkey fails. In stored data, "look" means
a snapshot.
"""

import json
from dataclasses import dataclass
from typing import Any

from redis import Redis
from servicekit.outbox import idling
from servicekit.runtime.valkey import client_for

from board_web.base.valkey_names import (
    CLUSTER_CHANNEL,
    GROUPS_MONITORED,
    PAGES_OPEN,
    SAMPLER_WAKE_UP,
    SAMPLER_WORKING,
    SNAPSHOTS,
    SNAPSHOTS_WANTED,
)

TIMEOUT_SECONDS = 2.0
SNAPSHOTS_MAX = 1200  # Ten minutes of two snapshots a second.
HELD_MS = 6000  # How long a stored snapshot counts as current without a newer one.
# How long a page's request keeps the sampler active. Open pages renew it in time (`board_web.shared.live.pages`).
WANTED_SECONDS = 15
# The lifetime of the key that marks the sampler as active, which it renews with each snapshot.
WORKING_MS = 2500
# How long a scrape or a request for the statuses keeps the history recorded. It is well above any usual scrape interval.
MONITORED_SECONDS = 600
WAIT_MS = 1500  # How long a page waits for the first snapshot after the sampler was idle.


@dataclass(frozen=True)
class Stored:
    """An encoded snapshot, and the time at which it was stored."""

    at_ms: int
    data: bytes


def connect(url: str) -> Redis:
    return client_for(url, TIMEOUT_SECONDS)


def newest(client: Redis) -> Stored | None:
    """Return the current snapshot. If the sampler is idle, wake it and wait for a new one."""
    with client.pipeline(transaction=False) as pipe:
        pipe.set(SNAPSHOTS_WANTED, "", ex=WANTED_SECONDS)
        pipe.exists(SAMPLER_WORKING)
        pipe.xrevrange(SNAPSHOTS, count=1)
        _, is_working, entries = pipe.execute()
    if not is_working:
        with client.pipeline(transaction=False) as pipe:
            pipe.lpush(SAMPLER_WAKE_UP, "")  # The sampler blocks on this list in `sleep`. One element is enough to wake it.
            pipe.ltrim(SAMPLER_WAKE_UP, 0, 0)
            pipe.publish(idling.channel(), "")  # In an idle worker it does not even wait there.
            pipe.execute()
        last_id = entries[0][0] if entries else "0"  # An entry is (id, fields).
        response: Any = client.xread({SNAPSHOTS: last_id}, count=1, block=WAIT_MS)  # [(stream, entries)], or empty on timeout.
        entries = response[0][1] if response else entries
    return _stored(entries)


def at(client: Redis, moment_ms: int) -> Stored | None:
    """Return the last snapshot up to this time, or else the oldest one."""
    return _stored(client.xrevrange(SNAPSHOTS, max=moment_ms, count=1) or client.xrange(SNAPSHOTS, count=1))


def _stored(entries: Any) -> Stored | None:
    if not entries:
        return None
    entry_id, fields = entries[0]  # A stream entry's id is MILLISECONDS-SEQUENCE.
    return Stored(int(entry_id.partition(b"-")[0]), fields[b"look"])


def last(client: Redis) -> Stored | None:
    """Return the newest stored snapshot, without waking the sampler."""
    return _stored(client.xrevrange(SNAPSHOTS, count=1))


def store(client: Redis, data: bytes | None, brokers: dict[str, bool]) -> bool:
    """Store a snapshot (None if nothing changed) and publish which brokers are up. Return whether a page wants more."""
    with client.pipeline(transaction=False) as pipe:
        pipe.exists(SNAPSHOTS_WANTED)
        pipe.set(SAMPLER_WORKING, "", px=WORKING_MS)
        if data is not None:
            pipe.xadd(SNAPSHOTS, {"look": data}, maxlen=SNAPSHOTS_MAX)
        pipe.publish(CLUSTER_CHANNEL, json.dumps({"brokers": brokers, "look": data is not None}))
        return bool(pipe.execute()[0])  # The result of `exists`.


def mark_monitored(client: Redis) -> None:
    """Note that a program reads the groups' statuses. They need a history, so the idle sampler then records one."""
    client.set(GROUPS_MONITORED, "", ex=MONITORED_SECONDS)


def is_monitored(client: Redis) -> bool:
    return bool(client.exists(GROUPS_MONITORED))


def has_viewers(client: Redis) -> bool:
    """Return whether any page of the board is open in a browser."""
    return bool(client.exists(PAGES_OPEN))


def sleep(client: Redis, seconds: float, brokers: dict[str, bool] | None) -> bool:
    """Publish the brokers' state if given, and wait up to `seconds` for a page to want a snapshot. Return whether one does."""
    if brokers is not None:
        client.publish(CLUSTER_CHANNEL, json.dumps({"brokers": brokers, "look": False}))
    return client.blpop([SAMPLER_WAKE_UP], timeout=seconds) is not None or bool(client.exists(SNAPSHOTS_WANTED))
