"""Reads the history of offsets for pages and the REST API: the latest samples for rates, and a group's series for its chart."""

import logging
import time
from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import partial

from redis import RedisError
from servicekit.runtime.valkey_errors import raise_unless_outage
from tinykraft_cluster.samples import WINDOW_MS, Sample, partition_names
from tinykraft_cluster.values import Group

from board_web.kafka.console import snapshots
from board_web.kafka.console.offsets import store
from board_web.kafka.console.offsets.store import Marker
from board_web.kafka.console.snapshots import Snapshot

log = logging.getLogger(__name__)
# Without viewers, the sampler polls every five seconds. A sample that is later than its step by more than this follows a gap.
LATE_MS = 7000


@dataclass(frozen=True)
class Point:
    """Offsets at one time, summed over partitions. A value is None where it is unknown, which a chart shows as a gap."""

    at_ms: int
    log_end_offset: int | None = None
    committed_offset: int | None = None
    lag: int | None = None


@dataclass(frozen=True)
class Series:
    from_ms: int
    until_ms: int
    step_seconds: int
    points: list[Point]
    markers: list[Marker]


def recent_samples(snapshot: Snapshot) -> list[Sample]:
    """Return the samples that led up to a snapshot. There are none if it is out of date, so that no old rate is shown."""
    if not snapshot.is_current:
        return []
    from_ms = snapshot.at_ms - 2 * WINDOW_MS  # This holds a full window even if samples are taken only every few seconds.
    try:
        samples = store.samples(snapshots.valkey(), store.RESOLUTIONS[0], from_ms, snapshot.at_ms)
        summary = store.latest_evidence(snapshots.valkey(), from_ms, snapshot.at_ms)
    except RedisError as error:
        raise_unless_outage(error)
        log.warning("a part of the page is missing: %s", error)
        return []
    if samples and summary is not None:
        samples[-1] = replace(samples[-1], evidence=summary.evidence)
    return samples


class History:
    """The samples and markers of the `seconds` before a snapshot. They are loaded once, for any number of groups.

    With `group_id`, only the offsets for the series of that group and `partition` are kept in memory.
    """

    def __init__(self, snapshot: Snapshot, seconds: int, group_id: str = "", partition: str = "") -> None:
        narrow = partial(_only_group, group_id=group_id, partition=partition) if group_id else None
        self._from_ms, self._until_ms = snapshot.at_ms - seconds * 1000, snapshot.at_ms
        snapshot_age_seconds = int(time.time() - snapshot.at_ms / 1000)
        # A snapshot that took a moment to arrive is not of the past, and must not select a coarser resolution.
        is_past = snapshot_age_seconds * 1000 > LATE_MS
        self._resolution = store.resolution_for(seconds + snapshot_age_seconds if is_past else seconds)
        self._samples: list[Sample] = []
        self._markers: list[Marker] = []
        try:
            self._samples = store.samples(snapshots.valkey(), self._resolution, self._from_ms, self._until_ms, narrow)
            if self._samples:  # The finest samples continue a coarse series to the present, so that it agrees with the table.
                self._samples += store.samples(
                    snapshots.valkey(), store.RESOLUTIONS[0], self._samples[-1].at_ms + 1, self._until_ms, narrow
                )
            self._markers = store.markers(snapshots.valkey(), self._from_ms, self._until_ms)
        except RedisError as error:
            raise_unless_outage(error)
            log.warning("the history of the offsets is missing: %s", error)

    def series(self, group: Group, partition: str = "") -> Series:
        """Return a group's totals, or its offsets in the partition of this name."""
        step_ms = self._resolution.step_seconds * 1000
        points: list[Point] = []
        for sample in self._samples:
            if group.group_id not in sample.groups:
                continue
            if points and sample.at_ms - points[-1].at_ms > step_ms + LATE_MS:
                points.append(Point(points[-1].at_ms + step_ms))
            points.append(_point(sample, group.group_id, partition))
        partitions = {partition} if partition else set(partition_names(group))
        markers = [marker for marker in self._markers if marker.group == group.group_id or marker.partition in partitions]
        return Series(self._from_ms, self._until_ms, self._resolution.step_seconds, points, markers)


def _only_group(sample: Sample, group_id: str, partition: str) -> Sample:
    group = sample.groups.get(group_id)
    if group is None:
        return Sample(sample.at_ms, {}, {})
    ends = {name: sample.ends[name] for name in (*group.committed, partition) if name in sample.ends}
    return Sample(sample.at_ms, ends, {group_id: group})


def _point(sample: Sample, group_id: str, partition: str) -> Point:
    group = sample.groups[group_id]
    names = [partition] if partition else list(group.committed)
    return Point(
        sample.at_ms,
        log_end_offset=_total(map(sample.ends.get, names)),
        committed_offset=_total(map(group.committed.get, names)),
        lag=_total(map(group.lags.get, names)),
    )


def _total(values: Iterable[int | None]) -> int | None:
    """Return the sum, or None if a value is missing, because a partial sum would look like a fall of the offsets."""
    numbers = list(values)
    return None if not numbers or None in numbers else sum(number or 0 for number in numbers)
