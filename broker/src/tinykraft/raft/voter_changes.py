"""Changes the voters on the leader: AddRaftVoter, RemoveRaftVoter, UpdateRaftVoter, and the upgrade to `kraft.version=1`.

Any majority of one set of voters must overlap with any majority of the next. So a change adds or removes a single voter, and
begins only when the previous one is committed. The leader must also have committed a record of its own epoch, because until then
a change by an earlier leader, which it has never seen, could still take effect.

A voter's `levels` are the range of `kraft.version` that it supports: at 0 the voters are static (configured), and at 1 dynamic
(recorded in the log). This module corresponds to Kafka's ``AddVoterHandler``, ``RemoveVoterHandler`` and ``UpdateVoterHandler``
(KIP-853). Unlike Kafka, it refuses a removal that would leave no running majority, since such a quorum could not even undo the
change.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from tinykraft_wire.client.exchange import Outcome
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Record, Response
from tinykraft_wire.protocol.messages.add_raft_voter import AddRaftVoterRequest, AddRaftVoterResponse
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from tinykraft_wire.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest, RemoveRaftVoterResponse
from tinykraft_wire.protocol.messages.update_raft_voter import UpdateRaftVoterRequest

from tinykraft import __version__
from tinykraft.clock.port import Clock
from tinykraft.raft.core import RaftCore
from tinykraft.raft.kraft_version import endpoints_of, quorum_records, voters_record
from tinykraft.raft.leader_state import UNKNOWN, QuorumLeader
from tinykraft.raft.messages import NOT_TOLD
from tinykraft.raft.peers import Peers
from tinykraft.raft.publication import Done
from tinykraft.raft.settings import QuorumSettings
from tinykraft.raft.voter_set import DYNAMIC, NO_DIRECTORY, Address, Voter, VoterSet

VoterRequest = AddRaftVoterRequest | RemoveRaftVoterRequest
Respond = Callable[[KafkaError | None], None]
# The longest that a response waits for the commit of its change.
CHANGE_TIMEOUT_MS = 30_000


def voter_response(request: VoterRequest, error: KafkaError | None) -> Response:
    cls = AddRaftVoterResponse if isinstance(request, AddRaftVoterRequest) else RemoveRaftVoterResponse
    return cls(error_message=None) if error is None else cls(error_code=error.code, error_message=error.message)


class VoterChanges:
    """Checks and makes changes of the voters. `append` writes control records, and calls its second argument at their commit."""

    def __init__(
        self,
        core: RaftCore,
        cluster_id: str,
        peers: Peers,
        *,
        clock: Clock,
        settings: QuorumSettings,
        append: Callable[[Sequence[Record], Done], None],
    ) -> None:
        self._core = core
        self._cluster_id = cluster_id
        self._peers = peers
        self._clock = clock
        self._settings = settings
        self._append = append
        # Whether an addition is waiting for the new voter's ApiVersions response.
        self._is_adding = False

    def submit(self, request: VoterRequest, on_done: Callable[[Response], None]) -> None:
        """Add or remove a voter. `on_done` is called once, at the latest when a majority of the new set has the change."""

        def respond(error: KafkaError | None) -> None:
            on_done(voter_response(request, error))

        try:
            if request.cluster_id not in (None, self._cluster_id):
                raise KafkaError(ErrorCode.INCONSISTENT_CLUSTER_ID, f"the id of this cluster is {self._cluster_id}")
            self._leader()
            if request.voter_id < 0 or request.voter_directory_id == NO_DIRECTORY:
                raise KafkaError(ErrorCode.INVALID_REQUEST, "a voter needs a node id of 0 or more, and a directory id")
            if isinstance(request, AddRaftVoterRequest):
                self._begin_adding(request, respond)
            else:
                self._remove(Voter(request.voter_id, request.voter_directory_id), respond)
        except KafkaError as error:
            respond(error)

    def _begin_adding(self, request: AddRaftVoterRequest, respond: Respond) -> None:
        """Ask the new voter for its `kraft.version` range, which also proves that its endpoint is reachable. Then call `_add`."""
        voter = Voter(request.voter_id, request.voter_directory_id, endpoints_of(request.listeners))
        host, port = self._address_of(voter)
        self._check_new(voter)

        def answered(outcome: Outcome) -> None:
            self._is_adding = False
            try:
                if not isinstance(outcome, ApiVersionsResponse) or outcome.error_code != ErrorCode.NONE:
                    raise KafkaError(ErrorCode.REQUEST_TIMED_OUT, f"node {voter.node_id} does not respond at {host}:{port}")
                levels = {feature.name: (feature.min_version, feature.max_version) for feature in outcome.supported_features}
                self._add(replace(voter, levels=levels.get("kraft.version", (0, 0))), request, respond)
            except KafkaError as error:
                respond(error)

        self._is_adding = True
        asked = ApiVersionsRequest(client_software_name="tinykraft", client_software_version=__version__)
        self._peers.ask_once((host, port), asked, self._settings.request_timeout_ms, answered)

    def _add(self, voter: Voter, request: AddRaftVoterRequest, respond: Respond) -> None:
        # The leadership may have been lost, and even won again, while the node was asked.
        self._check_new(voter)
        _check_levels(voter)
        progress = self._leader().observers.get(voter.node_id)
        if progress is None or progress.directory_id != voter.directory_id or not self._is_recent(progress.last_caught_up_ms):
            raise KafkaError(
                ErrorCode.REQUEST_TIMED_OUT,
                f"{voter} has not caught up with the leader: start it with this quorum in controller.quorum.bootstrap.servers",
            )
        voters = self._core.voter_set.with_voter(voter)
        if request.ack_when_committed:
            self._commit(voters, respond, request.timeout_ms)
        else:
            # An Apache Kafka node that adds itself does not fetch until it has the response, and the commit may need its fetch.
            self._append([voters_record(voters)], lambda code: None)
            respond(None)

    def _check_new(self, voter: Voter) -> None:
        if (known := self._changeable_voters().voters.get(voter.node_id)) is not None:
            advice = "" if known.directory_id == voter.directory_id else "; remove it before you add its new directory"
            raise KafkaError(ErrorCode.DUPLICATE_VOTER, f"{known} is already a voter{advice}")

    def _remove(self, voter: Voter, respond: Respond) -> None:
        voters, leader = self._changeable_voters(), self._leader()
        if not voters.has(voter.node_id, voter.directory_id):
            raise KafkaError(ErrorCode.VOTER_NOT_FOUND, f"{voter} is not a voter; the voters are {voters}")
        rest = voters.without(voter.node_id)
        if not rest.voters:
            raise KafkaError(ErrorCode.VOTER_NOT_FOUND, f"{voter} is the only voter; add another one first")
        absent = [voter_id for voter_id in rest.ids if not self._is_following(leader, voter_id)]
        if 2 * len(absent) >= len(rest.voters):  # Half or more of the remaining voters are not fetching.
            raise KafkaError(
                ErrorCode.REQUEST_TIMED_OUT,
                f"without node {voter.node_id} no majority of the voters would be running: "
                f"start or remove node {', '.join(map(str, absent))} first",
            )
        self._commit(rest, respond, CHANGE_TIMEOUT_MS)

    def _commit(self, voters: VoterSet, respond: Respond, timeout_ms: int) -> None:
        """Append the set, and respond at its commit, when the leadership ends, or at the timeout, whichever comes first."""
        waiting = [respond]  # Emptied by the first call of `done`, so that only one response is sent.

        def done(code: ErrorCode) -> None:
            if waiting:
                timer.cancel()
                code = ErrorCode.NOT_LEADER_OR_FOLLOWER if code is ErrorCode.NOT_CONTROLLER else code
                unsure = "the change is not committed, but may still take effect"
                waiting.pop()(None if code is ErrorCode.NONE else KafkaError(code, unsure))

        self._append([voters_record(voters)], done)
        due_ms = self._clock.monotonic_ms() + (timeout_ms if 0 < timeout_ms < CHANGE_TIMEOUT_MS else CHANGE_TIMEOUT_MS)
        timer = self._clock.call_at(due_ms, lambda: done(ErrorCode.REQUEST_TIMED_OUT))

    def handle_update(self, request: UpdateRaftVoterRequest) -> ErrorCode:
        """Handle UpdateRaftVoter. A static quorum has nothing to store, but reports success, or Apache Kafka would retry."""
        if request.cluster_id not in (None, self._cluster_id):
            return ErrorCode.INCONSISTENT_CLUSTER_ID
        if request.current_leader_epoch != self._core.epoch:
            is_older = request.current_leader_epoch < self._core.epoch
            return ErrorCode.FENCED_LEADER_EPOCH if is_older else ErrorCode.UNKNOWN_LEADER_EPOCH
        levels = request.k_raft_version_feature.min_supported_version, request.k_raft_version_feature.max_supported_version
        voter = Voter(request.voter_id, request.voter_directory_id, endpoints_of(request.listeners), levels)
        try:
            self._leader()
            if voter.node_id < 0 or voter.directory_id == NO_DIRECTORY or not 0 <= levels[0] <= levels[1]:
                raise KafkaError(ErrorCode.INVALID_REQUEST)
            if self._core.voter_set.is_dynamic:
                self.update(voter)
            elif levels[0] > 0 or voter.address(self._settings.listener_name) is None:
                raise KafkaError(ErrorCode.INVALID_REQUEST)
            elif voter.node_id not in self._core.voters:
                raise KafkaError(ErrorCode.VOTER_NOT_FOUND)
        except KafkaError as error:
            return error.code
        return ErrorCode.NONE

    def update(self, voter: Voter, addresses: Mapping[int, Address] | None = None) -> None:
        """Record a voter's endpoints and levels if they have changed. Raises KafkaError if that is refused.

        The same record gives the other voters their `addresses`. A cluster that was moved or copied to other hosts must keep no
        old address, not even of a voter that is down, because the original cluster may still listen there.
        """
        voters = self._changeable_voters()
        self._address_of(voter)
        _check_levels(voter)
        if not voters.has(voter.node_id, voter.directory_id):
            raise KafkaError(ErrorCode.VOTER_NOT_FOUND)
        if not voter.is_same(voters.voters[voter.node_id]):
            for voter_id, address in (addresses or {}).items():
                if voter_id in voters.voters:
                    voters = voters.with_voter(voters.voters[voter_id].moved_to(self._settings.listener_name, address))
            self._append([voters_record(voters.with_voter(voter))], lambda code: None)

    def upgrade(self, own: Voter, *, validate_only: bool = False) -> None:
        """Make a static quorum dynamic by recording its voters and their directory ids. Raises KafkaError unless all are running.

        `own` is this node. The caller has checked that every node supports the level.
        """
        leader, static = self._leader(), self._core.voter_set
        if static.is_dynamic:
            return
        voters = VoterSet.of(
            own if voter_id == own.node_id else replace(voter, directory_id=leader.voters[voter_id].directory_id)
            for voter_id, voter in static.voters.items()
        )
        for voter_id, voter in voters.voters.items():
            if voter.directory_id == NO_DIRECTORY or not self._is_following(leader, voter_id):
                raise KafkaError(
                    ErrorCode.INVALID_UPDATE_VERSION,
                    f"Invalid update version {DYNAMIC} for feature kraft.version. The directory id of voter {voter_id} is not "
                    "known: every voter must be running, on a release that supports this level",
                )
        if not validate_only:
            self._append(quorum_records(voters), lambda code: None)

    def _leader(self) -> QuorumLeader:
        if self._core.leader is None:
            raise KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, f"node {self._core.node_id} does not lead the quorum")
        return self._core.leader

    def _changeable_voters(self) -> VoterSet:
        """Return the voters. Raises KafkaError if they may not be changed now."""
        core = self._core
        self._leader()
        if not core.voter_set.is_dynamic:
            raise KafkaError(
                ErrorCode.UNSUPPORTED_VERSION,
                "the voters are static at kraft.version=0: run `tinykraft features upgrade --feature kraft.version=1` first",
            )
        if core.told_high_watermark == NOT_TOLD:  # This leader has no high watermark to report yet.
            raise KafkaError(ErrorCode.REQUEST_TIMED_OUT, "the leader has not committed a record of its epoch yet")
        if self._is_adding or not core.voters_are_committed or not core.is_voter:
            raise KafkaError(ErrorCode.REQUEST_TIMED_OUT, "the previous change of the voters is not complete yet")
        return core.voter_set

    def _address_of(self, voter: Voter) -> Address:
        name = self._settings.listener_name
        address = voter.address(name)
        if address is None or not all(address):
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"a voter needs the listener {name}, with a host and a port")
        return address

    def _is_following(self, leader: QuorumLeader, voter_id: int) -> bool:
        is_fetching = self._is_recent(leader.voters[voter_id].last_fetch_ms) and not self._core.is_dead(voter_id)
        return is_fetching or voter_id == leader.node_id

    def _is_recent(self, at_ms: int) -> bool:
        return at_ms != UNKNOWN and self._clock.monotonic_ms() - at_ms <= self._settings.timing.check_quorum_ms


def _check_levels(voter: Voter) -> None:
    if not voter.levels[0] <= DYNAMIC <= voter.levels[1]:
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"node {voter.node_id} does not support kraft.version={DYNAMIC}")
