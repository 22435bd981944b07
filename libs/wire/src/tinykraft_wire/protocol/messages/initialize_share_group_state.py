"""The messages of Kafka's InitializeShareGroupState API (key 83), which creates the state of share partitions (KIP-932)."""

from tinykraft_wire.protocol.message import Request, Response, Struct
from tinykraft_wire.protocol.types import UUID, array, int16, int32, int64, string, uuid_


class PartitionData(Struct):
    partition: int = int32()
    state_epoch: int = int32()
    start_offset: int = int64()


class InitializeStateData(Struct):
    topic_id: UUID = uuid_()
    partitions: list[PartitionData] = array(PartitionData)


class InitializeShareGroupStateRequest(Request, key=83, versions="0", flexible="0+", listeners=("broker",)):
    """A start offset of -1 leaves the choice to the leader of the partition."""

    group_id: str = string()
    topics: list[InitializeStateData] = array(InitializeStateData)


class PartitionResult(Struct):
    partition: int = int32()
    error_code: int = int16()
    error_message: str | None = string(nullable="0+", default=None)


class InitializeStateResult(Struct):
    topic_id: UUID = uuid_()
    partitions: list[PartitionResult] = array(PartitionResult)


class InitializeShareGroupStateResponse(Response, key=83, versions="0", flexible="0+"):
    results: list[InitializeStateResult] = array(InitializeStateResult)
