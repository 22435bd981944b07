"""Finds the offset at which a follower's log diverges from the leader's, by comparing leader epochs.

An `EpochEnd` is a leader epoch and the offset after its last record; a snapshot is identified by the one at which it ends. This
corresponds to Kafka's ``ReplicatedLog.validateOffsetAndEpoch`` and ``truncateToEndOffset`` (KIP-101, KIP-595).
"""

from tinykraft.log.leader_epochs import UNDEFINED_EPOCH, LeaderEpochs
from tinykraft.raft.messages import EpochEnd


def _end_of(epochs: LeaderEpochs, end_offset: int, epoch: int) -> EpochEnd:
    """Return the log's largest epoch up to `epoch`, and its end. An epoch before all known ones ends where they begin."""
    known, end = epochs.end_offset(epoch, end_offset)
    return EpochEnd(max(epochs.latest, 0), end_offset) if known == UNDEFINED_EPOCH else EpochEnd(known, end)


def compare(
    epochs: LeaderEpochs, start_offset: int, end_offset: int, snapshots: list[EpochEnd], other: EpochEnd
) -> tuple[EpochEnd | None, EpochEnd | None]:
    """Compare a follower's log with the leader's, and return (diverging epoch, snapshot), of which at most one is set.

    `other` is the follower's last epoch and end offset. The other arguments describe the leader's log, with `snapshots` oldest
    first. The result is:
    - (None, newest snapshot) if the follower needs deleted records, differs at the log's start, or is in an epoch before the
      oldest snapshot's;
    - (epoch and its end offset, None) if the leader lacks the follower's last epoch or has less of it: the follower truncates;
    - (None, None) if the follower's log is a prefix of the leader's.
    """
    if snapshots:
        before_start = other.end_offset < start_offset or other.epoch < snapshots[0].epoch
        if before_start or (other.end_offset == start_offset and other.epoch != snapshots[0].epoch):
            return None, snapshots[-1]
    own = _end_of(epochs, end_offset, other.epoch)
    if own.epoch != other.epoch or own.end_offset < other.end_offset:
        return own, None
    return None, None


def truncation_offset(epochs: LeaderEpochs, end_offset: int, leaders: EpochEnd) -> int:
    """Return the offset to which a follower truncates, given the diverging epoch and its end offset on the leader (`leaders`).

    If the follower lacks that epoch, it truncates to the end of its preceding one, and the next fetch compares again.
    """
    own = _end_of(epochs, end_offset, leaders.epoch)
    if leaders.epoch in (0, own.epoch):  # Epoch 0 is that of an empty log.
        return min(own.end_offset, leaders.end_offset)
    return own.end_offset
