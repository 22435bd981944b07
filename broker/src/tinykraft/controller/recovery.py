"""Chooses the replica with the most complete log in an unclean election, to lose as few records as possible (docs/adr/0041).

The log of a partition without a leader does not change, and brokers report its end in their heartbeats. The election waits for
these reports, up to `unclean.recovery.timeout.ms` unless the last leader has lost its disk. Reports and pending elections exist
only in memory: a new controller gets the reports with the next heartbeats, and waits again. `elections` decides whether an
unclean election is allowed at all. This is the unclean recovery of KIP-966, which Apache Kafka 4.3 does not implement. `usual` is
the replica that Kafka would elect, and `acceptable(replica)` says whether a replica may lead now.
"""

from collections.abc import Callable, Mapping

from tinykraft.controller.context import DecisionContext, Wait
from tinykraft.controller.sessions import LogEnd
from tinykraft.metadata.image import NO_LEADER, RESERVED_DIRECTORIES, PartitionImage, TopicImage

TIMEOUT = "unclean.recovery.timeout.ms"
NO_EPOCH = -1


def reports(context: DecisionContext, topic: TopicImage, index: int) -> dict[int, LogEnd]:
    """Return the log end of each replica that has reported one since the partition lost its leader."""
    partition = topic.partitions[index]
    found = {
        replica: context.sessions.log_end(replica, topic.topic_id, index, partition.leader_epoch)
        for replica in partition.replicas
    }
    return {replica: end for replica, end in found.items() if end is not None}


def best_at_hand(context: DecisionContext, topic: TopicImage, index: int, acceptable: Callable[[int], bool], usual: int) -> int:
    """Return the most complete replica that may lead now. `usual` (Kafka's choice) wins if it ties or has not reported."""
    ends = {replica: end for replica, end in reports(context, topic, index).items() if acceptable(replica)}
    return _most_complete(ends, usual) if usual in ends else usual


def _most_complete(ends: Mapping[int, LogEnd], usual: int) -> int:
    """Rank by last epoch, then by length: a longer log of an earlier epoch ends with records that were never committed."""
    best = max(ends, key=lambda replica: (ends[replica], replica == usual))
    # A log emptied by retention has no epoch, but everything before its offset was committed. It wins if that offset is higher.
    emptied = [replica for replica, end in ends.items() if end.epoch == NO_EPOCH and end.offset > ends[best].offset]
    return max(emptied, key=ends.__getitem__, default=best)


def begin_wait(context: DecisionContext, topic: TopicImage, index: int, usual: int, *, for_absent: bool) -> Wait:
    """Register a pending unclean election and return it. One that is pending in the same leader epoch keeps its start time."""
    partition = topic.partitions[index]
    # If the partition still has a leader, the current decision removes it, which raises the leader epoch.
    epoch = partition.leader_epoch + (partition.leader != NO_LEADER)
    known = context.waits.get((topic.topic_id, index))
    if known is None or known.leader_epoch != epoch:
        known = Wait(epoch, context.now_ms, usual, for_absent)
    wait = context.waits[topic.topic_id, index] = known._replace(usual=usual, for_absent=for_absent)
    return wait


def choose(context: DecisionContext, topic: TopicImage, index: int, acceptable: Callable[[int], bool], wait: Wait) -> int:
    """Return the leader for a pending unclean election, or NO_LEADER to keep waiting.

    After the timeout, or if there is nothing to compare, the best replica that may lead now wins. Until then the election waits
    for the reports of all awaited replicas, and then for the best of them to become able to lead.
    """
    awaited = [replica for replica in topic.partitions[index].replicas if _is_awaited(context, replica, acceptable, wait)]
    is_over = is_overdue(context, wait) and not has_no_timeout(context, topic.partitions[index], wait)
    if is_over or wait.usual not in awaited or len(awaited) == 1:
        return best_at_hand(context, topic, index, acceptable, wait.usual)
    ends = reports(context, topic, index)
    if not all(replica in ends for replica in awaited):
        return NO_LEADER
    best = _most_complete({replica: ends[replica] for replica in awaited}, wait.usual)
    return best if acceptable(best) else NO_LEADER


def is_overdue(context: DecisionContext, wait: Wait) -> bool:
    timeout_ms: int = context.config.value(TIMEOUT)
    return context.now_ms - wait.since_ms >= timeout_ms


def has_no_timeout(context: DecisionContext, partition: PartitionImage, wait: Wait) -> bool:
    """Return whether the last leader has lost its log, so that an absent replica may have the only copy of committed records."""
    return wait.for_absent and wait.usual in on_new_disks(context, partition)


def _is_awaited(context: DecisionContext, replica: int, acceptable: Callable[[int], bool], wait: Wait) -> bool:
    """Return whether to wait for a replica: it can report, and is alive or starting, or `wait` includes absent brokers."""
    known = context.image.brokers.get(replica)
    if known is None or not context.sessions.may_report(replica):
        return False
    is_starting = known.fenced and context.sessions.is_valid(replica, known.epoch, context.now_ms)
    return wait.for_absent or acceptable(replica) or is_starting


def is_best_possible(context: DecisionContext, topic: TopicImage, index: int, leader: int) -> bool:
    """Return whether no log can be more complete than that of `leader`, so that its election discards no committed record."""
    partition = topic.partitions[index]
    if not partition.last_known_elr:  # Despite its name, this field holds the last leader.
        # A cancelled reassignment may have dropped the last leader, whose log is then not among those compared.
        return False
    if partition.replicas == (leader,):
        return True
    ends = reports(context, topic, index)
    return len(ends) == len(partition.replicas) and _most_complete(ends, leader) == leader


def on_new_disks(context: DecisionContext, partition: PartitionImage) -> list[int]:
    """Return the brokers that have registered without the log directory that held their replica.

    The metadata shows this for as long as the partition has no leader, because `directories` records no new directory until then.
    """
    brokers = context.image.brokers
    return [
        replica
        for replica, directory in zip(partition.replicas, partition.directories, strict=False)
        if directory.int >= RESERVED_DIRECTORIES and replica in brokers and directory not in brokers[replica].directories
    ]


def describe(context: DecisionContext, topic: TopicImage, index: int) -> str:
    ends = reports(context, topic, index)
    return ", ".join(
        f"broker {replica} ends at offset {ends[replica].offset} in epoch {ends[replica].epoch}"
        if replica in ends
        else f"broker {replica} has not reported its log"
        for replica in topic.partitions[index].replicas
    )
