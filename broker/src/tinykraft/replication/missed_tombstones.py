"""Decides whether a follower must copy a compacted log again, because the leader may have dropped what completes its copy.

Cleaners keep tombstones and transaction markers while a replica is outside the ISR. That does not protect two kinds of replica:
one that was removed and added again while its broker was down, and a new one whose leader changes to a replica that has compacted
more. Either could keep a deleted value, or an open transaction, for ever.

Both continue their log in a later leader epoch, and then receive batches that compaction has thinned. A member of the ISR never
does, since only committed records are compacted. Apache Kafka has no such check (docs/adr/0088).
"""

from tinykraft_wire.record.batch import Buffer, iter_batches

from tinykraft.log.log_config import compacts
from tinykraft.metadata.topic_names import INTERNAL
from tinykraft.replication.partition import Partition


def may_have_missed_tombstones(partition: Partition, records: Buffer, wall_ms: int) -> bool:
    """Return whether `records` must not be appended to a follower that `continues_older_copy`."""
    log = partition.log
    if not compacts(log.config) or not _has_gap(records, log.log_end_offset):
        return False
    # Markers of internal topics expire within seconds, and a new replica has little to lose.
    if partition.topic in INTERNAL or partition.is_being_added:
        return True
    # What this log lacks was written after its last record. That record's timestamp may be in the future, and its file's time is
    # too late if this replica was lagging, so the earlier of the two counts.
    try:
        modified_ms = log.active.log.storage.modified_ms(log.active.log.path)
    except OSError:
        return True
    written_ms = min(modified_ms, max(segment.max_timestamp for segment in log.segments))
    return wall_ms - written_ms >= log.config.delete_retention_ms


def _has_gap(records: Buffer, next_offset: int) -> bool:
    for header, _ in iter_batches(records):
        if header.next_offset - next_offset > header.records_count:
            return True
        next_offset = header.next_offset
    return False
