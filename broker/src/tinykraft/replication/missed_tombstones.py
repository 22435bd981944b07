"""Decides whether a follower must copy a compacted log anew, because the leader may have removed tombstones that it never got.

Log cleaners keep tombstones and transaction markers while a replica is outside the ISR. That does not protect two kinds of
replica: one that was removed and added again while its broker was down, and a new one whose leader changes to a replica that has
compacted more. Either could keep a deleted value, or an open transaction, for ever.

Both kinds resume copying in a later leader epoch, and then receive batches with gaps in their offsets. A member of the ISR never
sees a gap, since only committed records are compacted. Apache Kafka has no such check (docs/adr/0088).
"""

from tinykraft_wire.record.batch import Buffer, iter_batches

from tinykraft.log.log_config import compacts
from tinykraft.metadata.topic_names import INTERNAL
from tinykraft.replication.partition import Partition


def may_have_missed_tombstones(partition: Partition, records: Buffer, wall_ms: int) -> bool:
    """For a follower that resumes an older copy of the log: return whether to start over instead of appending `records`."""
    log = partition.log
    if not compacts(log.config) or not _has_gap(records, log.log_end_offset):
        return False
    # Always start over if markers expire within seconds (internal topics), or the replica is new and has little to lose.
    if partition.topic in INTERNAL or partition.is_being_added:
        return True
    # A missed tombstone is newer than this log's last record, so it can be gone only if that record is delete.retention.ms old.
    # The record's timestamp may be in the future, and the file's time is too late if this replica lagged, so the earlier counts.
    try:
        modified_ms = log.active.log.storage.modified_ms(log.active.log.path)
    except OSError:
        return True
    written_ms = min(modified_ms, max(segment.max_timestamp for segment in log.segments))
    return wall_ms - written_ms >= log.config.delete_retention_ms


def _has_gap(records: Buffer, next_offset: int) -> bool:
    for header, _ in iter_batches(records):
        if header.next_offset - next_offset > header.records_count:  # The batch covers more offsets than it has records.
            return True
        next_offset = header.next_offset
    return False
