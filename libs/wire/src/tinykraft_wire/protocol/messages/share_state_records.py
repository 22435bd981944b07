"""Declares the keys and values that Kafka stores in `__share_group_state`: the delivery state of share partitions (KIP-932).

A share partition is a partition as read by one share group, whose consumers acknowledge records one by one, as from a queue.
On disk, a key is preceded by its type number, and a value by its version, each as an int16.
"""

from tinykraft_wire.protocol.message import Record, Struct
from tinykraft_wire.protocol.types import UUID, array, int8, int16, int32, int64, string, uuid_


class ShareSnapshotKey(Record, key=0, versions="0"):
    group_id: str = string("0")
    topic_id: UUID = uuid_("0")
    partition: int = int32("0")


class StateBatch(Struct):
    first_offset: int = int64()
    last_offset: int = int64()
    delivery_state: int = int8()  # 0 is available, 2 acknowledged, and 4 archived (given up).
    delivery_count: int = int16()


class ShareSnapshotValue(Record, key=0, versions="0", flexible="0+"):
    snapshot_epoch: int = int32()
    state_epoch: int = int32()
    leader_epoch: int = int32()
    start_offset: int = int64()
    delivery_complete_count: int = int32(default=-1, tag=0)
    create_timestamp: int = int64()
    write_timestamp: int = int64()
    state_batches: list[StateBatch] = array(StateBatch)


class ShareUpdateKey(Record, key=1, versions="0"):
    """The key of a share partition's updates. Each update builds on the earlier ones, so the topic is never compacted."""

    group_id: str = string("0")
    topic_id: UUID = uuid_("0")
    partition: int = int32("0")


class ShareUpdateValue(Record, key=1, versions="0", flexible="0+"):
    """A change since the last snapshot; a `start_offset` of -1 means that the start offset is unchanged."""

    snapshot_epoch: int = int32()
    leader_epoch: int = int32()
    start_offset: int = int64()
    delivery_complete_count: int = int32(default=-1, tag=0)
    state_batches: list[StateBatch] = array(StateBatch)
