"""Turns the sampler's snapshots of the Kafka cluster into the history of offsets: samples, and markers of what happened."""

from collections.abc import Iterator
from dataclasses import replace

from board_events.topics import TOPICS
from django.conf import settings
from redis import Redis
from servicekit.config.project import commit_interval_ms
from tinykraft_cluster.changes import LeaderChanged, changes
from tinykraft_cluster.progress import REBALANCING_STATES
from tinykraft_cluster.samples import Sample, partition_name, sample_of, with_evidence
from tinykraft_cluster.values import Cluster, Group, Member

from board_web.kafka.console.history import GAP_MS
from board_web.kafka.console.offsets import store
from board_web.kafka.console.offsets.store import Marker

# The charts cover at most this many groups, and this many of their partitions together. Every group has a status.
GROUPS_MAX, POSITIONS_MAX = 200, 2000


def _own_groups() -> set[str]:
    return {*settings.REPLAYING, *settings.USERS_REPLAYING}


def by_importance(cluster: Cluster) -> list[Group]:
    """Return the consumer groups in the order in which they get limited room: the board's own, those with members, the rest.

    Groups that the operator's patterns leave out come last.
    """
    own_groups = _own_groups()

    def key(group: Group) -> tuple[bool, bool, bool, str]:
        name = group.group_id
        return not settings.CONSOLE_GROUPS.accepts(name), name not in own_groups, not group.members, name

    return sorted(cluster.groups.values(), key=key)


def recorded_groups(cluster: Cluster) -> list[Group]:
    """Return the groups that fit into a sample. A group is recorded whole or not at all, so that its totals are right."""
    groups = []
    room = POSITIONS_MAX
    for group in by_importance(cluster)[:GROUPS_MAX]:
        if len(group.positions) <= room:
            groups.append(group)
            room -= len(group.positions)
    return groups


class Recorder:
    def __init__(self, valkey: Redis) -> None:
        self._valkey = valkey
        self._last_ms = 0
        self._last_cluster = Cluster()
        self._last_sample: Sample | None = None
        self._members: dict[str, frozenset[Member]] = {}  # Each group's members and assignments after its last rebalance.
        self._peaks: dict[store.Resolution, Sample] = {}  # The sample with the most lag in each resolution's current interval.

    def record(self, at_ms: int, cluster: Cluster) -> None:
        """Store a sample in each resolution for which one is due, and what has happened since the last call."""
        if at_ms - self._last_ms > GAP_MS:  # After a gap, the time of a change is unknown.
            self._last_cluster, self._members = cluster, {}
        groups = recorded_groups(cluster)
        due = [resolution for resolution in store.RESOLUTIONS if _step(resolution, at_ms) != _step(resolution, self._last_ms)]
        markers = [*self._rebalances(at_ms, cluster, groups), *self._leader_changes(at_ms, cluster, groups)]
        self._last_ms, self._last_cluster = at_ms, cluster
        if due:
            sample = self._last_sample = self._sample(at_ms, cluster)
            store.add_evidence(self._valkey, sample)
            charted = {group.group_id: sample.groups[group.group_id] for group in groups}
            self._store(replace(sample, groups=charted, evidence={}), due)
        store.add_markers(self._valkey, markers)

    def record_outage(self, at_ms: int) -> None:
        """Note that no broker responds, so that this time does not count as a wait for a commit. The charts get a gap."""
        self._last_sample = self._sample(at_ms, Cluster())
        store.add_evidence(self._valkey, self._last_sample)

    def _sample(self, at_ms: int, cluster: Cluster) -> Sample:
        """Sample every group. After a restart, the stored evidence is continued, so that no rhythm has to be learned again."""
        previous = self._last_sample or store.latest_evidence(self._valkey, at_ms - store.DAY_SECONDS * 1000, at_ms)
        sample = sample_of(cluster, at_ms, [*cluster.share_groups.values(), *cluster.groups.values()], TOPICS)
        commit_seconds = {group_id: commit_interval_ms() / 1000 for group_id in _own_groups()}
        return with_evidence(sample, previous, commit_seconds)

    def _store(self, sample: Sample, due: list[store.Resolution]) -> None:
        """Keep each interval's first sample, and also the one with the most lag, so that a coarse chart loses no peak."""
        for resolution in store.RESOLUTIONS:
            peak = max(sample, self._peaks.get(resolution, sample), key=_total_lag)
            self._peaks[resolution] = sample if resolution in due else peak
            if resolution in due and peak is not sample:
                store.add_sample(self._valkey, peak, [resolution])
        store.add_sample(self._valkey, sample, due)

    def _rebalances(self, at_ms: int, cluster: Cluster, groups: list[Group]) -> Iterator[Marker]:
        """Yield a marker for each finished rebalance. It is found by its result, since most are over between two snapshots."""
        if cluster.groups_complete:
            self._members = {name: members for name, members in self._members.items() if name in cluster.groups}
        for group in groups:
            if group.state in REBALANCING_STATES:
                continue
            members = frozenset(group.members)
            if members != self._members.get(group.group_id, members):
                yield Marker(at_ms, "rebalance", group=group.group_id, member_count=group.member_count)
            self._members[group.group_id] = members

    def _leader_changes(self, at_ms: int, cluster: Cluster, groups: list[Group]) -> Iterator[Marker]:
        consumed = {(position.topic, position.partition) for group in groups for position in group.positions}
        for change in changes(self._last_cluster, cluster):
            if isinstance(change, LeaderChanged) and (change.topic, change.partition) in consumed:
                yield Marker(
                    at_ms, "leader_change", partition=partition_name(change.topic, change.partition), leader=change.after
                )


def _total_lag(sample: Sample) -> int:
    return sum(lag or 0 for group in sample.groups.values() for lag in group.lags.values())


def _step(resolution: store.Resolution, at_ms: int) -> int:
    """Return the number of the resolution's interval in which this time lies."""
    return at_ms // 1000 // resolution.step_seconds
