"""Counts the traffic, ISR changes and elections of this node's partitions since its start, like Kafka's ``BrokerTopicStats``."""

from dataclasses import dataclass

from tinykraft.log.partition_log import AppendInfo
from tinykraft.metadata.image import PartitionImage


@dataclass(slots=True)
class PartitionMetrics:
    """Counters summed over all partitions. Sizes are those of whole record batches."""

    bytes_in: int = 0
    messages_in: int = 0
    bytes_out: int = 0
    replication_bytes_out: int = 0
    isr_shrinks: int = 0
    isr_expands: int = 0
    elections: int = 0
    replication_bytes_in: int = 0
    # The part of the replication bytes that is for replicas which a reassignment adds (KIP-352).
    reassignment_bytes_in: int = 0
    reassignment_bytes_out: int = 0

    def appended(self, info: AppendInfo, size: int) -> None:
        """Count a batch that this node has appended as the leader, unless it was a duplicate."""
        if not info.duplicate:
            self.bytes_in += size
            self.messages_in += info.last_offset - info.first_offset + 1

    def served(self, size: int, *, to_follower: bool) -> None:
        if to_follower:
            self.replication_bytes_out += size
        else:
            self.bytes_out += size

    def copied(self, size: int, *, is_being_added: bool) -> None:
        """Count the batches that this node has fetched as a follower."""
        self.replication_bytes_in += size
        if is_being_added:
            self.reassignment_bytes_in += size

    def led(self, before: PartitionImage, after: PartitionImage) -> None:
        """Count the election or ISR change between two states of a partition that this node now leads."""
        self.elections += before.leader != after.leader
        # A replica that a reassignment removes has not fallen behind.
        kept = sum(replica in after.replicas for replica in before.isr)  # Members of the old ISR that are still replicas.
        self.isr_shrinks += len(after.isr) < kept
        self.isr_expands += len(after.isr) > kept
