"""Defines the messages between the Raft replicas, and the effects that the state machine (`core`) asks its I/O `driver` for.

`wire` converts the messages to and from Kafka's protocol. A leader id of -1 means that no leader is known, and an end offset is
the offset after the last record. An epoch is Raft's term. A directory id identifies a node's disk: `directory_id` is the
sender's, and `voter_directory_id` the one that the sender expects of the receiver. Only a dynamic quorum, which records its
voters in the log, sets the latter.
"""

from dataclasses import dataclass
from typing import NamedTuple
from uuid import UUID

from tinykraft_wire.protocol.errors import ErrorCode

from tinykraft.raft.election_store import ElectionState
from tinykraft.raft.voter_set import NO_DIRECTORY

NO_EPOCH = -1
NO_LIMIT = 2**63 - 1
# The high watermark in a response whose sender does not report one.
NOT_TOLD = -1


class EpochEnd(NamedTuple):
    """An epoch and an end offset, ordered as Raft ranks logs. It identifies the end of a log, of an epoch or of a snapshot."""

    epoch: int
    end_offset: int


@dataclass(frozen=True, slots=True)
class Vote:
    """A request for a vote or, with `pre_vote`, for whether one would be granted. `last_offset` is the log end offset."""

    candidate_id: int
    epoch: int
    last_epoch: int
    last_offset: int
    pre_vote: bool
    directory_id: UUID = NO_DIRECTORY
    voter_directory_id: UUID = NO_DIRECTORY

    @property
    def is_well_formed(self) -> bool:
        """Whether a candidate can have such a log. Records of the epoch that it asks real votes for would have had a leader."""
        return self.last_offset >= 0 and 0 <= self.last_epoch <= (self.epoch if self.pre_vote else self.epoch - 1)


@dataclass(frozen=True, slots=True)
class VoteResponse:
    error: ErrorCode
    epoch: int
    leader_id: int
    granted: bool


@dataclass(frozen=True, slots=True)
class BeginEpoch:
    """The request by which a leader announces its epoch to a voter (BeginQuorumEpoch)."""

    leader_id: int
    epoch: int
    voter_directory_id: UUID = NO_DIRECTORY


@dataclass(frozen=True, slots=True)
class EndEpoch:
    """The request by which a leader resigns (EndQuorumEpoch). The first of `successors` may start an election at once."""

    leader_id: int
    epoch: int
    successors: tuple[int, ...]
    # The directory id of each successor; empty in a static quorum.
    directory_ids: tuple[UUID, ...] = ()


@dataclass(frozen=True, slots=True)
class EpochResponse:
    """The response to BeginEpoch and EndEpoch."""

    error: ErrorCode
    epoch: int
    leader_id: int


@dataclass(frozen=True, slots=True)
class Fetch:
    """A request for the records from `offset` on, which acknowledges all before it. A client has `replica_id` -1."""

    replica_id: int
    epoch: int
    offset: int
    last_epoch: int
    high_watermark: int = NO_LIMIT
    max_wait_ms: int = 0
    max_bytes: int = 2**31 - 1
    directory_id: UUID = NO_DIRECTORY


@dataclass(frozen=True, slots=True)
class FetchResponse:
    """The response to a Fetch. It has records, or the epoch at which the logs diverge, or the snapshot to load first."""

    error: ErrorCode
    epoch: int
    leader_id: int
    high_watermark: int = NOT_TOLD
    log_start_offset: int = -1
    diverging: EpochEnd | None = None
    snapshot: EpochEnd | None = None
    # Set in a received response. The core of a leader leaves it empty, and its driver adds the records when sending.
    records: bytes | bytearray | memoryview = b""


Request = Vote | BeginEpoch | EndEpoch | Fetch
AnyResponse = VoteResponse | EpochResponse | FetchResponse


# Effects: what the core asks its driver to do.


@dataclass(frozen=True, slots=True)
class Send:
    peer: int
    request: Request


@dataclass(frozen=True, slots=True)
class Reply:
    """Respond to the request with this token. If `read_from` is not -1, add up to `max_bytes` of records from that offset."""

    token: int
    answer: AnyResponse
    read_from: int = -1
    max_bytes: int = 0


@dataclass(frozen=True, slots=True)
class OpenEpoch:
    """Append the LeaderChange record that opens this replica's epoch as the leader."""

    epoch: int
    granting_voters: tuple[int, ...]


Effect = Send | Reply | OpenEpoch


@dataclass(frozen=True, slots=True)
class Ready:
    """Effects to perform: `at_once` now, and `after_persist` once `election` (if set) and the current log are durable."""

    at_once: list[Effect]
    after_persist: list[Effect]
    election: ElectionState | None

    @property
    def empty(self) -> bool:
        return not self.at_once and not self.after_persist and self.election is None


# Changes that a follower's driver applies to the log before it calls `log_changed`.


@dataclass(frozen=True, slots=True)
class Append:
    records: bytes | bytearray | memoryview


@dataclass(frozen=True, slots=True)
class Truncate:
    offset: int


@dataclass(frozen=True, slots=True)
class LoadSnapshot:
    """Fetch the snapshot from the leader and restart the log at its end."""

    leader_id: int
    epoch: int
    snapshot: EpochEnd


LogChange = Append | Truncate | LoadSnapshot
