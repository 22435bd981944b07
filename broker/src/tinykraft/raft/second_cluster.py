"""Detects that a sole voter has founded a second cluster after losing its disk, while its first one still runs (ADR 0087).

The voters of the first cluster then address this node by the id of its former directory. Since that stops the node, a request
counts only if a running voter can have sent it.
"""

from collections.abc import Callable

from tinykraft.raft.core import RaftCore
from tinykraft.raft.messages import BeginEpoch, Vote
from tinykraft.raft.voter_set import NO_DIRECTORY


class SecondCluster:
    """`on_found` gets the reason to stop. A leader that has lost its majority resigns within `check_quorum_ms`."""

    def __init__(self, core: RaftCore, check_quorum_ms: int, on_found: Callable[[str], None]) -> None:
        self._core = core
        self._check_quorum_ms = check_quorum_ms
        self._on_found = on_found
        # The latest announcement of an earlier epoch, and when it first came.
        self._stale: BeginEpoch | None = None
        self._stale_since_ms = 0

    def observe(self, asked: BeginEpoch | Vote, now_ms: int) -> bool:
        """Report and return whether a request with this cluster's id and this node's id shows a second cluster."""
        core = self._core
        if not core.is_sole_voter or asked.voter_directory_id in (NO_DIRECTORY, core.directory_id):
            return False
        if not (self._is_ahead(asked) if isinstance(asked, Vote) else self._is_leading(asked, now_ms)):
            return False
        self._on_found(
            f"node {core.node_id} runs as a quorum of its own, but its cluster has other voters, which know it by "
            "another directory. If it has lost its disk, move its log.dirs aside, name the other controllers in "
            "controller.quorum.bootstrap.servers, remove controller.quorum.voters, and start it again"
        )
        return True

    def _is_ahead(self, vote: Vote) -> bool:
        """Only a candidate with a longer log counts. A removed voter that was down may know an outdated directory id."""
        core = self._core
        is_candidate = vote.is_well_formed and 0 <= vote.candidate_id != core.node_id
        return is_candidate and (vote.last_epoch, vote.last_offset) > (core.log.last_epoch, core.log.end_offset)

    def _is_leading(self, begin: BeginEpoch, now_ms: int) -> bool:
        """An earlier epoch may be a deposed leader's, but also the first cluster's, since each restart raises this node's epoch.

        Only a leader with a majority goes on announcing it.
        """
        if begin.epoch < 1 or not 0 <= begin.leader_id != self._core.node_id:  # The first election is that of epoch 1.
            return False
        if begin.epoch >= self._core.epoch:
            return True
        if begin != self._stale:
            self._stale, self._stale_since_ms = begin, now_ms
        return now_ms - self._stale_since_ms > self._check_quorum_ms
