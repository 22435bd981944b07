"""Merges the responses of a Kafka cluster's brokers into the partitions, groups and transactions of one snapshot.

The functions are pure, so `snapshots` caches their results. `seen` is the cluster's metadata, a `Report` is what one broker knows
beyond that, and a `Place` is a partition and an offset. `Coordinated` is a group as its coordinator reports it.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import lru_cache

from tinykraft_wire.protocol.errors import ErrorCode

from tinykraft_cluster.group_details import ShareOffset, ShareOffsets
from tinykraft_cluster.queries import Coordinated, Names, Overview, Reassignments
from tinykraft_cluster.record_times import Place
from tinykraft_cluster.transactions import NONE_OPEN, Opened
from tinykraft_cluster.values import SHARE, STREAMS, BlindSpot, Group, Member, Partition, Position, TopicPartition, Transaction

OFFSETS_TOPIC = "__consumer_offsets"
TRANSACTIONS_TOPIC = "__transaction_state"
PARTITIONS_CACHED = 4096


@dataclass(frozen=True)
class Report:
    """One broker's offsets, groups and open transactions. `groups` is None after `groups_error`, e.g. while it loads them.

    `starts`, `ends` and `stable` have the log start offsets, high watermarks and last stable offsets of the partitions that it
    leads. `stable` is None if it is the same as `ends`.
    """

    node_id: int
    starts: Mapping[TopicPartition, int]
    ends: Mapping[TopicPartition, int]
    names: Names  # The ids of the groups that it coordinates.
    groups: tuple[Coordinated, ...] | None
    stable: Mapping[TopicPartition, int] | None = None
    opened: Opened = NONE_OPEN  # The open transactions that it coordinates.
    groups_error: ErrorCode | None = None


def knows_transactions(seen: Overview) -> bool:
    """Return whether the cluster has the transaction state topic, which its first transactional producer creates."""
    return (TRANSACTIONS_TOPIC, 0) in seen.partitions


def led_by(node_id: int, seen: Overview) -> tuple[TopicPartition, ...]:
    return tuple(key for key, partition in seen.partitions.items() if partition.leader == node_id)


def may_be_moving(seen: Overview) -> bool:
    """Return whether a reassignment can be in progress. One completes once all replicas are in the ISR, so some must not be."""
    return not all(partition.in_sync for partition in seen.partitions.values())


def with_reassignments(seen: Overview, reassignments: Reassignments) -> Overview:
    """Mark the partitions being reassigned. `reassignments` was queried at another time, so entries that conflict are ignored."""
    moving_partitions = {
        key: replace(partition, adding=adding, removing=removing)
        for key, (adding, removing) in reassignments.items()
        if (partition := seen.partitions.get(key)) is not None
        and not partition.in_sync
        and {*adding, *removing} <= {*partition.replicas}
    }
    return replace(seen, partitions=seen.partitions | moving_partitions)


def with_offsets(seen: Overview, *reports: Report) -> dict[TopicPartition, Partition]:
    """Add offsets to each partition, only from its current leader: a broker that has hung may report those it led before."""
    by_node: dict[int | None, Report] = {report.node_id: report for report in reports}
    partitions = {}
    for key, partition in sorted(seen.partitions.items()):
        report = by_node.get(partition.leader)
        if report is None:
            partitions[key] = partition
        else:
            stable = report.ends if report.stable is None else report.stable
            partitions[key] = _with_range(partition, report.starts.get(key), report.ends.get(key), stable.get(key))
    return partitions


@lru_cache(PARTITIONS_CACHED)
def _with_range(partition: Partition, log_start: int | None, log_end: int | None, last_stable: int | None) -> Partition:
    """Return the partition with these offsets. The cache keeps unchanged partitions identical, which makes comparing fast."""
    # The last stable offset was queried later than `log_end`, so it may be higher. Cap it at `log_end`.
    last_stable = None if last_stable is None or log_end is None else min(last_stable, log_end)
    return replace(partition, log_start=log_start, log_end=log_end, last_stable=last_stable)


def has_all_groups(partitions: Mapping[TopicPartition, Partition], *reports: Report) -> bool:
    """Return whether every group coordinator has listed its groups, and knew that it leads its offsets partition."""
    return _is_covered(partitions, OFFSETS_TOPIC, [report for report in reports if report.groups is not None])


def has_all_transactions(partitions: Mapping[TopicPartition, Partition], *reports: Report) -> bool:
    """Return whether every transaction coordinator has listed its transactions, and knew that it leads its partition."""
    return _is_covered(partitions, TRANSACTIONS_TOPIC, [report for report in reports if report.opened.is_complete])


def _is_covered(partitions: Mapping[TopicPartition, Partition], topic: str, reports: list[Report]) -> bool:
    """Return whether the leader of each partition of `topic` has a report, with an end offset for that partition."""
    ends = {report.node_id: report.ends for report in reports}
    leaders = {key: partition.leader for key, partition in partitions.items() if partition.topic == topic}
    return all(leader in ends and key in ends[leader] for key, leader in leaders.items())


def with_transactions(partitions: Mapping[TopicPartition, Partition], *reports: Report) -> dict[str, Transaction]:
    """Return the open transactions by id, ignoring a broker that has hung and does not know that it was replaced."""
    coordinators = {partition.leader for partition in partitions.values() if partition.topic == TRANSACTIONS_TOPIC}
    transactions = [entry for report in reports if report.node_id in coordinators for entry in report.opened.transactions]
    transactions.sort(key=lambda transaction: transaction.transactional_id)
    return {transaction.transactional_id: transaction for transaction in transactions}


def next_records(partitions: Mapping[TopicPartition, Partition], *reports: Report) -> dict[int, list[Place]]:
    """Return, by leader, the place of the first uncommitted record of each group and partition with lag."""
    places: dict[int, list[Place]] = {}
    for report in reports:
        for group in report.groups or ():
            for key, committed in group.committed.items():
                partition = partitions.get(key)
                if partition is not None and partition.leader is not None and committed < (partition.log_end or 0):
                    places.setdefault(partition.leader, []).append(_next_record(partition, committed))
    return places


def _next_record(partition: Partition, committed: int) -> Place:
    """Return where a group reads next: at its committed offset, or at the log's start if that offset was deleted."""
    return (partition.topic, partition.index), max(committed, partition.log_start or 0)


