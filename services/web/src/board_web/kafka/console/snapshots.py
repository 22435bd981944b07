"""Snapshots of the Kafka cluster for the console: their format, and loading the current one or a recent one.

A background loop, the sampler, polls the cluster and stores the snapshots in Valkey. A snapshot includes the changes that
led to it, so a page needs only one.
"""

import json
import time
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import lru_cache

from django.core.exceptions import BadRequest
from django.http import HttpRequest
from redis import Redis, RedisError
from servicekit.rest.problems import Unavailable
from servicekit.runtime.valkey_errors import raise_unless_outage
from tinykraft_cluster.changes import Change
from tinykraft_cluster.encoding import change_of, cluster_of, plain
from tinykraft_cluster.values import Cluster, Group, Quorum

from board_web.kafka.console import snapshot_store
from board_web.kafka.console.backend import backend

# The lag history has the highest lag of each interval of this length, for the last ten minutes.
LAG_SECONDS = 5
LAGS_MAX = 120
CURRENT_MS = 3000  # An older snapshot no longer counts as current.
DECODED = 2  # How many decoded snapshots are cached.


@dataclass(frozen=True)
class TimedChange:
    """A change with its time. `count` is how many similar changes it stands for, such as one for each partition."""

    at_ms: int
    change: Change
    count: int = 1


@dataclass(frozen=True)
class Snapshot:
    """The state of the cluster at `at_ms`, in milliseconds since the epoch.

    `seen_ms` is when that state was last confirmed, which is long before `at_ms` while no broker responds. `lags` is each group's
    lag history, with None for intervals without a sample. `known_quorum` is the last known quorum, with which the sampler
    compares the next one; it is not stored.
    """

    at_ms: int
    cluster: Cluster
    seen_ms: int = 0
    recent_changes: tuple[TimedChange, ...] = ()
    lags: Mapping[str, tuple[int | None, ...]] = field(default_factory=dict)
    known_quorum: Quorum | None = field(default=None, compare=False)

    @property
    def is_current(self) -> bool:
        """Whether the state was confirmed shortly before `at_ms`."""
        return bool(self.cluster.alive) and self.at_ms - self.seen_ms <= CURRENT_MS


def without_lag(groups: Mapping[str, Group]) -> dict[str, Group]:
    """Return groups that were last seen a while ago with an unknown lag, since their partitions may have grown meanwhile."""
    return {
        name: replace(group, positions=tuple(replace(row, log_end=None, seconds_behind=None) for row in group.positions))
        for name, group in groups.items()
    }


def encode(snapshot: Snapshot) -> bytes:
    text = json.dumps(
        (snapshot.seen_ms, snapshot.cluster, snapshot.recent_changes, snapshot.lags), default=plain, separators=(",", ":")
    )
    return zlib.compress(text.encode(), 1)


@lru_cache(DECODED)
def decode(data: bytes) -> Snapshot:
    """Decode a snapshot. `at_ms` is not stored, so it is set to `seen_ms`. Raises ValueError if the data is not a snapshot."""
    try:
        seen_ms, cluster, timed_changes, lags = json.loads(zlib.decompress(data))
        found = tuple(TimedChange(at_ms, change_of(change), count) for at_ms, change, count in timed_changes)
        return Snapshot(seen_ms, cluster_of(cluster), seen_ms, found, {name: tuple(values) for name, values in lags.items()})
    except (TypeError, AttributeError, zlib.error) as error:
        raise ValueError(f"this is not a cluster snapshot: {error}") from error


def valkey() -> Redis:
    """Return the client with which this process's pages read the history of offsets."""
    return backend().history_client()


def shown(request: HttpRequest) -> Snapshot:
    """Return the current snapshot, or that of `?at=`: a time in milliseconds, relative to now if it is negative.

    One that is out of date has no lags. Raises Unavailable if there is none at all, and BadRequest if `at` is not a time.
    """
    now_ms = int(time.time() * 1000)
    at_ms = _moment(request.GET.get("at", ""), now_ms)
    try:
        found = backend().stored_snapshot(at_ms)
        if found is None:
            raise Unavailable("there is no snapshot of the cluster; does the worker of this service run?")
        snapshot = decode(found.data)
    except RedisError as error:
        raise_unless_outage(error)
        raise Unavailable(str(error)) from error
    except ValueError as error:
        raise Unavailable(str(error)) from error
    # Clamp the time to the range between the snapshot and now.
    at_ms = max(now_ms if at_ms is None else min(at_ms, now_ms), found.at_ms)
    # An unchanged snapshot is stored again only every HELD_MS. So for that long, the stored one still counts as confirmed.
    held_ms = at_ms - found.at_ms
    snapshot = replace(snapshot, at_ms=at_ms, seen_ms=snapshot.seen_ms + (held_ms if held_ms <= snapshot_store.HELD_MS else 0))
    if snapshot.is_current:
        return snapshot
    groups, share_groups = without_lag(snapshot.cluster.groups), without_lag(snapshot.cluster.share_groups)
    return replace(snapshot, cluster=replace(snapshot.cluster, groups=groups, share_groups=share_groups))


def past_ms(request: HttpRequest, snapshot: Snapshot) -> int | None:
    """Return the time of the page's snapshot if `?at=` has selected it, or None if the page shows the present."""
    return snapshot.at_ms if "at" in request.GET else None


def past(at_ms: int) -> Snapshot | None:
    """Return the snapshot at this time, or else the oldest one. Return None if there is none."""
    try:
        found = backend().stored_snapshot(at_ms)
        return None if found is None else decode(found.data)
    except RedisError as error:
        raise_unless_outage(error)
        return None
    except ValueError:
        return None


def _moment(text: str, now_ms: int) -> int | None:
    if not text:
        return None
    digits = text.removeprefix("-")
    if not (digits.isascii() and digits.isdigit() and len(digits) < 15):
        raise BadRequest(f"at: {text!r} is no time in milliseconds, as in ?at=1798000000000 or ?at=-10000")
    return int(text) if text == digits else max(0, now_ms - int(digits))
