"""The messages of Kafka's AssignReplicasToDirs API (key 73), which reports the log directory of each replica (KIP-858)."""

from tinykraft_wire.protocol.message import Request, Response, Struct
from tinykraft_wire.protocol.types import UUID, array, int16, int32, int64, uuid_


class PartitionData(Struct):
    partition_index: int = int32()


class TopicData(Struct):
    topic_id: UUID = uuid_()
    partitions: list[PartitionData] = array(PartitionData)


class DirectoryData(Struct):
    id: UUID = uuid_()
    topics: list[TopicData] = array(TopicData)


class AssignReplicasToDirsRequest(Request, key=73, versions="0", flexible="0+", listeners=("controller",)):
    broker_id: int = int32()
    broker_epoch: int = int64(default=-1)
    directories: list[DirectoryData] = array(DirectoryData)


class ResponsePartitionData(Struct):
    partition_index: int = int32()
    error_code: int = int16()


class ResponseTopicData(Struct):
    topic_id: UUID = uuid_()
    partitions: list[ResponsePartitionData] = array(ResponsePartitionData)


class ResponseDirectoryData(Struct):
    id: UUID = uuid_()
    topics: list[ResponseTopicData] = array(ResponseTopicData)


class AssignReplicasToDirsResponse(Response, key=73, versions="0", flexible="0+"):
    throttle_time_ms: int = int32()
    error_code: int = int16()
    directories: list[ResponseDirectoryData] = array(ResponseDirectoryData)
