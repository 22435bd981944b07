"""Declares the keys and values that Kafka stores in `__consumer_offsets` for the consumer groups of KIP-848.

On disk, a key is preceded by its type number (`key=`), and a value by its version, each as an int16.
A field's string, such as "3+", is the range of versions that have it. `flexible` versions allow optional fields with a `tag`.
"""

from tinykraft_wire.protocol.message import Record, Struct
from tinykraft_wire.protocol.types import UUID, array, blob, int8, int32, int64, string, struct, uuid_


class ConsumerGroupMetadataKey(Record, key=3, versions="0"):
    group_id: str = string("0")


class ConsumerGroupMetadataValue(Record, key=3, versions="0", flexible="0+"):
    """The group epoch, and a hash of the subscribed topics' metadata in that epoch."""

    epoch: int = int32()
    metadata_hash: int = int64(tag=0)


class ConsumerGroupPartitionMetadataKey(Record, key=4, versions="0"):
    group_id: str = string("0")


class PartitionMetadata(Struct):
    partition: int = int32()
    racks: list[str] = array(string)


class TopicMetadata(Struct):
    topic_id: UUID = uuid_()
    topic_name: str = string()
    num_partitions: int = int32()
    partition_metadata: list[PartitionMetadata] = array(PartitionMetadata)


class ConsumerGroupPartitionMetadataValue(Record, key=4, versions="0", flexible="0+"):
    """The subscribed topics, as Kafka 4.0 wrote them. Later releases store `metadata_hash` instead (KIP-1101)."""

    topics: list[TopicMetadata] = array(TopicMetadata)


class ConsumerGroupMemberMetadataKey(Record, key=5, versions="0"):
    group_id: str = string("0")
    member_id: str = string("0")


class ClassicProtocol(Struct):
    name: str = string()
    metadata: bytes = blob()


class ClassicMemberMetadata(Struct):
    session_timeout_ms: int = int32()
    supported_protocols: list[ClassicProtocol] = array(ClassicProtocol)


class ConsumerGroupMemberMetadataValue(Record, key=5, versions="0", flexible="0+"):
    """A member's client details and subscription."""

    instance_id: str | None = string(nullable="0+")
    rack_id: str | None = string(nullable="0+")
    client_id: str = string()
    client_host: str = string()
    subscribed_topic_names: list[str] = array(string)
    subscribed_topic_regex: str | None = string(nullable="0+")
    rebalance_timeout_ms: int = int32(default=-1)
    server_assignor: str | None = string(nullable="0+")
    # The default is not None, so that None is written explicitly. Kafka reads a missing tag as a member of the classic protocol.
    classic_member_metadata: ClassicMemberMetadata | None = struct(ClassicMemberMetadata, nullable="0+", tag=0)


class ConsumerGroupTargetAssignmentMetadataKey(Record, key=6, versions="0"):
    group_id: str = string("0")


class ConsumerGroupTargetAssignmentMetadataValue(Record, key=6, versions="0", flexible="0+"):
    """For which group epoch the target assignment was computed, and when."""

    assignment_epoch: int = int32()
    assignment_timestamp: int = int64(ignorable=True, tag=0)


class ConsumerGroupTargetAssignmentMemberKey(Record, key=7, versions="0"):
    group_id: str = string("0")
    member_id: str = string("0")


class TopicPartition(Struct):
    topic_id: UUID = uuid_()
    partitions: list[int] = array(int32)


class ConsumerGroupTargetAssignmentMemberValue(Record, key=7, versions="0", flexible="0+"):
    """The partitions that a member is to own."""

    topic_partitions: list[TopicPartition] = array(TopicPartition)


class ConsumerGroupCurrentMemberAssignmentKey(Record, key=8, versions="0"):
    group_id: str = string("0")
    member_id: str = string("0")


class TopicPartitions(Struct):
    topic_id: UUID = uuid_()
    partitions: list[int] = array(int32)
    assignment_epochs: list[int] | None = array(int32, nullable="0+", default=None, tag=0)


class ConsumerGroupCurrentMemberAssignmentValue(Record, key=8, versions="0", flexible="0+"):
    """A member's epoch and current partitions, while it is reconciled with its target assignment."""

    member_epoch: int = int32()
    previous_member_epoch: int = int32()
    state: int = int8()  # 0: stable, 1: must revoke partitions, 2: waits for partitions that others still own
    assigned_partitions: list[TopicPartitions] = array(TopicPartitions)
    partitions_pending_revocation: list[TopicPartitions] = array(TopicPartitions)


class ConsumerGroupRegularExpressionKey(Record, key=16, versions="0"):
    group_id: str = string("0")
    regular_expression: str = string("0")


class ConsumerGroupRegularExpressionValue(Record, key=16, versions="0", flexible="0+"):
    """The topics that a pattern matched. `version` is the offset of the metadata log at which it was evaluated."""

    topics: list[str] = array(string)
    version: int = int64()
    timestamp: int = int64()
