"""Puts the responses of brokers together. Nothing here asks anything; each function is one for `memory`."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import lru_cache

from tinykraft_cluster.queries import Coordinated, Names, Overview, Reassignments
from tinykraft_cluster.record_times import Place
from tinykraft_cluster.transactions import NONE_OPEN, Opened
from tinykraft_cluster.values import SHARE, Group, Partition, Position, TopicPartition, Transaction

OFFSETS_TOPIC = "__consumer_offsets"
TRANSACTIONS_TOPIC = "__transaction_state"
PARTITIONS_CACHED = 4096


@dataclass(frozen=True)
class Report:
    """What only one broker knows. `groups` is None while it loads them. `stable` is None where it is the same as `ends`."""

    node_id: int
    starts: Mapping[TopicPartition, int]
    ends: Mapping[TopicPartition, int]
    names: Names
    groups: tuple[Coordinated, ...] | None
    stable: Mapping[TopicPartition, int] | None = None
    opened: Opened = NONE_OPEN


def knows_transactions(seen: Overview) -> bool:
    """Whether there can be any: the first transactional producer makes a cluster create this topic."""
    return (TRANSACTIONS_TOPIC, 0) in seen.partitions


def led_by(node_id: int, seen: Overview) -> tuple[TopicPartition, ...]:
    return tuple(key for key, partition in seen.partitions.items() if partition.leader == node_id)


def may_be_moving(seen: Overview) -> bool:
    """Whether a reassignment can be in progress: it completes at the latest when all replicas are in the ISR."""
    return not all(one.in_sync for one in seen.partitions.values())


def with_reassignments(seen: Overview, reassignments: Reassignments) -> Overview:
    """The list may be older or newer than the overview, so entries that do not fit their partition are left out."""
    moving = {
        key: replace(one, adding=adding, removing=removing)
        for key, (adding, removing) in reassignments.items()
        if (one := seen.partitions.get(key)) is not None and not one.in_sync and {*adding, *removing} <= {*one.replicas}
    }
    return replace(seen, partitions=seen.partitions | moving)


def with_offsets(seen: Overview, *reports: Report) -> dict[TopicPartition, Partition]:
    """Only the leader's offsets count: a broker that has hung still reports those of the partitions that it led before."""
    by_node: dict[int | None, Report] = {report.node_id: report for report in reports}
    found = {}
    for key, one in sorted(seen.partitions.items()):
        report = by_node.get(one.leader)
        if report is None:
            found[key] = one
        else:
            stable = report.ends if report.stable is None else report.stable
            found[key] = _with_range(one, report.starts.get(key), report.ends.get(key), stable.get(key))
    return found


@lru_cache(PARTITIONS_CACHED)
def _with_range(partition: Partition, log_start: int | None, log_end: int | None, last_stable: int | None) -> Partition:
    """Most partitions are as they were in the last snapshot. They stay the same objects, which are quick to compare."""
    # The last stable offset was read after the end, and may have passed it since.
    last_stable = None if last_stable is None or log_end is None else min(last_stable, log_end)
    return replace(partition, log_start=log_start, log_end=log_end, last_stable=last_stable)


def has_all_groups(partitions: Mapping[TopicPartition, Partition], *reports: Report) -> bool:
    """Whether every coordinator has told its groups, and knew that it is one: it had an end for its partition."""
    return _is_covered(partitions, OFFSETS_TOPIC, [report for report in reports if report.groups is not None])


def has_all_transactions(partitions: Mapping[TopicPartition, Partition], *reports: Report) -> bool:
    """The same for the coordinators of transactions."""
    return _is_covered(partitions, TRANSACTIONS_TOPIC, [report for report in reports if report.opened.is_complete])


def _is_covered(partitions: Mapping[TopicPartition, Partition], topic: str, reports: list[Report]) -> bool:
    ends = {report.node_id: report.ends for report in reports}
    coordinated = {key: one.leader for key, one in partitions.items() if one.topic == topic}
    return all(leader in ends and key in ends[leader] for key, leader in coordinated.items())