def with_groups(
    partitions: Mapping[TopicPartition, Partition], ages: Mapping[Place, float], *reports: Report
) -> dict[str, Group]:
    """Return the consumer groups by id. `ages` has the age in seconds of the record at each place of `next_records`."""
    groups = _coordinated(partitions, reports)
    return {name: _group(group, node_id, partitions, ages) for name, (group, node_id) in groups if group.type != SHARE}


def with_share_groups(partitions: Mapping[TopicPartition, Partition], *reports: Report) -> dict[str, Group]:
    """Return the share groups by id, still without their offsets."""
    groups = _coordinated(partitions, reports)
    return {name: _group(group, node_id, partitions, {}) for name, (group, node_id) in groups if group.type == SHARE}


def with_share_offsets(group: Group, partitions: Mapping[TopicPartition, Partition], offsets: ShareOffsets) -> Group:
    """Give a share group its positions. `offsets` is the response of its coordinator."""
    assigned = {(position.topic, position.partition): position for position in group.positions}
    known = offsets.get(group.group_id, dict.fromkeys(assigned))
    positions = []
    for key in sorted(assigned.keys() | (known.keys() & partitions.keys())):
        position = assigned.get(key) or _position(group.group_id, key, None, partitions[key])
        positions.append(_with_share_offset(position, known[key]) if key in known else position)
    blind_spot = None if group.group_id in offsets else BlindSpot.ERROR
    return replace(group, positions=tuple(positions), blind_spot=group.blind_spot or blind_spot)


def _with_share_offset(position: Position, offset: ShareOffset | None) -> Position:
    if offset is None or position.log_end is None:
        return replace(position, log_end=None)
    if offset.start < 0:
        return position
    if offset.lag < 0:
        return replace(position, committed=offset.start)
    # The broker measured the lag after the log's end was read, so the log may have grown.
    log_end = max(position.log_end, offset.start + offset.lag)
    return replace(position, committed=offset.start, log_end=log_end, acknowledged=log_end - offset.start - offset.lag)


