"""Stores the cluster snapshots of the last ten minutes in Valkey, and wakes the sampler up when a page wants more.

All snapshots are in one stream, which is cut at its end. A snapshot without a change is not stored, but one every HELD_MS is: so
the age of the newest one says whether the sampler works.
"""

import json
from dataclasses import dataclass
from typing import Any

from redis import Redis
from servicekit.runtime.valkey import client_for

from board_web.live import presence
from board_web.live.feed import CLUSTER_CHANNEL

TIMEOUT_SECONDS = 2.0
# Ten minutes of two snapshots a second.
SNAPSHOTS_MAX = 1200
HELD_MS = 6000
# Pages ask again before this is over (`board_web.live.pages`).
WANTED_SECONDS = 15
# While the sampler works it renews this with each snapshot.
WORKING_MS = 2500
# What a page waits for the first snapshot when nobody has looked for a while.
WAIT_MS = 1500
# The number changes with the shape of snapshots: another release cannot read them.
PREFIX = "board_web:looks:2:"
_SNAPSHOTS, _WANTED, _WORKING, _WAKE_UP = (f"{PREFIX}{name}" for name in ("kept", "wanted", "working", "bell"))


@dataclass(frozen=True)
class Stored:
    """A snapshot as it was stored, and when."""

    at_ms: int
    data: bytes


def connect(url: str) -> Redis:
    return client_for(url, TIMEOUT_SECONDS)


# For pages. All raise RedisError if Valkey fails.


def newest(client: Redis) -> Stored | None:
    """The present snapshot. It is waited for when the sampler was asleep."""
    with client.pipeline(transaction=False) as pipe:
        pipe.set(_WANTED, "", ex=WANTED_SECONDS)
        pipe.exists(_WORKING)
        pipe.xrevrange(_SNAPSHOTS, count=1)
        _, is_working, found = pipe.execute()
    if not is_working:
        with client.pipeline(transaction=False) as pipe:
            pipe.lpush(_WAKE_UP, "")
            pipe.ltrim(_WAKE_UP, 0, 0)
            pipe.execute()
        response: Any = client.xread({_SNAPSHOTS: found[0][0] if found else "0"}, count=1, block=WAIT_MS)
        found = response[0][1] if response else found
    return _stored(found)


def at(client: Redis, moment_ms: int) -> Stored | None:
    """The snapshot of that moment, or else the first one."""
    return _stored(client.xrevrange(_SNAPSHOTS, max=moment_ms, count=1) or client.xrange(_SNAPSHOTS, count=1))


def _stored(entries: Any) -> Stored | None:
    if not entries:
        return None
    entry_id, fields = entries[0]
    return Stored(int(entry_id.partition(b"-")[0]), fields[b"look"])


# For the sampler. All raise RedisError if Valkey fails.


def last(client: Redis) -> Stored | None:
    """What an earlier sampler stored last."""
    return _stored(client.xrevrange(_SNAPSHOTS, count=1))


def store(client: Redis, data: bytes | None, brokers: dict[str, bool]) -> bool:
    """Store a snapshot (None if nothing has changed) and publish the brokers' state. Return whether somebody wants another."""
    with client.pipeline(transaction=False) as pipe:
        pipe.exists(_WANTED)
        pipe.set(_WORKING, "", px=WORKING_MS)
        if data is not None:
            pipe.xadd(_SNAPSHOTS, {"look": data}, maxlen=SNAPSHOTS_MAX)
        pipe.publish(CLUSTER_CHANNEL, json.dumps({"brokers": brokers, "look": data is not None}))
        return bool(pipe.execute()[0])


def has_viewers(client: Redis) -> bool:
    """Whether any page of the board is open."""
    return bool(client.exists(presence.KEY))


def sleep(client: Redis, seconds: float, brokers: dict[str, bool] | None) -> bool:
    """Say which brokers are up, if anything, then wait until somebody wants a snapshot. Whether somebody does."""
    if brokers is not None:
        client.publish(CLUSTER_CHANNEL, json.dumps({"brokers": brokers, "look": False}))
    return client.blpop([_WAKE_UP], timeout=seconds) is not None or bool(client.exists(_WANTED))
