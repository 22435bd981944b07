"""Whom an unclean election chooses: the replica with the most complete log (docs/adr/0041).

The log of a partition without a leader does not change, and brokers report its end in their heartbeats. Reports and waits are
soft state: a new controller gets the reports with the next heartbeats, and waits anew. Leaves out: whether an unclean election
is allowed at all (`elections`). Source: the unclean recovery of KIP-966, which Apache Kafka 4.3 does not have.
"""

from collections.abc import Callable, Mapping

from tinykraft.controller.context import DecisionContext, Wait
from tinykraft.controller.sessions import LogEnd
from tinykraft.metadata.image import NO_LEADER, TopicImage

TIMEOUT = "unclean.recovery.timeout.ms"
NO_EPOCH = -1


def reports(context: DecisionContext, topic: TopicImage, index: int) -> dict[int, LogEnd]:
    """By replica: where its log ends, if it has said so since the partition lost its leader."""
    partition = topic.partitions[index]
    found = {one: context.sessions.log_end(one, topic.topic_id, index, partition.leader_epoch) for one in partition.replicas}
    return {replica: end for replica, end in found.items() if end is not None}


def best_at_hand(context: DecisionContext, topic: TopicImage, index: int, acceptable: Callable[[int], bool], usual: int) -> int:
    """The most complete of those that may lead now. `usual`, Kafka's choice, wins a tie, and when it cannot be compared."""
    ends = {replica: end for replica, end in reports(context, topic, index).items() if acceptable(replica)}
    return _most_complete(ends, usual) if usual in ends else usual


def _most_complete(ends: Mapping[int, LogEnd], usual: int) -> int:
    """The latest epoch, then the longest: a longer log of an earlier epoch ends with records that were never committed."""
    best = max(ends, key=lambda replica: (ends[replica], replica == usual))
    # An empty log has no epoch. It begins where everything before was committed, and deleted.
    emptied = [replica for replica, end in ends.items() if end.epoch == NO_EPOCH and end.offset > ends[best].offset]
    return max(emptied, key=ends.__getitem__, default=best)


def begin_wait(context: DecisionContext, topic: TopicImage, index: int, usual: int, *, for_absent: bool) -> Wait:
    """Note that a partition waits for reports, or goes on waiting."""
    partition = topic.partitions[index]
    # It may be losing its leader by this very decision.
    epoch = partition.leader_epoch + (partition.leader != NO_LEADER)
    known = context.waits.get((topic.topic_id, index))
    since_ms = known.since_ms if known is not None and known.leader_epoch == epoch else context.now_ms
    wait = context.waits[topic.topic_id, index] = Wait(epoch, since_ms, usual, for_absent)
    return wait


def choose(context: DecisionContext, topic: TopicImage, index: int, acceptable: Callable[[int], bool], wait: Wait) -> int:
    """The leader; NO_LEADER while a report is missing or the best replica cannot lead yet, until the time-out."""
    awaited = [one for one in topic.partitions[index].replicas if _is_awaited(context, one, acceptable, wait)]
    is_over = context.now_ms - wait.since_ms >= context.config.value(TIMEOUT)
    if is_over or wait.usual not in awaited or len(awaited) == 1:
        return best_at_hand(context, topic, index, acceptable, wait.usual)
    ends = reports(context, topic, index)
    if not all(replica in ends for replica in awaited):
        return NO_LEADER
    best = _most_complete({replica: ends[replica] for replica in awaited}, wait.usual)
    return best if acceptable(best) else NO_LEADER


def _is_awaited(context: DecisionContext, replica: int, acceptable: Callable[[int], bool], wait: Wait) -> bool:
    known = context.image.brokers.get(replica)
    if known is None or not context.sessions.may_report(replica):
        return False
    is_starting = known.fenced and context.sessions.is_valid(replica, known.epoch, context.now_ms)
    return wait.for_absent or acceptable(replica) or is_starting


def describe(context: DecisionContext, topic: TopicImage, index: int) -> str:
    """What is known of each replica, for the log."""
    ends = reports(context, topic, index)
    return ", ".join(
        f"broker {one} ends at offset {ends[one].offset} in epoch {ends[one].epoch}"
        if one in ends
        else f"broker {one} has not reported its log"
        for one in topic.partitions[index].replicas
    )
