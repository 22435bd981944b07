"""Samples of a cluster's offsets, and the rates between them. A sample is small enough to keep thousands, unlike a snapshot."""

import zlib
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from tinykraft_cluster.events import REPEATS, Membership, membership_of
from tinykraft_cluster.evidence import Evidence, Track, advance, pause, with_member_change
from tinykraft_cluster.readings import NO_OWNER, Reading
from tinykraft_cluster.readings import WINDOW_MS as WINDOW_MS  # noqa: PLC0414 - it is part of this module's interface
from tinykraft_cluster.values import REBALANCING_STATES, Cluster, Group, Partition, Position

# Samples that are closer together than this give no meaningful rate.
SPAN_MIN_MS = 900
# While a coordinator does not respond, a deleted group looks like one of its groups. This many are remembered at most.
UNSEEN_GROUPS_MAX = 10_000


@dataclass(frozen=True)
class GroupSample:
    """A consumer group's committed offsets and lags by partition name. A lag is None if the partition's end is unknown.

    `readings` has the details for every position, or None for one whose partition does not respond. The samples that are stored
    for charts have neither readings nor a membership.
    """

    is_stable: bool
    committed: Mapping[str, int]
    lags: Mapping[str, int | None]
    readings: Mapping[str, Reading | None] | None = field(default=None, compare=False)
    membership: Membership | None = field(default=None, compare=False)


@dataclass(frozen=True)
class Sample:
    """The offsets at `at_ms`, in milliseconds. `ends` has the known log end offsets by partition name.

    - `is_complete`: False if groups may be missing, because a coordinator did not respond.
    - `evidence`: by group id, the summary of this sample and all earlier ones. `with_evidence` adds it.
    """

    at_ms: int
    ends: Mapping[str, int]
    groups: Mapping[str, GroupSample]
    is_complete: bool = field(default=False, compare=False)
    evidence: Mapping[str, Evidence] = field(default_factory=dict, compare=False)


def partition_name(topic: str, index: int) -> str:
    """Return Kafka's name for a partition, such as `orders-0`."""
    return f"{topic}-{index}"


def partition_names(group: Group) -> list[str]:
    return [partition_name(position.topic, position.partition) for position in group.positions]


def sample_of(cluster: Cluster, at_ms: int, groups: Collection[Group], topics: Collection[str] = ()) -> Sample:
    """Return the offsets of these groups, with the ends of their partitions and of the partitions of `topics`."""
    consumed = {(position.topic, position.partition) for group in groups for position in group.positions}
    ends = {
        partition_name(*key): partition.log_end
        for key, partition in cluster.partitions.items()
        if partition.log_end is not None and (key in consumed or partition.topic in topics)
    }
    group_samples = {group.group_id: _group_sample(cluster, group, at_ms) for group in groups}
    return Sample(at_ms, ends, group_samples, cluster.groups_complete)


def _group_sample(cluster: Cluster, group: Group, at_ms: int) -> GroupSample:
    committed, lags, readings = {}, {}, {}
    for position in group.positions:
        name = partition_name(position.topic, position.partition)
        partition = cluster.partitions.get((position.topic, position.partition))
        readings[name] = reading_of(group, position, partition)
        if position.committed is not None:
            committed[name] = position.committed
            lags[name] = position.lag
    return GroupSample(group.state == "Stable", committed, lags, readings, membership_of(group, at_ms))


def reading_of(group: Group, position: Position, partition: Partition | None = None) -> Reading | None:
    """Return what a snapshot shows about a position, or None if the end of its log is unknown."""
    if position.log_end is None:
        return None
    log = partition or position
    start = log.log_start or 0
    next_offset = max(position.committed or 0, start) + position.skipped
    unread = max(0, position.log_end - next_offset - position.acknowledged)
    # Without their descriptions, all members count as one.
    owner_id = group.group_id if group.member_count is None else position.member
    owner = NO_OWNER if group.member_count == 0 or owner_id is None else zlib.crc32(owner_id.encode())
    is_held = unread > 0 and next_offset == log.last_stable
    age_ms = round(position.seconds_behind * 1000) if unread and position.seconds_behind is not None else None
    is_subscribed, is_rebalancing = _is_subscribed(group, position), group.state in REBALANCING_STATES
    return Reading(position.committed, position.log_end, unread, owner, start, is_held, age_ms, is_subscribed, is_rebalancing)


def _is_subscribed(group: Group, position: Position) -> bool | None:
    if position.member is not None:
        return True
    return None if group.subscribed_topics is None else position.topic in group.subscribed_topics


def with_evidence(sample: Sample, previous: Sample | None, commit_seconds: Mapping[str, float] | None = None) -> Sample:
    """Return the sample with a summary of all earlier ones, so that `assess` needs only those of the last `WINDOW_MS`.

    `previous` is the result of the last call. `commit_seconds` has the commit intervals that are known, by group id.
    """
    earlier = {} if previous is None else previous.evidence
    unseen_ids = [] if sample.is_complete else [group_id for group_id in earlier if group_id not in sample.groups]
    group_ids = [*sample.groups, *unseen_ids[:UNSEEN_GROUPS_MAX]]  # In this order, the longest unseen are forgotten first.
    evidence = {group_id: _advanced(earlier.get(group_id, Evidence({})), sample, group_id) for group_id in group_ids}
    for group_id, seconds in (commit_seconds or {}).items():
        if group_id in evidence:
            evidence[group_id] = evidence[group_id]._replace(interval_ms=round(seconds * 1000))
    return replace(sample, evidence=evidence)


