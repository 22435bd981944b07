"""Keeps this controller's entry among the voters of a dynamic quorum up to date, and joins them if auto-join is enabled.

A dynamic Raft quorum records each voter's node id, log directory id and endpoints in the metadata log. With
`controller.quorum.auto.join.enable`, a controller that does not vote asks the leader to add it. If its node id is recorded with
another directory (a lost disk), it first asks to remove that entry. Once it has been a voter it stops asking, so that an operator
can remove a running controller. In Kafka these are the follower's duties in ``KafkaRaftClient.pollFollower``.
"""

import contextlib
import logging
from collections.abc import Mapping

from tinykraft_wire.client.exchange import Outcome, RequestFailed
from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Request

from tinykraft.clock.port import Clock
from tinykraft.raft.core import RaftCore
from tinykraft.raft.peers import Peers
from tinykraft.raft.settings import QuorumSettings
from tinykraft.raft.voter_changes import VoterChanges
from tinykraft.raft.voter_set import Address, Voter
from tinykraft.raft.wire import Wire

log = logging.getLogger("tinykraft.raft")
PAUSE_MS = 250  # The pause between two requests to the leader.


class Membership:
    """This node's requests about its own entry. `own` is what that entry should be; a broker-only node has no endpoints."""

    def __init__(
        self, core: RaftCore, wire: Wire, peers: Peers, changes: VoterChanges, *, clock: Clock, settings: QuorumSettings
    ) -> None:
        self.own = Voter(core.node_id, core.directory_id)
        self._core = core
        self._wire = wire
        self._peers = peers
        self._changes = changes
        self._clock = clock
        self._timeout_ms = settings.request_timeout_ms
        self._wants_to_join = settings.auto_join
        self._is_asking = False
        self._not_before_ms = 0
        self._last_warning = ""

    def consider(self, addresses: Mapping[int, Address]) -> None:
        """Send a request if one is needed. Call this only on a node that has caught up: stale voters would mislead it."""
        core = self._core
        if not self.own.endpoints or not core.voter_set.is_dynamic or not core.voters_are_committed:
            return
        self._wants_to_join &= not core.is_voter
        if core.leader is not None:  # This node is the leader, so it changes its entry directly.
            if core.is_voter and not self.own.is_same(core.voter_set.voters[core.node_id]):
                # If another change is under way, a later call tries again.
                with contextlib.suppress(KafkaError):
                    self._changes.update(self.own, addresses)
        elif not self._is_asking and self._clock.monotonic_ms() >= self._not_before_ms and core.leader_id in addresses:
            request = self._needed_request()
            if request is not None:
                self._is_asking = True
                self._peers.ask_once(addresses[core.leader_id], request, 2 * self._timeout_ms, self._on_response)

    def _needed_request(self) -> Request | None:
        recorded = self._core.voter_set.voters.get(self.own.node_id)
        if recorded is None:
            return self._wire.add_voter_request(self.own, self._timeout_ms) if self._wants_to_join else None
        if self._core.is_voter:
            return None if self.own.is_same(recorded) else self._wire.update_voter_request(self.own, self._core.epoch)
        if self._wants_to_join:
            return self._wire.remove_voter_request(recorded)
        self._warn(
            f"this is {self.own}, and the voter is {recorded}, so this node does not vote. If that directory is lost, "
            "run `tinykraft metadata-quorum remove-controller` for it, and then `add-controller` for this one"
        )
        return None

    def _on_response(self, outcome: Outcome) -> None:
        self._is_asking = False
        self._not_before_ms = self._clock.monotonic_ms() + PAUSE_MS
        code = ErrorCode.NONE if isinstance(outcome, RequestFailed) else error_of(getattr(outcome, "error_code", 0))
        if code is not ErrorCode.NONE:
            reason = getattr(outcome, "error_message", None) or code.name
            self._warn(f"the leader has not recorded this node as a voter at its present endpoints, will retry: {reason}")

    def _warn(self, text: str) -> None:
        if text != self._last_warning:
            self._last_warning = text
            log.warning("%s", text)
