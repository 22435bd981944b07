"""Reads and writes the file `quorum-state`, which holds this Raft voter's epoch (term), its vote and the leader.

The format is Kafka's ``QuorumStateData``: version 0 lists the voters from the settings (a static quorum). Version 1, for voters
recorded in the log, has instead the log directory id of the candidate that got the vote. The file must be durable before a vote
is sent or an epoch begins; otherwise a voter that restarts could vote twice in one epoch.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass
from uuid import UUID

from tinykraft_wire.protocol.types import uuid_from_base64, uuid_to_base64

from tinykraft.raft.voter_set import NO_DIRECTORY
from tinykraft.storage.port import Lane, Storage
from tinykraft.storage.replacing import replace_soon

FILE = "quorum-state"
NOBODY = -1  # The node id for "no vote" and "no known leader".
# A field that Apache Kafka does not have, and ignores. It is in the file only while it is true.
CATCHING_UP = "catchingUp"


class ElectionStateError(Exception):
    """The `quorum-state` file is damaged. The message names it and says what to do."""


@dataclass(frozen=True)
class ElectionState:
    """A voter's durable state. `catching_up` means that it started on an empty directory and may lack acknowledged records."""

    epoch: int = 0
    voted_id: int = NOBODY
    leader_id: int = NOBODY
    catching_up: bool = False
    voted_directory_id: UUID = NO_DIRECTORY


class ElectionStore:
    """The `quorum-state` file in the directory of the metadata partition. `voters` are the static ones, if there are any."""

    def __init__(self, storage: Storage, directory: str, voters: tuple[int, ...]) -> None:
        self._storage = storage
        self._path = f"{directory}/{FILE}"
        self.voters = voters

    def read(self) -> ElectionState:
        """Return the stored state, or the initial one if there is no file. Raises ElectionStateError if it is damaged."""
        if not self._storage.exists(self._path):
            return ElectionState()
        try:
            found = json.loads(self._storage.read(self._path))
            voted = uuid_from_base64(found["votedDirectoryId"]) if "votedDirectoryId" in found else NO_DIRECTORY
            return ElectionState(
                int(found["leaderEpoch"]), int(found["votedId"]), int(found["leaderId"]), CATCHING_UP in found, voted
            )
        except (ValueError, KeyError, TypeError) as error:
            raise ElectionStateError(
                f"{self._path} is damaged ({error!r}); restore it: without it this voter could vote twice in one epoch"
            ) from error

    def stored_voters(self) -> tuple[int, ...]:
        """Return the static voters with which this node last ran; none if the file does not say. `read` reports damage."""
        try:
            return tuple(voter["voterId"] for voter in json.loads(self._storage.read(self._path))["currentVoters"])
        except (FileNotFoundError, ValueError, KeyError, TypeError):
            return ()

    def write_soon(self, state: ElectionState, done: Callable[[OSError | None], None]) -> None:
        """Replace the file, then call `done` with None or the error (such as a full disk). Only one write may be in flight."""
        replace_soon(self._storage, self._path, self._render(state), done, lane=Lane.QUORUM)  # A lane is an fsync queue.

    def _render(self, state: ElectionState) -> bytes:
        content: dict[str, object] = {"leaderId": state.leader_id, "leaderEpoch": state.epoch, "votedId": state.voted_id}
        if self.voters and state.voted_directory_id == NO_DIRECTORY:
            voters = [{"voterId": voter} for voter in self.voters]
            content = {"clusterId": "", **content, "appliedOffset": 0, "currentVoters": voters, "data_version": 0}
        else:
            content |= {"votedDirectoryId": uuid_to_base64(state.voted_directory_id), "data_version": 1}
        if state.catching_up:
            content[CATCHING_UP] = True
        return json.dumps(content, separators=(",", ":")).encode()