def evidence_of(group_id: str, samples: Sequence[Sample]) -> Evidence:
    """Return what the samples show about a group. Only those after the latest summary are read."""
    evidence = Evidence({})
    unread_samples = []
    for sample in reversed(samples):
        if group_id in sample.evidence:
            evidence = sample.evidence[group_id]
            break
        unread_samples.append(sample)
    for sample in reversed(unread_samples):
        evidence = _advanced(evidence, sample, group_id)
    return evidence


def _advanced(evidence: Evidence, sample: Sample, group_id: str) -> Evidence:
    group = sample.groups.get(group_id)
    readings = {} if group is None else _readings(sample, group)
    readings = readings or dict.fromkeys(evidence.tracks)
    membership, growth = evidence.membership, None
    if group is not None and group.membership is not None:
        membership = group.membership.following(evidence.membership, sample.at_ms)
        growth = membership.growth_since(evidence.membership)
        if growth is None and membership.seen_at_ms is not None and _has_unseen_member(evidence, group):
            membership, growth = membership._replace(seen_at_ms=sample.at_ms), 0
        if not group.is_stable:
            readings = {**readings, **_unlisted_readings(evidence, group, membership)}
    tracks = {}
    for name, reading in readings.items():
        track = evidence.tracks.get(name)
        if reading is not None:
            tracks[name] = _advanced_track(track, sample.at_ms, reading, membership, growth)
        elif track is not None:
            tracks[name] = pause(track, sample.at_ms)
    return Evidence(tracks, evidence.interval_ms, membership)


def _has_unseen_member(evidence: Evidence, group: GroupSample) -> bool:
    """Without a classic group's generation, a member that comes and goes between two polls shows only by its commits."""
    if evidence.membership.size != 0 or evidence.membership.has_generation:
        return False
    return any(
        track.commits.unowned + 1 >= REPEATS and group.committed.get(name) != track.reading.committed
        for name, track in evidence.tracks.items()
    )


def _unlisted_readings(evidence: Evidence, group: GroupSample, membership: Membership) -> dict[str, Reading]:
    """A partition without a commit is listed only while a member subscribes to it, but its wait has to outlast a restart."""
    is_rebalancing = membership.rebalancing_since_ms is not None
    return {
        name: track.reading._replace(owner=NO_OWNER, is_rebalancing=is_rebalancing)
        for name, track in evidence.tracks.items()
        if track.reading.committed is None and name not in (group.readings or {})
    }


def _advanced_track(before: Track | None, at_ms: int, reading: Reading, membership: Membership, growth: int | None) -> Track:
    track = advance(before, at_ms, reading)
    track = track._replace(subscription=track.subscription.following(at_ms, track.reading, membership.size))
    if before is None or growth is None:
        return track
    # Members that come and go mean nothing to a topic that none of them wants.
    is_left = before.reading.is_subscribed is False and track.reading.is_subscribed is False
    return track if is_left else with_member_change(track, before, growth)


def _readings(sample: Sample, group: GroupSample) -> Mapping[str, Reading | None]:
    """Return a group's readings, or as much of them as a chart's sample has."""
    if group.readings is not None:
        return group.readings
    owner = 1 if group.is_stable else NO_OWNER
    return {
        name: None if lag is None or name not in sample.ends else Reading(group.committed[name], sample.ends[name], lag, owner)
        for name, lag in group.lags.items()
    }


@dataclass(frozen=True)
class Window:
    """The time between two samples."""

    first: Sample
    last: Sample

    @property
    def span_ms(self) -> int:
        return self.last.at_ms - self.first.at_ms

    def produced(self, partitions: Iterable[str]) -> int:
        """Return the number of offsets by which the logs of the named partitions grew."""
        return _growth(self.first.ends, self.last.ends, partitions)

    def consumed(self, group_id: str, partitions: Iterable[str]) -> int:
        """Return the number of offsets by which a group advanced in the named partitions. Both samples must have the group."""
        return _growth(self.first.groups[group_id].committed, self.last.groups[group_id].committed, partitions)

    def per_second(self, count: int) -> float:
        return count * 1000 / self.span_ms


def latest_window(samples: Sequence[Sample], span_ms: int = WINDOW_MS) -> Window | None:
    """Return the shortest window that ends at the last sample and covers `span_ms`, or else the longest that there is.

    `samples` are ordered from old to new. Return None if they cover too little time for a rate.
    """
    if not samples:
        return None
    last = samples[-1]
    old_enough = [sample for sample in samples if last.at_ms - sample.at_ms >= span_ms]
    window = Window(old_enough[-1] if old_enough else samples[0], last)
    return window if window.span_ms >= SPAN_MIN_MS else None


def _growth(before: Mapping[str, int], after: Mapping[str, int], partitions: Iterable[str]) -> int:
    # An offset falls when it is reset or its topic is created again. That is no negative traffic.
    return sum(max(0, after[name] - before[name]) for name in partitions if name in before and name in after)
