"""Declares the keys and values that Kafka stores in `__consumer_offsets` for share groups (KIP-932).

The consumers of a share group read the same partitions, as from a queue. Each record is locked for one member at a time.
On disk, a key is preceded by its type number, and a value by its version, each as an int16.
"""

from tinykraft_wire.protocol.message import Record, Struct
from tinykraft_wire.protocol.types import UUID, array, int8, int32, int64, string, uuid_


class ShareGroupMemberMetadataKey(Record, key=10, versions="0"):
    group_id: str = string("0")
    member_id: str = string("0")


class ShareGroupMemberMetadataValue(Record, key=10, versions="0", flexible="0+"):
    rack_id: str | None = string(nullable="0+")
    client_id: str = string()
    client_host: str = string()
    subscribed_topic_names: list[str] = array(string)


class ShareGroupMetadataKey(Record, key=11, versions="0"):
    group_id: str = string("0")


class ShareGroupMetadataValue(Record, key=11, versions="0", flexible="0+"):
    """The group's epoch, and a hash of the topics that it subscribes to."""

    epoch: int = int32()
    metadata_hash: int = int64()


class ShareGroupTargetAssignmentMetadataKey(Record, key=12, versions="0"):
    group_id: str = string("0")


class ShareGroupTargetAssignmentMetadataValue(Record, key=12, versions="0", flexible="0+"):
    """For which epoch the target assignment was computed, and when."""

    assignment_epoch: int = int32()
    assignment_timestamp: int = int64(ignorable=True, tag=0)


class ShareGroupTargetAssignmentMemberKey(Record, key=13, versions="0"):
    group_id: str = string("0")
    member_id: str = string("0")


class TopicPartition(Struct):
    topic_id: UUID = uuid_()
    partitions: list[int] = array(int32)


class ShareGroupTargetAssignmentMemberValue(Record, key=13, versions="0", flexible="0+"):
    """The partitions that a member is to have."""

    topic_partitions: list[TopicPartition] = array(TopicPartition)


class ShareGroupCurrentMemberAssignmentKey(Record, key=14, versions="0"):
    group_id: str = string("0")
    member_id: str = string("0")


class TopicPartitions(Struct):
    topic_id: UUID = uuid_()
    partitions: list[int] = array(int32)


class ShareGroupCurrentMemberAssignmentValue(Record, key=14, versions="0", flexible="0+"):
    """A member's epoch, and the partitions that it has."""

    member_epoch: int = int32()
    previous_member_epoch: int = int32()
    state: int = int8()
    assigned_partitions: list[TopicPartitions] = array(TopicPartitions)


class ShareGroupStatePartitionMetadataKey(Record, key=15, versions="0"):
    group_id: str = string("0")


class TopicPartitionsInfo(Struct):
    topic_id: UUID = uuid_()
    topic_name: str = string()
    partitions: list[int] = array(int32)


class TopicInfo(Struct):
    topic_id: UUID = uuid_()
    topic_name: str = string()


class ShareGroupStatePartitionMetadataValue(Record, key=15, versions="0", flexible="0+"):
    """For which partitions the share coordinator has a state of this group, or is asked to make or remove one."""

    initializing_topics: list[TopicPartitionsInfo] = array(TopicPartitionsInfo)
    initialized_topics: list[TopicPartitionsInfo] = array(TopicPartitionsInfo)
    deleting_topics: list[TopicInfo] = array(TopicInfo)
