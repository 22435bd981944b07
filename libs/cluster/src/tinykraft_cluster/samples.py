"""Samples of a cluster's offsets, and the rates between them. A sample is small enough to keep thousands, unlike a snapshot."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from tinykraft_cluster.values import Cluster, Group

# Rates are averages over this time. It holds two commits of a consumer with Kafka's default `auto.commit.interval.ms`.
WINDOW_MS = 10_000
# Samples that are closer together than this give no meaningful rate.
SPAN_MIN_MS = 900


@dataclass(frozen=True)
class GroupSample:
    """A consumer group's committed offsets and lags by partition name. A lag is None if the partition's end is unknown."""

    is_stable: bool
    committed: Mapping[str, int]
    lags: Mapping[str, int | None]


@dataclass(frozen=True)
class Sample:
    """The offsets at `at_ms`, in milliseconds. `ends` has the known log end offsets by partition name."""

    at_ms: int
    ends: Mapping[str, int]
    groups: Mapping[str, GroupSample]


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
    return Sample(at_ms, ends, {group.group_id: _group_sample(group) for group in groups})


def _group_sample(group: Group) -> GroupSample:
    committed, lags = {}, {}
    for position in group.positions:
        if position.committed is not None:
            name = partition_name(position.topic, position.partition)
            committed[name] = position.committed
            lags[name] = position.lag
    return GroupSample(group.state == "Stable", committed, lags)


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
