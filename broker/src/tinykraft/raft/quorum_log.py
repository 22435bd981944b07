"""Combines a partition's log with its snapshots into the metadata log that the quorum replicates (Kafka's ``KafkaRaftLog``).

A snapshot is identified by an `EpochEnd`: the epoch of its last record, and its end offset. Invariants: a snapshot holds
everything that was deleted from the log, and no snapshot ends before the log's start offset. A leader compares the epoch of a
follower at the start offset with its oldest snapshot's epoch. If that snapshot ended earlier, they could differ for ever, and the
follower would be sent snapshots endlessly.
"""

from tinykraft.log.partition_log import PartitionLog
from tinykraft.log.properties import DirectoryError
from tinykraft.raft import divergence
from tinykraft.raft.messages import EpochEnd
from tinykraft.raft.snapshots import SnapshotStore

NOTHING = EpochEnd(0, 0)  # Stands in for the newest snapshot while there is none.


class QuorumLog:
    """The metadata log and its snapshots. Opening reconciles the two, and raises DirectoryError if they leave a gap."""

    def __init__(self, log: PartitionLog, snapshots: SnapshotStore) -> None:
        self.log = log
        self.snapshots = snapshots
        newest = self.newest
        if log.log_end_offset < newest.end_offset or not self._agrees(newest):
            # The log ends before the snapshot or contradicts it, as after a crash that followed a download. The snapshot wins.
            self.begin_behind(newest)
        if log.log_start_offset > newest.end_offset:
            raise DirectoryError(
                f"{log.directory} begins at offset {log.log_start_offset}, and no snapshot holds what was before; restore it"
            )
        if newest.end_offset == log.log_end_offset and newest.end_offset:
            log.assign_epoch(newest.epoch, newest.end_offset)
        self._drop_old_snapshots()

    def _agrees(self, snapshot: EpochEnd) -> bool:
        """Return False if the log has the snapshot's last offset, but from another epoch than the snapshot."""
        last = snapshot.end_offset - 1
        return not self.log.log_start_offset <= last < self.log.log_end_offset or self.log.epochs.epoch_at(last) == snapshot.epoch

    @property
    def newest(self) -> EpochEnd:
        return self.snapshots.latest or NOTHING

    @property
    def end_offset(self) -> int:
        return self.log.log_end_offset

    @property
    def start_offset(self) -> int:
        return self.log.log_start_offset

    @property
    def last_epoch(self) -> int:
        return max(self.log.epochs.latest, 0)

    @property
    def is_durable(self) -> bool:
        return self.log.persisted_end_offset >= self.log.log_end_offset

    def compare(self, offset: int, last_epoch: int) -> tuple[EpochEnd | None, EpochEnd | None]:
        """Check a follower's log end. Return (the epoch where it diverges, a snapshot that it needs); at most one is set."""
        other = EpochEnd(last_epoch, offset)
        return divergence.compare(self.log.epochs, self.start_offset, self.end_offset, self.snapshots.ids, other)

    def truncation_offset(self, end: EpochEnd) -> int:
        return divergence.truncation_offset(self.log.epochs, self.end_offset, end)  # `end` is the leader's diverging epoch.

    def truncate_to(self, offset: int) -> None:
        """Truncate what the leader does not have. An empty log continues in the last epoch of its snapshot."""
        newest = self.newest
        if offset <= self.log.log_start_offset and offset == newest.end_offset:
            self.begin_behind(newest)
        else:
            self.log.truncate_to(offset)

    def begin_behind(self, snapshot: EpochEnd) -> None:
        """Discard the whole log, and restart it at the snapshot's end offset."""
        self.log.truncate_fully(snapshot.end_offset, snapshot.epoch)
        self._drop_old_snapshots()

    def _drop_old_snapshots(self) -> None:
        for snapshot in [snapshot for snapshot in self.snapshots.ids if snapshot.end_offset < self.log.log_start_offset]:
            self.snapshots.remove(snapshot)

    def clean(self, now_ms: int, retention_bytes: int, retention_ms: int) -> None:
        """Delete the oldest snapshot, and the log up to the next one, while the total is too large or that snapshot too old.

        The newest snapshot always stays. `now_ms` is wall time, and a retention of -1 means no limit.
        """
        while len(self.snapshots.ids) > 1:
            oldest, following = self.snapshots.ids[:2]
            size = self.log.size_bytes + sum(self.snapshots.size(snapshot) for snapshot in self.snapshots.ids)
            too_large = 0 <= retention_bytes < size
            too_old = 0 <= retention_ms < now_ms - self.snapshots.made_ms(oldest)
            if not (too_large or too_old):
                return
            self.snapshots.remove(oldest)
            self.log.advance_start(following.end_offset)
