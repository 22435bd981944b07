"""Declares the values of the control records in Kafka's metadata log and its snapshots. Their key is the control record type."""

from tinykraft_wire.protocol.message import Record, Struct
from tinykraft_wire.protocol.types import UUID, array, int16, int32, int64, string, struct, uint16, uuid_


class Voter(Struct):
    voter_id: int = int32()
    voter_directory_id: UUID = uuid_("1+")


class LeaderChangeMessage(Record, key=2, versions="0-1", flexible="0+"):
    """The first record of every epoch: who leads and who voted."""

    version: int = int16()
    leader_id: int = int32()
    voters: list[Voter] = array(Voter)
    granting_voters: list[Voter] = array(Voter)


class SnapshotHeaderRecord(Record, key=3, versions="0", flexible="0+"):
    version: int = int16()
    last_contained_log_timestamp: int = int64()


class SnapshotFooterRecord(Record, key=4, versions="0", flexible="0+"):
    version: int = int16()


class KRaftVersionRecord(Record, key=5, versions="0", flexible="0+"):
    """The version of the quorum protocol."""

    version: int = int16()
    k_raft_version: int = int16()


class Endpoint(Struct):
    name: str = string()
    host: str = string()
    port: int = uint16()


class KRaftVersionFeature(Struct):
    min_supported_version: int = int16()
    max_supported_version: int = int16()


class ResponseVoter(Struct):  # An entry of `VotersRecord`. Despite its name, it is not part of a response.
    voter_id: int = int32()
    voter_directory_id: UUID = uuid_()
    endpoints: list[Endpoint] = array(Endpoint)
    k_raft_version_feature: KRaftVersionFeature = struct(KRaftVersionFeature)


class VotersRecord(Record, key=6, versions="0", flexible="0+"):
    version: int = int16()
    voters: list[ResponseVoter] = array(ResponseVoter)
