"""`quorum-state`: the epoch of this voter, its vote, and the leader. Kafka's file (``QuorumStateData`` 0).

It is durable before a vote is sent or an epoch begins; otherwise a voter that restarts could vote twice.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass

from tinykraft.storage.port import Lane, Storage
from tinykraft.storage.replacing import replace_soon

FILE = "quorum-state"
NOBODY = -1
# A field that Apache Kafka does not have, and ignores. It is in the file only while it is true.
CATCHING_UP = "catchingUp"


class ElectionStateError(Exception):
    """The file cannot be read; the message names it and says what to do."""


@dataclass(frozen=True)
class ElectionState:
    """Hard state of a voter. `catching_up`: it began on an empty directory, and may lack records that it once acknowledged."""

    epoch: int = 0
    voted_id: int = NOBODY
    leader_id: int = NOBODY
    catching_up: bool = False


class ElectionStore:
    """The file in the directory of the metadata partition."""

    def __init__(self, storage: Storage, directory: str, voters: tuple[int, ...]) -> None:
        self._storage = storage
        self._path = f"{directory}/{FILE}"
        self._voters = voters

    def read(self) -> ElectionState:
        """The stored state; the initial one when there is no file."""
        if not self._storage.exists(self._path):
            return ElectionState()
        try:
            found = json.loads(self._storage.read(self._path))
            return ElectionState(int(found["leaderEpoch"]), int(found["votedId"]), int(found["leaderId"]), CATCHING_UP in found)
        except (ValueError, KeyError, TypeError) as error:
            raise ElectionStateError(
                f"{self._path} is damaged ({error!r}); restore it: without it this voter could vote twice in one epoch"
            ) from error

    def write_soon(self, state: ElectionState, done: Callable[[OSError | None], None]) -> None:
        """`done` is called when it is durable, or with the error; a full disk is an error, too. One write at a time."""
        replace_soon(self._storage, self._path, self._render(state), done, lane=Lane.QUORUM)

    def _render(self, state: ElectionState) -> bytes:
        content = {
            "clusterId": "",
            "leaderId": state.leader_id,
            "leaderEpoch": state.epoch,
            "votedId": state.voted_id,
            "appliedOffset": 0,
            "currentVoters": [{"voterId": voter} for voter in self._voters],
            "data_version": 0,
        }
        if state.catching_up:
            content[CATCHING_UP] = True
        return json.dumps(content, separators=(",", ":")).encode()
