"""The messages of Kafka's ShareFetch API (key 78), which acquires and acknowledges the records of a share group (KIP-932).

The consumers of a share group read the same partitions, as from a queue. Each record is locked for one member at a time.
Version 2 adds an exact limit of records (KIP-1206) and renewing a lock (KIP-1222).
"""

from enum import IntEnum

from tinykraft_wire.protocol.message import Request, Response, Struct
from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgementBatch, LeaderIdAndEpoch, NodeEndpoint
from tinykraft_wire.protocol.types import UUID, Records, array, boolean, int8, int16, int32, int64, records, string, struct, uuid_


class ShareAcquireMode(IntEnum):
    """Whether `max_records` may be exceeded to reach the end of a batch, or is exact."""

    BATCH_OPTIMIZED = 0
    RECORD_LIMIT = 1


class FetchPartition(Struct):
    partition_index: int = int32()
    acknowledgement_batches: list[AcknowledgementBatch] = array(AcknowledgementBatch)


class FetchTopic(Struct):
    topic_id: UUID = uuid_()
    partitions: list[FetchPartition] = array(FetchPartition)


class ForgottenTopic(Struct):
    topic_id: UUID = uuid_()
    partitions: list[int] = array(int32)


class ShareFetchRequest(Request, key=78, versions="1-2", flexible="0+", listeners=("broker",)):
    """Partitions to add to the share session or to acknowledge, those to forget, how much to acquire and how long to wait."""

    group_id: str | None = string(nullable="0+", default=None)
    member_id: str | None = string(nullable="0+")
    share_session_epoch: int = int32()
    max_wait_ms: int = int32()
    min_bytes: int = int32()
    max_bytes: int = int32(default=2147483647)
    max_records: int = int32("1+")
    batch_size: int = int32("1+")
    share_acquire_mode: int = int8("2+", ignorable=True)
    is_renew_ack: bool = boolean("2+")
    topics: list[FetchTopic] = array(FetchTopic)
    forgotten_topics_data: list[ForgottenTopic] = array(ForgottenTopic)


class AcquiredRecords(Struct):
    first_offset: int = int64()
    last_offset: int = int64()
    delivery_count: int = int16()


class PartitionData(Struct):
    """`records` are whole batches of the log; only the offsets of `acquired_records` are the member's."""

    partition_index: int = int32()
    error_code: int = int16()
    error_message: str | None = string(nullable="0+", default=None)
    acknowledge_error_code: int = int16()
    acknowledge_error_message: str | None = string(nullable="0+", default=None)
    current_leader: LeaderIdAndEpoch = struct(LeaderIdAndEpoch)
    records: Records = records(default=b"")
    acquired_records: list[AcquiredRecords] = array(AcquiredRecords)


class ShareFetchableTopicResponse(Struct):
    topic_id: UUID = uuid_()
    partitions: list[PartitionData] = array(PartitionData)


class ShareFetchResponse(Response, key=78, versions="1-2", flexible="0+"):
    """The acquired records, for how long they are locked, and what became of the acknowledgements."""

    throttle_time_ms: int = int32()
    error_code: int = int16()
    error_message: str | None = string(nullable="0+", default=None)
    acquisition_lock_timeout_ms: int = int32("1+")
    responses: list[ShareFetchableTopicResponse] = array(ShareFetchableTopicResponse)
    node_endpoints: list[NodeEndpoint] = array(NodeEndpoint)
