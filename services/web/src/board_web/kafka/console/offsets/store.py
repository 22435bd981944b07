"""Keeps a day of offset samples in Valkey, with the rebalances and changes of leader in that time (ADR 0176).

As in a round-robin database, there are several resolutions, and the coarser ones reach further back. Each is a sorted set whose
scores are times in milliseconds, and is bounded in age and in bytes. All functions raise RedisError if Valkey fails.
"""

import json
import sys
import zlib
from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass
from functools import lru_cache
from typing import Any, Literal

from redis import Redis
from redis.client import Pipeline
from tinykraft_cluster.evidence_json import evidence_from_flat_json, evidence_from_json
from tinykraft_cluster.samples import GroupSample, Sample

from board_web.base.valkey_names import EVIDENCE, EVIDENCE_OF_1_3, EVIDENCE_OF_1_4, OFFSET_MARKERS, OFFSET_SAMPLES

DAY_SECONDS = 24 * 3600
# The limit for each resolution. A cluster with very many partitions therefore has a shorter history.
BYTES_MAX = 800_000
MARKERS_BYTES_MAX = 200_000
_FORMER_EVIDENCE = (EVIDENCE_OF_1_4, EVIDENCE_OF_1_3)


@dataclass(frozen=True)
class Resolution:
    """One sample for each `step_seconds`, or two around a peak of the lag. They are kept for `kept_seconds`."""

    step_seconds: int
    kept_seconds: int

    @property
    def key(self) -> str:
        return OFFSET_SAMPLES.format(seconds=self.step_seconds)


RESOLUTIONS = (Resolution(1, 600), Resolution(10, 3600), Resolution(120, DAY_SECONDS))


@dataclass(frozen=True)
class Marker:
    """A rebalance, with the `group` and its new `member_count`; or a change of leader, with the `partition` and its `leader`."""

    at_ms: int
    kind: Literal["rebalance", "leader_change"]
    group: str | None = None
    member_count: int | None = None
    partition: str | None = None
    leader: int | None = None


def resolution_for(seconds: float) -> Resolution:
    """Return the finest resolution that reaches this far back, or else the coarsest."""
    return next((resolution for resolution in RESOLUTIONS if seconds <= resolution.kept_seconds), RESOLUTIONS[-1])


def add_sample(client: Redis, sample: Sample, resolutions: Iterable[Resolution]) -> None:
    groups = {name: (group.is_stable, group.committed, group.lags) for name, group in sample.groups.items()}
    text = json.dumps((sample.at_ms, sample.ends, groups), separators=(",", ":"))
    data = zlib.compress(text.encode())
    with client.pipeline(transaction=False) as pipe:
        for resolution in resolutions:
            _append(pipe, resolution.key, sample.at_ms, data, kept_seconds=resolution.kept_seconds, bytes_max=BYTES_MAX)
        pipe.execute()


def add_evidence(client: Redis, sample: Sample) -> None:
    """Store a sample's evidence, from which the status of every group follows. The newest is kept whatever its size."""
    text = json.dumps((sample.at_ms, sample.evidence), separators=(",", ":"))
    data = zlib.compress(text.encode(), 1)
    bytes_max = max(BYTES_MAX, 3 * len(data))
    kept_seconds = RESOLUTIONS[0].kept_seconds
    with client.pipeline(transaction=False) as pipe:
        _append(pipe, EVIDENCE, sample.at_ms, data, kept_seconds=kept_seconds, bytes_max=bytes_max)
        for key in _FORMER_EVIDENCE:
            pipe.zremrangebyscore(key, "-inf", f"({sample.at_ms - kept_seconds * 1000}")
        pipe.execute()


def latest_evidence(client: Redis, from_ms: int, until_ms: int) -> Sample | None:
    """Return the last evidence of this time, in a sample without groups."""
    for key in (EVIDENCE, *_FORMER_EVIDENCE):
        entries: Any = client.zrevrangebyscore(key, until_ms, from_ms, start=0, num=1)
        if entries:
            return _decode_evidence(key, entries[0])
    return None


@lru_cache(1)
def _decode_evidence(key: str, data: bytes) -> Sample:
    from_json = evidence_from_json if key == EVIDENCE else evidence_from_flat_json
    at_ms, groups = json.loads(zlib.decompress(data))
    return Sample(at_ms, {}, {}, evidence={group_id: from_json(fields) for group_id, fields in groups.items()})


def add_markers(client: Redis, markers: Iterable[Marker]) -> None:
    with client.pipeline(transaction=False) as pipe:
        for marker in markers:
            data = json.dumps(asdict(marker)).encode()
            _append(pipe, OFFSET_MARKERS, marker.at_ms, data, kept_seconds=DAY_SECONDS, bytes_max=MARKERS_BYTES_MAX)
        pipe.execute()


def _append(pipe: Pipeline, key: str, at_ms: int, data: bytes, *, kept_seconds: int, bytes_max: int) -> None:
    pipe.zadd(key, {data: at_ms})
    pipe.zremrangebyscore(key, "-inf", f"({at_ms - kept_seconds * 1000}")
    pipe.zremrangebyscore(key, f"({at_ms}", "+inf")  # There are later entries only after the clock was set back.
    entries_max = bytes_max // len(data)  # Neighbouring entries have about the same size.
    pipe.zremrangebyrank(key, 0, -entries_max - 1)


def samples(
    client: Redis, resolution: Resolution, from_ms: int, until_ms: int, narrow: Callable[[Sample], Sample] | None = None
) -> list[Sample]:
    """Return the samples of this time, from old to new. `narrow` reduces each to the part that the caller needs."""
    entries: Any = client.zrangebyscore(resolution.key, from_ms, until_ms)
    decoded = map(_decode, entries)  # This is lazy, because hundreds of whole samples can take tens of megabytes.
    return list(decoded if narrow is None else map(narrow, decoded))


def markers(client: Redis, from_ms: int, until_ms: int) -> list[Marker]:
    """Return the markers of this time, from old to new."""
    entries: Any = client.zrangebyscore(OFFSET_MARKERS, from_ms, until_ms)
    return [Marker(**json.loads(data)) for data in entries]


@lru_cache(32)  # An open page reads the latest twenty samples twice a second.
def _decode(data: bytes) -> Sample:
    at_ms, ends, groups = json.loads(zlib.decompress(data), object_pairs_hook=_with_shared_keys)
    return Sample(at_ms, ends, {name: GroupSample(*fields) for name, fields in groups.items()})


def _with_shared_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Intern the names of partitions and groups. Its own copies of them would be almost half of each sample."""
    return {sys.intern(name): value for name, value in pairs}
