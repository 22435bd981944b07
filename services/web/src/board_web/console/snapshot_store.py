"""Looks in Valkey: those of the last ten minutes, whether somebody wants more, and the bell that wakes the sampler.

All looks are in one stream, which is cut at its end. A look without a change is not kept, but one every HELD_MS is: so the age
of the newest one says whether the sampler works.
"""

import json
from dataclasses import dataclass
from typing import Any

from redis import Redis

from board_web.live import presence
from board_web.live.feed import CLUSTER_NEWS

TIMEOUT_SECONDS = 2.0
# Ten minutes of two looks a second.
LOOKS_MAX = 1200
HELD_MS = 6000
# Pages ask again before this is over (`board_web.live.pages`).
WANTED_SECONDS = 15
# While the sampler works it renews this with each look.
WORKING_MS = 2500
# What a page waits for the first look when nobody has looked for a while.
WAIT_MS = 1500
# The number changes with the shape of looks: another release cannot read them.
PREFIX = "board_web:looks:2:"
_LOOKS, _WANTED, _WORKING, _BELL = (f"{PREFIX}{name}" for name in ("kept", "wanted", "working", "bell"))


@dataclass(frozen=True)
class Kept:
    """A look as it was kept, and when."""

    at_ms: int
    data: bytes


def connect(url: str) -> Redis:
    return Redis.from_url(url, socket_timeout=TIMEOUT_SECONDS, socket_connect_timeout=TIMEOUT_SECONDS)


# For pages. All raise RedisError.


def newest(client: Redis) -> Kept | None:
    """The present look. It is waited for when the sampler was asleep."""
    with client.pipeline(transaction=False) as pipe:
        pipe.set(_WANTED, "", ex=WANTED_SECONDS)
        pipe.exists(_WORKING)
        pipe.xrevrange(_LOOKS, count=1)
        _, is_working, found = pipe.execute()
    if not is_working:
        with client.pipeline(transaction=False) as pipe:
            pipe.lpush(_BELL, "")
            pipe.ltrim(_BELL, 0, 0)
            pipe.execute()
        answer: Any = client.xread({_LOOKS: found[0][0] if found else "0"}, count=1, block=WAIT_MS)
        found = answer[0][1] if answer else found
    return _kept(found)


def at(client: Redis, moment_ms: int) -> Kept | None:
    """The look of that moment, or else the first one."""
    return _kept(client.xrevrange(_LOOKS, max=moment_ms, count=1) or client.xrange(_LOOKS, count=1))


def _kept(entries: Any) -> Kept | None:
    if not entries:
        return None
    entry_id, fields = entries[0]
    return Kept(int(entry_id.partition(b"-")[0]), fields[b"look"])


# For the sampler. All raise RedisError.


def last(client: Redis) -> Kept | None:
    """What an earlier sampler has kept last."""
    return _kept(client.xrevrange(_LOOKS, count=1))


def keep(client: Redis, data: bytes | None, brokers: dict[str, bool]) -> bool:
    """A look, or none when it is no news. Whether somebody wants another one."""
    with client.pipeline(transaction=False) as pipe:
        pipe.exists(_WANTED)
        pipe.set(_WORKING, "", px=WORKING_MS)
        if data is not None:
            pipe.xadd(_LOOKS, {"look": data}, maxlen=LOOKS_MAX)
        pipe.publish(CLUSTER_NEWS, json.dumps({"brokers": brokers, "look": data is not None}))
        return bool(pipe.execute()[0])


def has_viewers(client: Redis) -> bool:
    """Whether any page of the board is open."""
    return bool(client.exists(presence.KEY))


def sleep(client: Redis, seconds: float, brokers: dict[str, bool] | None) -> bool:
    """Say which brokers are up, if anything, then wait until somebody wants a look. Whether somebody does."""
    if brokers is not None:
        client.publish(CLUSTER_NEWS, json.dumps({"brokers": brokers, "look": False}))
    return client.blpop([_BELL], timeout=seconds) is not None or bool(client.exists(_WANTED))
