"""The messages of Kafka's ReadShareGroupState API (key 84), which loads a share partition, fencing earlier leaders (KIP-932)."""

from tinykraft_wire.protocol.message import Request, Response, Struct
from tinykraft_wire.protocol.messages.share_state_records import StateBatch
from tinykraft_wire.protocol.types import UUID, array, int16, int32, int64, string, uuid_


class PartitionData(Struct):
    partition: int = int32()
    leader_epoch: int = int32()


class ReadStateData(Struct):
    topic_id: UUID = uuid_()
    partitions: list[PartitionData] = array(PartitionData)


class ReadShareGroupStateRequest(Request, key=84, versions="0", flexible="0+", listeners=("broker",)):
    """Share partitions of one group, each with the epoch of its leader."""

    group_id: str = string()
    topics: list[ReadStateData] = array(ReadStateData)


class PartitionResult(Struct):
    partition: int = int32()
    error_code: int = int16()
    error_message: str | None = string(nullable="0+", default=None)
    state_epoch: int = int32()
    start_offset: int = int64()
    state_batches: list[StateBatch] = array(StateBatch)


class ReadStateResult(Struct):
    topic_id: UUID = uuid_()
    partitions: list[PartitionResult] = array(PartitionResult)


class ReadShareGroupStateResponse(Response, key=84, versions="0", flexible="0+"):
    """The stored state of each partition."""

    results: list[ReadStateResult] = array(ReadStateResult)
