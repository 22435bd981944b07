"""The messages of Kafka's BrokerHeartbeat API (key 63), which tells the controller that a broker is alive.

Version 1 names failed log directories. The tagged field `log_ends` is tinykraft's own; Apache Kafka skips it as unknown.
"""

from tinykraft_wire.protocol.message import Request, Response, Struct
from tinykraft_wire.protocol.types import UUID, array, boolean, int16, int32, int64, uuid_

# The highest tag that fits into one byte. Kafka numbers its own tags upwards from 0, so they will not collide with it.
LOG_ENDS_TAG = 127


class ReplicaLogEnd(Struct):
    """Where a replica's log ends while its partition has no leader. `last_epoch` is its last record's leader epoch, or -1."""

    topic_id: UUID = uuid_()
    partition_index: int = int32()
    current_leader_epoch: int = int32()
    last_epoch: int = int32()
    end_offset: int = int64()


class BrokerHeartbeatRequest(Request, key=63, versions="0-2", flexible="0+", listeners=("controller",)):
    """A broker's heartbeat, in which it may ask to be unfenced or to shut down."""

    broker_id: int = int32()
    broker_epoch: int = int64(default=-1)
    current_metadata_offset: int = int64()
    want_fence: bool = boolean()
    want_shut_down: bool = boolean()
    offline_log_dirs: list[UUID] = array(uuid_, "1+", tag=0)
    cordoned_log_dirs: list[UUID] | None = array(uuid_, "2+", nullable="2+", default=None, tag=1)
    # Null if the broker does not implement this field.
    log_ends: list[ReplicaLogEnd] | None = array(ReplicaLogEnd, nullable="0+", default=None, tag=LOG_ENDS_TAG)


class BrokerHeartbeatResponse(Response, key=63, versions="0-2", flexible="0+"):
    """Whether the broker is fenced, and whether it may shut down."""

    throttle_time_ms: int = int32()
    error_code: int = int16()
    is_caught_up: bool = boolean()
    is_fenced: bool = boolean(default=True)
    should_shut_down: bool = boolean()
