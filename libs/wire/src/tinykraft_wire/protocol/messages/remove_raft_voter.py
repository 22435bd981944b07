"""The messages of Kafka's RemoveRaftVoter API (key 81), which removes a voter from the metadata quorum (KIP-853)."""

from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.types import UUID, int16, int32, string, uuid_


class RemoveRaftVoterRequest(Request, key=81, versions="0", flexible="0+", listeners=("broker", "controller")):
    """The voter's node id and directory id."""

    cluster_id: str | None = string(nullable="0+")
    voter_id: int = int32()
    voter_directory_id: UUID = uuid_()


class RemoveRaftVoterResponse(Response, key=81, versions="0", flexible="0+"):
    """Whether the voter was removed."""

    throttle_time_ms: int = int32()
    error_code: int = int16()
    error_message: str | None = string(nullable="0+", ignorable=True)