def with_compaction(groups: Mapping[str, Group], compacted: Mapping[str, bool | None]) -> dict[str, Group]:
    """Mark the positions in compacted topics."""

    def marked(position: Position) -> Position:
        return replace(position, is_compacted=True) if compacted.get(position.topic) else position

    return {name: replace(group, positions=tuple(map(marked, group.positions))) for name, group in groups.items()}


def _coordinated(
    partitions: Mapping[TopicPartition, Partition], reports: tuple[Report, ...]
) -> list[tuple[str, tuple[Coordinated, int]]]:
    """Return each group with the id of its coordinator, sorted by group id."""
    coordinators = {partition.leader for partition in partitions.values() if partition.topic == OFFSETS_TOPIC}
    # A broker that has hung may still report its former groups. Current coordinators sort last, so their entries win.
    sorted_reports = sorted(reports, key=lambda report: report.node_id in coordinators)
    groups = [(group, report.node_id) for report in sorted_reports for group in report.groups or () if not group.is_denied]
    return sorted({group.group_id: (group, node_id) for group, node_id in groups}.items())


def with_skips(
    groups: Mapping[str, Group], partitions: Mapping[TopicPartition, Partition], skips: Mapping[Place, int]
) -> dict[str, Group]:
    """Exclude markers and aborted records from the lag. `skips` maps a group's next place to the offset after them."""

    def with_skip(position: Position) -> Position:
        partition = partitions.get((position.topic, position.partition))
        if partition is None or position.committed is None or (place := _next_record(partition, position.committed)) not in skips:
            return position
        position = replace(position, skipped=skips[place] - place[1])  # place[1] is the offset before skipping
        return replace(position, seconds_behind=0.0) if position.lag == 0 else position

    return {name: replace(group, positions=tuple(map(with_skip, group.positions))) for name, group in groups.items()}


def _group(
    group: Coordinated, coordinator: int, partitions: Mapping[TopicPartition, Partition], ages: Mapping[Place, float]
) -> Group:
    """Build a group with a `Position` for each partition that is assigned, has a committed offset, or is subscribed to."""
    owners = {key: member for member in group.members for key in member.assignment}
    if group.type == STREAMS:  # A task may have a number that only one of its input topics reaches.
        owners = {key: member for key, member in owners.items() if key in partitions}
    # A consumer may take minutes to notice a new partition, and nobody reads it meanwhile.
    subscribed = {key for topic in group.subscribed for key in _partitions_of(topic, partitions)}
    positions = []
    for key in sorted(group.committed.keys() | owners.keys() | subscribed):
        committed, partition, owner = group.committed.get(key), partitions.get(key), owners.get(key)
        log_end = None if partition is None else partition.log_end
        age = None
        if partition is not None and committed is not None and log_end is not None:
            age = ages.get(_next_record(partition, committed)) if committed < log_end else 0.0
        positions.append(_position(group.group_id, key, committed, partition, owner=owner, age=age))
    topics = group.subscribed | {position.topic for position in positions if position.log_end is None}
    missing = tuple(sorted(topic for topic in topics if (topic, 0) not in partitions))
    return Group(
        group.group_id,
        group.state,
        coordinator,
        group.members,
        tuple(positions),
        group.type,
        group.epoch,
        missing_topics=missing,
        subscribed_topics=tuple(sorted(group.subscribed)) if group.is_subscription_known else None,
        blind_spot=group.blind_spot,
    )


def _partitions_of(topic: str, partitions: Mapping[TopicPartition, Partition]) -> Iterator[TopicPartition]:
    """Yield a topic's partitions. Kafka numbers them from zero without gaps, so no other topic has to be looked at."""
    index = 0
    while (topic, index) in partitions:
        yield topic, index
        index += 1


def _position(
    group_id: str,
    key: TopicPartition,
    committed: int | None,
    log: Partition | None,
    *,
    owner: Member | None = None,
    age: float | None = None,
) -> Position:
    member, host = (None, None) if owner is None else (owner.member_id, owner.host)
    if log is None:
        return Position(group_id, *key, committed, None, member, host)
    return Position(group_id, *key, committed, log.log_end, member, host, age, 0, log.log_start, log.last_stable)