def with_transactions(partitions: Mapping[TopicPartition, Partition], *reports: Report) -> dict[str, Transaction]:
    """Without those of a broker that has hung, and does not know yet that it coordinates nothing."""
    coordinators = {one.leader for one in partitions.values() if one.topic == TRANSACTIONS_TOPIC}
    found = [one for report in reports if report.node_id in coordinators for one in report.opened.transactions]
    return {one.transactional_id: one for one in sorted(found, key=lambda one: one.transactional_id)}


def next_records(partitions: Mapping[TopicPartition, Partition], *reports: Report) -> dict[int, list[Place]]:
    """By leader: the first uncommitted record of each position that is behind."""
    found: dict[int, list[Place]] = {}
    for report in reports:
        for group in report.groups or ():
            for key, committed in group.committed.items():
                partition = partitions.get(key)
                if partition is not None and partition.leader is not None and committed < (partition.log_end or 0):
                    found.setdefault(partition.leader, []).append(_next_record(partition, committed))
    return found


def _next_record(partition: Partition, committed: int) -> Place:
    """Where a group reads next: records before the log's start are deleted."""
    return (partition.topic, partition.index), max(committed, partition.log_start or 0)


def with_groups(
    partitions: Mapping[TopicPartition, Partition], ages: Mapping[Place, float], *reports: Report
) -> dict[str, Group]:
    """`ages` are those of `next_records`, in seconds."""
    found = _coordinated(partitions, reports)
    return {name: _group(group, node_id, partitions, ages) for name, (group, node_id) in found if group.type != SHARE}


def with_share_groups(partitions: Mapping[TopicPartition, Partition], *reports: Report) -> dict[str, Group]:
    return {
        name: Group(name, group.state, node_id, group.members, (), SHARE, group.epoch)
        for name, (group, node_id) in _coordinated(partitions, reports)
        if group.type == SHARE
    }


def _coordinated(
    partitions: Mapping[TopicPartition, Partition], reports: tuple[Report, ...]
) -> list[tuple[str, tuple[Coordinated, int]]]:
    """By name: each group, and its coordinator."""
    coordinators = {one.leader for one in partitions.values() if one.topic == OFFSETS_TOPIC}
    # A broker that has hung reports its former groups until it learns that they have moved. The later report counts.
    ordered = sorted(reports, key=lambda report: report.node_id in coordinators)
    return sorted({group.group_id: (group, report.node_id) for report in ordered for group in report.groups or ()}.items())


def with_skips(
    groups: Mapping[str, Group], partitions: Mapping[TopicPartition, Partition], skips: Mapping[Place, int]
) -> dict[str, Group]:
    """`skips`: for places of `next_records` with markers or aborted records, the offset after these."""

    def skipping(one: Position) -> Position:
        partition = partitions.get((one.topic, one.partition))
        if partition is None or one.committed is None or (place := _next_record(partition, one.committed)) not in skips:
            return one
        one = replace(one, skipped=skips[place] - place[1])
        return replace(one, seconds_behind=0.0) if one.lag == 0 else one

    return {name: replace(group, positions=tuple(map(skipping, group.positions))) for name, group in groups.items()}


def _group(
    group: Coordinated, coordinator: int, partitions: Mapping[TopicPartition, Partition], ages: Mapping[Place, float]
) -> Group:
    owners = {key: member for member in group.members for key in member.assignment}
    positions = []
    for key in sorted(group.committed.keys() | owners.keys()):
        committed, partition, owner = group.committed.get(key), partitions.get(key), owners.get(key)
        log_end, age = None if partition is None else partition.log_end, None
        if partition is not None and committed is not None and log_end is not None:
            age = ages.get(_next_record(partition, committed)) if committed < log_end else 0.0
        member, host = (None, None) if owner is None else (owner.member_id, owner.host)
        positions.append(Position(group.group_id, *key, committed, log_end, member, host, age))
    return Group(group.group_id, group.state, coordinator, group.members, tuple(positions), group.type, group.epoch)
