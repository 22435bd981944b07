"""The messages of Kafka's Heartbeat API (key 12), which keeps a member of a classic consumer group alive.

Version 3 adds static members.
"""

from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.types import int16, int32, string


class HeartbeatRequest(Request, key=12, versions="0-4", flexible="4+", listeners=("broker",)):
    """A member's heartbeat within a generation of its group."""

    group_id: str = string()
    generation_id: int = int32()
    member_id: str = string()
    group_instance_id: str | None = string("3+", nullable="3+", default=None)


class HeartbeatResponse(Response, key=12, versions="0-4", flexible="4+"):
    """Whether the member may continue, or must rejoin."""

    throttle_time_ms: int = int32("1+", ignorable=True)
    error_code: int = int16()
