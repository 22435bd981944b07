"""The messages of Kafka's ReadShareGroupState API (key 84), which loads the delivery state of share partitions (KIP-932).

A share partition is a partition as read by one share group, whose consumers acknowledge records one by one, as from a queue.
The request carries each partition's leader epoch, so that the requests of earlier leaders are rejected from then on.
"""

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
    results: list[ReadStateResult] = array(ReadStateResult)
