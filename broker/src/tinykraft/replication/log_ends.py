"""Collects the log ends of partitions without a leader, which this broker reports in its heartbeats to the controller.

If no in-sync replica is left, the controller uses them to elect the most complete log (`controller.recovery`, docs/adr/0041).
"""

from collections.abc import Iterable

from tinykraft_wire.protocol.messages.broker_heartbeat import ReplicaLogEnd

from tinykraft.metadata.image import NO_LEADER, MetadataImage
from tinykraft.replication.partition import NO_EPOCH, Partition


def log_ends(partitions: Iterable[Partition]) -> list[ReplicaLogEnd]:
    return [_end_of(partition) for partition in partitions if partition.image is not None and partition.image.leader == NO_LEADER]


def _end_of(partition: Partition) -> ReplicaLogEnd:
    log = partition.log
    # Use the epoch of the last record. The log's latest epoch may be one in which this node led but wrote nothing.
    last_epoch = log.epochs.epoch_at(log.log_end_offset - 1) if log.log_start_offset < log.log_end_offset else NO_EPOCH
    return ReplicaLogEnd(
        topic_id=partition.topic_id,
        partition_index=partition.index,
        current_leader_epoch=partition.leader_epoch,
        last_epoch=last_epoch,
        end_offset=log.log_end_offset,
    )


def has_lost_a_leader(before: MetadataImage, after: MetadataImage) -> bool:
    """Return whether some partition has changed and has no leader, so that there may be a new log end to report."""
    for name, topic in after.topics.items():
        old = before.topics.get(name)
        if old is not None and old is not topic:  # Metadata is immutable, so an unchanged topic or partition is the same object.
            for index, state in topic.partitions.items():
                if state.leader == NO_LEADER and state is not old.partitions.get(index):
                    return True
    return False
