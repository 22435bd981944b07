"""Logs, without repeating itself, why the Raft quorum elects no leader: a misconfigured node, or a vote that this node withholds.

This is diagnostics only. `raft.requests` and `raft.core` are what reject the requests of misconfigured nodes.
"""

import logging
from collections.abc import Mapping, Sequence

from tinykraft_wire.protocol.errors import ErrorCode

log = logging.getLogger("tinykraft.raft")
# The errors with which misconfigured nodes reject each other, and the setting to correct for each.
ADVICE = {
    ErrorCode.INCONSISTENT_CLUSTER_ID: "it belongs to another cluster; give all nodes the same CLUSTER_ID, or name another node "
    "in controller.quorum.voters",
    ErrorCode.INCONSISTENT_VOTER_SET: "its controller.quorum.voters does not name this node; make it the same on all nodes",
    ErrorCode.INVALID_VOTER_KEY: "it has another node.id; correct the address in controller.quorum.voters",
}
DYNAMIC_ADVICE = {  # The same for a dynamic quorum, whose voters are recorded in the log instead of the settings.
    ErrorCode.INCONSISTENT_CLUSTER_ID: "it belongs to another cluster; give all nodes the same CLUSTER_ID, or name another node "
    "in controller.quorum.bootstrap.servers",
    ErrorCode.INVALID_VOTER_KEY: "it has another node.id or directory than the voter; if it has lost its disk, remove the voter "
    "and add it again with `tinykraft metadata-quorum`",
}
# If peers wrongly name this node as the leader for this long, its id is a duplicate: they drop a dead leader much sooner.
TAKEN_FOR_LEADER_MS = 10_000
# The delay before a withheld vote is logged. With the default timeouts, the running voters have asked for votes by then.
WITHHELD_VOTE_MS = 3_000


class Misfits:
    """Detects and logs configuration problems of the quorum. `addresses` has the host and port of each voter."""

    def __init__(self, node_id: int, addresses: Mapping[int, tuple[str, int]]) -> None:
        self._node_id = node_id
        self._addresses = addresses
        self._refusals: dict[int, ErrorCode] = {}
        # Since when a peer wrongly names this node as the leader, and whether that was logged.
        self._named_leader_since_ms: int | None = None
        self._duplicate_logged = False
        # Since when this node has withheld its vote, and the voters that the last warning named.
        self._withheld_since_ms: int | None = None
        self._awaited: Sequence[int] = ()

    def withholds_vote(self, awaited: Sequence[int], now_ms: int) -> None:
        """Warn that this node, which started empty, cannot vote until it knows the logs of `awaited` (`empty_voter`)."""
        if self._withheld_since_ms is None:
            self._withheld_since_ms = now_ms
        if awaited and awaited != self._awaited and now_ms - self._withheld_since_ms >= WITHHELD_VOTE_MS:
            self._awaited = awaited
            log.warning(
                "node %d started on an empty directory in a cluster that has metadata, and does not vote yet: node %s may have "
                "committed metadata that the running voters lack. Start it; if its disk is lost too, on an empty directory",
                self._node_id,
                " or ".join(map(str, awaited)),
            )

    def observe_response(self, peer: int, code: ErrorCode, *, is_dynamic: bool = False) -> None:
        advice = (DYNAMIC_ADVICE if is_dynamic or peer < 0 else ADVICE).get(code)  # A bootstrap server has a negative id.
        if advice is None:
            self._refusals.pop(peer, None)
        elif self._refusals.get(peer) != code:
            self._refusals[peer] = code
            log.error("%s responded with %s: %s", self._name(peer), code.name, advice)

    def _name(self, peer: int) -> str:
        name = f"node {peer}" if peer >= 0 else "the bootstrap server"
        return "{} at {}:{}".format(name, *self._addresses[peer]) if peer in self._addresses else name

    def told_of_leader(self, peer: int, leader_id: int, *, leads: bool, now_ms: int) -> None:
        """Detect a duplicate `node.id`: peers keep naming this node as the leader though it neither `leads` nor just resigned."""
        if leads or leader_id != self._node_id:
            self._named_leader_since_ms, self._duplicate_logged = None, False
            return
        if self._named_leader_since_ms is None:
            self._named_leader_since_ms = now_ms
        elif not self._duplicate_logged and now_ms - self._named_leader_since_ms >= TAKEN_FOR_LEADER_MS:
            self._duplicate_logged = True
            log.error(
                "%s follows another node with node.id=%d, which is also the id of this node; give this one an id of its own",
                self._name(peer),
                self._node_id,
            )
