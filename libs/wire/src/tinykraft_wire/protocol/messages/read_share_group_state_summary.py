"""The messages of Kafka's ReadShareGroupStateSummary API (key 87), which returns the progress of share partitions (KIP-932).

A share partition is a partition as read by one share group, whose consumers acknowledge records one by one, as from a queue.
Version 1 adds `delivery_complete_count`, the number of finished records, from which the group's lag is computed.
"""

from tinykraft_wire.protocol.message import Request, Response, Struct
from tinykraft_wire.protocol.types import UUID, array, int16, int32, int64, string, uuid_


class PartitionData(Struct):
    partition: int = int32()
    leader_epoch: int = int32()


class ReadStateSummaryData(Struct):
    topic_id: UUID = uuid_()
    partitions: list[PartitionData] = array(PartitionData)


class ReadShareGroupStateSummaryRequest(Request, key=87, versions="0-1", flexible="0+", listeners=("broker",)):
    group_id: str = string()
    topics: list[ReadStateSummaryData] = array(ReadStateSummaryData)


class PartitionResult(Struct):
    partition: int = int32()
    error_code: int = int16()
    error_message: str | None = string(nullable="0+", default=None)
    state_epoch: int = int32()
    leader_epoch: int = int32()
    start_offset: int = int64()
    delivery_complete_count: int = int32("1+", default=-1, ignorable=True)


class ReadStateSummaryResult(Struct):
    topic_id: UUID = uuid_()
    partitions: list[PartitionResult] = array(PartitionResult)


class ReadShareGroupStateSummaryResponse(Response, key=87, versions="0-1", flexible="0+"):
    """The state of each partition, without its batches."""

    results: list[ReadStateSummaryResult] = array(ReadStateSummaryResult)
