"""Builds the next snapshot for the console (the pages about Kafka): the polled cluster, its recent changes, and lag history."""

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

from board_web.kafka.console.certainty import known_lag
from board_web.kafka.console.snapshots import LAG_SECONDS, LAGS_MAX, Snapshot, TimedChange, without_lag

CHANGES_MAX = 30
# Up to this many similar changes are listed individually. More are merged into one entry with a count.
ALIKE_MAX = 2
# A broker's replicas rejoin their ISRs one by one, so ISR changes within this time are merged into one entry.
TOGETHER_MS = 5000
GAP_MS = 15_000  # Snapshots that are further apart than this are not compared.
CHANGES_MS = LAGS_MAX * LAG_SECONDS * 1000  # Changes are shown for as long as snapshots are stored.


def caught_up_voters(quorum: Quorum, cluster: Cluster) -> tuple[int, ...]:
    """Return the ids of the voters that keep up with the metadata log, except those that are also brokers and are down."""
    down_brokers = cluster.brokers.keys() - {*cluster.alive}
    return tuple(sorted({voter.node_id for voter in quorum.voters if voter.lag <= METADATA_LAG_MAX} - down_brokers))


def has_changed(before: Snapshot, after: Snapshot) -> bool:
    """Return whether two snapshots differ, apart from what always grows: the metadata log and the age of unconsumed records."""
    old, new = before.cluster, after.cluster
    same_groups = old.groups is new.groups or _positions(old) == _positions(new)
    return not same_groups or _comparable_state(old) != _comparable_state(new) or before.recent_changes != after.recent_changes


def _comparable_state(cluster: Cluster) -> tuple[object, ...]:
    quorum = cluster.quorum
    voters = None if quorum is None else (quorum.leader, quorum.epoch, len(quorum.voters), caught_up_voters(quorum, cluster))
    transactions = cluster.transactions, cluster.transactions_complete
    return (
        voters,
        cluster.brokers,
        cluster.partitions,
        cluster.groups_complete,
        transactions,
        cluster.share_groups,
        cluster.failures,
    )


def _positions(cluster: Cluster) -> list[tuple[object, ...]]:
    """Return the groups' state without the lag in seconds."""
    return [
        (
            name,
            (group.state, group.type, group.epoch),
            group.members,
            [(row.topic, row.partition, row.committed, row.log_end, row.lag) for row in group.positions],
        )
        for name, group in cluster.groups.items()
    ]


def next_snapshot(
    last: Snapshot | None, now_ms: int, cluster: Cluster | None, *, hangs: bool = False, reason: str = ""
) -> Snapshot:
    """Build the snapshot that follows `last`.

    `cluster` is None if no broker responds. The previous state is then kept, with every broker marked as down. `hangs` tells
    whether the requests timed out, and `reason` is their error.
    """
    previous = last.cluster if last is not None else Cluster()
    if cluster is None:
        unresponsive = {node_id: replace(broker, answers=False, hangs=hangs) for node_id, broker in previous.brokers.items()}
        state = replace(previous, brokers=unresponsive, failures=(reason,) if reason else ())
        seen_ms = last.seen_ms if last is not None else 0  # The time of the last response from a broker.
    else:
        # Groups are incomplete while a coordinator does not respond. The missing ones then keep their state, but no lag.
        groups = cluster.groups if cluster.groups_complete else {**without_lag(previous.groups), **cluster.groups}
        share_groups = (
            cluster.share_groups if cluster.groups_complete else {**without_lag(previous.share_groups), **cluster.share_groups}
        )
        state = replace(cluster, brokers=_brokers(previous, cluster), groups=groups, share_groups=share_groups)
        seen_ms = now_ms
    entries = [entry for entry in last.recent_changes if now_ms - entry.at_ms <= CHANGES_MS] if last is not None else []
    quorum = state.quorum
    # After a gap in sampling the time of a change is unknown, so none is recorded.
    if last is not None and previous.brokers and now_ms - last.at_ms <= GAP_MS:
        # The quorum is None during an election. Compare with the last known one, so that a new controller is noticed.
        last_quorum = previous.quorum or last.known_quorum
        quorum = quorum or last_quorum
        for entry in condensed(now_ms, changes(replace(previous, quorum=last_quorum), state)):
            _add(entries, entry)
    lags = _lags(last, now_ms, cluster or Cluster())
    return Snapshot(now_ms, state, seen_ms, tuple(entries[-CHANGES_MAX:]), lags, quorum)


def _brokers(before: Cluster, after: Cluster) -> dict[int, Broker]:
    """Return `after`'s brokers. A hung broker that responds again but is still fenced keeps `hangs`, or it would show as down."""
    hung = {node_id for node_id, broker in before.brokers.items() if broker.hangs}
    return {
        node_id: replace(broker, hangs=True) if node_id in hung and broker.answers and broker.fenced else broker
        for node_id, broker in after.brokers.items()
    }


def condensed(now_ms: int, found: Iterable[Change]) -> list[TimedChange]:
    """Timestamp the changes, and merge similar ones into one entry with a count if there are many."""
    changes_by_kind: dict[object, list[Change]] = defaultdict(list)
    for change in found:
        # Only a group's creation and deletion are listed. Its other states follow from members joining and leaving.
        if not isinstance(change, GroupStateChanged) or None in (change.before, change.after):
            changes_by_kind[_kind(change)].append(change)
    timed_changes = []
    for batch in changes_by_kind.values():  # ISR changes are always merged.
        if len(batch) <= ALIKE_MAX and not isinstance(batch[0], IsrChanged):
            timed_changes += [TimedChange(now_ms, change) for change in batch]
        else:
            timed_changes.append(TimedChange(now_ms, batch[0], len(batch)))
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
    for index, old in reversed(list(enumerate(recent))):
        if not isinstance(new.change, IsrChanged) or new.at_ms - old.at_ms > TOGETHER_MS:
            break
        if _kind(old.change) == _kind(new.change):
            recent[index] = replace(old, count=old.count + new.count)
            return
        if isinstance(old.change, IsrChanged) and (old.change.left, old.change.joined) == (new.change.joined, new.change.left):
            break  # `old` is the opposite change. Merging into an entry before it would show the two in the wrong order.
    recent.append(new)


def _lags(last: Snapshot | None, now_ms: int, cluster: Cluster) -> dict[str, tuple[int | None, ...]]:
    """Extend each group's lag history, which has the highest lag of each interval of LAG_SECONDS."""
    new_intervals = 0 if last is None else now_ms // 1000 // LAG_SECONDS - last.at_ms // 1000 // LAG_SECONDS
    old_histories = {} if last is None else last.lags
    histories = {}
    # While their coordinator does not respond, groups are missing from `cluster`. Continue their histories with None.
    for name in cluster.groups if cluster.groups_complete else {**old_histories, **cluster.groups}:
        group, history = cluster.groups.get(name), old_histories.get(name, ())
        lag = None if group is None else known_lag(group)
        if history and new_intervals <= 0:  # Still the same interval: keep its maximum.
            histories[name] = (*history[:-1], max((sample for sample in (history[-1], lag) if sample is not None), default=None))
        else:
            skipped_intervals = (None,) * min(new_intervals - 1, LAGS_MAX)
            histories[name] = (*history, *skipped_intervals, lag)[-LAGS_MAX:]
    return histories
