"""The messages of Kafka's ShareGroupHeartbeat API (key 76), which joins a share group and stays in it (KIP-932)."""

from tinykraft_wire.protocol.message import Request, Response, Struct
from tinykraft_wire.protocol.types import UUID, array, int16, int32, string, struct, uuid_


class ShareGroupHeartbeatRequest(Request, key=76, versions="1", flexible="0+", listeners=("broker",)):
    """A member and its subscription."""

    group_id: str = string()
    member_id: str = string()
    member_epoch: int = int32()
    rack_id: str | None = string(nullable="0+", default=None)
    subscribed_topic_names: list[str] | None = array(string, nullable="0+", default=None)


class TopicPartitions(Struct):
    topic_id: UUID = uuid_()
    partitions: list[int] = array(int32)


class Assignment(Struct):
    topic_partitions: list[TopicPartitions] = array(TopicPartitions)


class ShareGroupHeartbeatResponse(Response, key=76, versions="1", flexible="0+"):
    """The member's epoch, and its assignment if that has changed."""

    throttle_time_ms: int = int32()
    error_code: int = int16()
    error_message: str | None = string(nullable="0+", default=None)
    member_id: str | None = string(nullable="0+", default=None)
    member_epoch: int = int32()
    heartbeat_interval_ms: int = int32()
    assignment: Assignment | None = struct(Assignment, nullable="0+", default=None)
