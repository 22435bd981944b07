"""Builds the console's next snapshot of the Kafka cluster, including the recent changes and each group's lag history."""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import replace

from tinykraft_cluster.changes import (
    Change,
    GroupStateChanged,
    IsrChanged,
    LeaderChanged,
    MemberJoined,
    MemberLeft,
    PartitionCreated,
    PartitionDeleted,
    changes,
)
from tinykraft_cluster.values import METADATA_LAG_MAX, Broker, Cluster, Quorum

from board_web.console.snapshots import LAG_SECONDS, LAGS_MAX, Snapshot, TimedChange

CHANGES_MAX = 30
# Up to this many similar changes are listed individually. More are merged into one entry with a count.
ALIKE_MAX = 2
# Replicas join the ISR one after another. ISR changes within this time are merged into one entry.
TOGETHER_MS = 5000
GAP_MS = 15_000  # Snapshots that are further apart than this are not compared.
# Changes are shown for as long as snapshots are stored.
CHANGES_MS = LAGS_MAX * LAG_SECONDS * 1000


def caught_up_voters(quorum: Quorum, cluster: Cluster) -> tuple[int, ...]:
    """Return the ids of the voters that keep up with the metadata log, except those that are also brokers and are down."""
    alive = {voter.node_id for voter in quorum.voters if voter.lag <= METADATA_LAG_MAX}
    return tuple(sorted(alive - (cluster.brokers.keys() - {*cluster.alive})))


def has_changed(before: Snapshot, after: Snapshot) -> bool:
    """Return whether two snapshots differ, apart from what always grows: the metadata log and the age of unconsumed records."""
    old, new = before.cluster, after.cluster
    same_groups = old.groups is new.groups or _positions(old) == _positions(new)
    return not same_groups or _comparable_state(old) != _comparable_state(new) or before.recent_changes != after.recent_changes


def _comparable_state(cluster: Cluster) -> tuple[object, ...]:
    quorum = cluster.quorum
    voters = None if quorum is None else (quorum.leader, quorum.epoch, len(quorum.voters), caught_up_voters(quorum, cluster))
    transactions = cluster.transactions, cluster.transactions_complete
    return voters, cluster.brokers, cluster.partitions, cluster.groups_complete, transactions, cluster.share_groups


def _positions(cluster: Cluster) -> list[tuple[object, ...]]:
    """Return the groups' state without the lag in seconds."""
    return [
        (
            name,
            (group.state, group.type, group.epoch),
            group.members,
            [(read.topic, read.partition, read.committed, read.log_end, read.lag) for read in group.positions],
        )
        for name, group in cluster.groups.items()
    ]


def next_snapshot(last: Snapshot | None, now_ms: int, cluster: Cluster | None, *, hangs: bool = False) -> Snapshot:
    """Build the snapshot that follows `last`.

    `cluster` is None if no broker responds. The previous state is then kept, with every broker marked as down, and `hangs` tells
    whether the requests timed out.
    """
    before = last.cluster if last is not None else Cluster()
    if cluster is None:  # `seen_ms`, the time of the last response from a broker, then stays as it was.
        unresponsive = {node_id: replace(broker, answers=False, hangs=hangs) for node_id, broker in before.brokers.items()}
        found, seen_ms = replace(before, brokers=unresponsive), last.seen_ms if last is not None else 0
    else:
        # The groups of a lost coordinator keep their last state until another coordinator has loaded them.
        groups = cluster.groups if cluster.groups_complete else {**before.groups, **cluster.groups}
        shared = cluster.share_groups if cluster.groups_complete else {**before.share_groups, **cluster.share_groups}
        found, seen_ms = replace(cluster, brokers=_brokers(before, cluster), groups=groups, share_groups=shared), now_ms
    recent = [timed for timed in last.recent_changes if now_ms - timed.at_ms <= CHANGES_MS] if last is not None else []
    quorum = found.quorum
    # After a gap in sampling the time of a change is unknown, so none is recorded.
    if last is not None and before.brokers and now_ms - last.at_ms <= GAP_MS:
        # The quorum is unknown during an election.
        known = before.quorum or last.known_quorum
        quorum = quorum or known
        for timed in condensed(now_ms, changes(replace(before, quorum=known), found)):
            _add(recent, timed)
    lags = _lags(last, now_ms, found if cluster is None else cluster)
    return Snapshot(now_ms, found, seen_ms, tuple(recent[-CHANGES_MAX:]), lags, quorum)


def _brokers(before: Cluster, after: Cluster) -> dict[int, Broker]:
    """Return the new brokers. One that hung and responds again keeps `hangs` while it is fenced, or it would show as down."""
    hung = {node_id for node_id, broker in before.brokers.items() if broker.hangs}
    return {
        node_id: replace(broker, hangs=True) if node_id in hung and broker.answers and broker.fenced else broker
        for node_id, broker in after.brokers.items()
    }


def condensed(now_ms: int, found: Iterable[Change]) -> list[TimedChange]:
    """Timestamp the changes, and merge similar ones into one entry with a count if there are many."""
    alike: dict[object, list[Change]] = defaultdict(list)
    for change in found:
        # Only a group's creation and deletion are listed. Its other states follow from members joining and leaving.
        if not isinstance(change, GroupStateChanged) or None in (change.before, change.after):
            alike[_kind(change)].append(change)
    timed_changes = []
    for same in alike.values():
        if len(same) <= ALIKE_MAX and not isinstance(same[0], IsrChanged):
            timed_changes += [TimedChange(now_ms, change) for change in same]
        else:
            timed_changes.append(TimedChange(now_ms, same[0], len(same)))
    return timed_changes


def _kind(change: Change) -> object:
    """Return a key that is equal for similar changes."""
    match change:
        case LeaderChanged():
            return type(change), change.before, change.after
        case IsrChanged():
            return type(change), change.left, change.joined
        case PartitionCreated() | PartitionDeleted():
            return type(change), change.topic
        case MemberJoined() | MemberLeft():
            return type(change), change.group
    return change


def _add(recent: list[TimedChange], new: TimedChange) -> None:
    """Append a change. An ISR change is merged into a recent one in which the same replicas joined or left."""
    for place, old in reversed(list(enumerate(recent))):
        if not isinstance(new.change, IsrChanged) or new.at_ms - old.at_ms > TOGETHER_MS:
            break
        if _kind(old.change) == _kind(new.change):
            recent[place] = replace(old, count=old.count + new.count)
            return
        if isinstance(old.change, IsrChanged) and (old.change.left, old.change.joined) == (new.change.joined, new.change.left):
            # The opposite change has happened since, so this one is a separate entry.
            break
    recent.append(new)


def _lags(last: Snapshot | None, now_ms: int, cluster: Cluster) -> dict[str, tuple[int | None, ...]]:
    """Extend each group's lag history, which has the highest lag of each interval of LAG_SECONDS."""
    spans = 0 if last is None else now_ms // 1000 // LAG_SECONDS - last.at_ms // 1000 // LAG_SECONDS
    earlier = {} if last is None else last.lags  # `spans` is the number of intervals that have begun since `last`.
    found = {}
    # Keep the groups of a coordinator that does not respond.
    for name in cluster.groups if cluster.groups_complete else {**earlier, **cluster.groups}:
        group, known = cluster.groups.get(name), earlier.get(name, ())
        lag = None if group is None else sum(position.lag or 0 for position in group.positions)
        if known and spans <= 0:  # Still the same interval: keep its maximum.
            found[name] = (*known[:-1], max((sample for sample in (known[-1], lag) if sample is not None), default=None))
        else:  # A new interval. Skipped intervals get None.
            found[name] = (*known, *(None,) * min(spans - 1, LAGS_MAX), lag)[-LAGS_MAX:]
    return found
