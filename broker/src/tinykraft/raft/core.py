"""The Raft state machine of one replica: its role, epoch, vote and high watermark. It uses no clock, disk or network.

The driver (`driver.RaftDriver`) passes each message to an `observe_*` method, with `now` in monotonic milliseconds, and collects
the resulting effects with `take_ready`. The core only reads the log (`LogView`). When a follower's log must change, the core
returns the change, and the driver applies it and calls `log_changed`. All roles share one state, so they are sections of one
class; `roles` lists the allowed transitions.

An epoch is Raft's term. Besides leader, follower and candidate, a replica can be unattached (it knows no leader), prospective (it
asks for pre-votes) or resigned. Followers pull the log with Fetch requests, which the leader parks (long polling) until it has
news. A `token` identifies the request that a reply belongs to. Static voters come from the settings; dynamic voters are recorded
in the log, each with the id of its log directory, so that a replaced disk does not count as the old voter.

Invariants: the epoch and the high watermark never decrease. A replica votes at most once per epoch, and the vote is durable
before it is sent. A Fetch, or a candidate's Vote request, is sent only once the sender's log is durable.

It corresponds to Kafka's ``KafkaRaftClient`` (KIP-595, with the pre-vote of KIP-996 and the dynamic voters of KIP-853), and
differs in these ways:
- A leader that refuses connections, or denies leading its own epoch, counts as gone at once, not after the fetch timeout.
- Rejected pre-votes are retried.
- Of two replicas that ask for pre-votes at the same time, the one with the better log, then with the lower id, has priority.
- A voter that started on an empty directory votes by a stricter rule (`empty_voter`).
- A removed voter may run for election until it knows that its removal is committed (`may_lead`).
"""

from dataclasses import replace
from uuid import UUID

from tinykraft_wire.protocol.errors import ErrorCode

from tinykraft.clock.randomness import Randomness
from tinykraft.raft.election import Tally
from tinykraft.raft.election_store import NOBODY, ElectionState
from tinykraft.raft.empty_voter import EMPTY_LOG, OtherLogs
from tinykraft.raft.leader_state import Parked, QuorumLeader
from tinykraft.raft.messages import (
    NO_EPOCH,
    NOT_TOLD,
    AnyResponse,
    Append,
    BeginEpoch,
    Effect,
    EndEpoch,
    EpochEnd,
    EpochResponse,
    Fetch,
    FetchResponse,
    LoadSnapshot,
    LogChange,
    OpenEpoch,
    Ready,
    Reply,
    Request,
    Send,
    Truncate,
    Vote,
    VoteResponse,
)
from tinykraft.raft.ports import LogView, Timing
from tinykraft.raft.request_manager import Kind, RequestManager
from tinykraft.raft.roles import Role, check
from tinykraft.raft.voter_set import NO_DIRECTORY, Voter, VoterSet

# The longest random delay before a pre-vote when the leader is known to be gone, or this replica has just started.
JITTER_MS = 100
# JITTER_MS doubles with each election that a candidate loses in a row, at most this often and up to `election_backoff_max_ms`.
DOUBLINGS_MAX = 10
# The backoff before a rejected pre-vote is retried, and before a replica that knows no leader tries the next voter.
ASK_AGAIN_MS = 50
# How long a prospective replica rejects the pre-votes of rivals that rank behind it, and how long granting one delays its own.
RANK_MS = 150
# The longest pause of an observer between two rounds of asking who leads.
SEARCH_PAUSE_MS_MAX = 500
# How long a leader that has removed itself waits before it resigns, and again before it looks for its successor. That is time for
# its response to the removal, and then for its EndEpoch requests, to arrive.
HANDOVER_MS = 100


class RaftError(Exception):
    """This replica and the leader disagree about what is committed or who leads an epoch. The node must stop."""


class RaftCore:
    """The Raft state machine of one replica. A node that is not among `voters` is an observer: it only fetches."""

    leader_state = QuorumLeader  # Tests substitute another class.

    def __init__(
        self,
        node_id: int,
        voters: tuple[int, ...],
        stored: ElectionState,
        log: LogView,
        *,
        randomness: Randomness,
        timing: Timing | None = None,
        committed: int = 0,
        directory_id: UUID = NO_DIRECTORY,
        bootstrap_ids: tuple[int, ...] = (),
        is_controller: bool = True,
    ) -> None:
        """`stored` is the election state from disk. `committed` is the end offset of the newest snapshot, if there is one.

        `voters` are static until `set_voters` is called. `bootstrap_ids` are further peers, which are only asked who leads.
        """
        self.node_id = node_id
        self.directory_id = directory_id
        self._bootstrap_ids = bootstrap_ids
        self._is_controller = is_controller
        self.voter_set = VoterSet.of(map(Voter, voters), is_dynamic=False)
        # The offset of the record that holds the voters, and whether that record removed this replica.
        self._voters_offset = -1
        self._was_removed = False
        self.voters = voters
        self.peers = tuple(voter for voter in voters if voter != node_id)
        self.log = log
        self.timing = timing or Timing()
        self._randomness = randomness
        self.role = Role.UNATTACHED
        # The stored leader is not restored: the replica discovers it again, so it never leads the same epoch twice.
        epoch = max(stored.epoch, log.last_epoch)
        self.election = replace(stored, leader_id=NOBODY)
        if epoch > stored.epoch:
            self.election = ElectionState(epoch, catching_up=stored.catching_up)
        # The latest epoch whose leader this replica has known, even before a restart, and that leader's id.
        self._known_leader = (stored.epoch, stored.leader_id)
        self.other_logs = OtherLogs(self.peers)
        self.high_watermark = committed
        self._init_role_state()

    def _init_role_state(self) -> None:
        self.leader: QuorumLeader | None = None
        # For a prospective replica or a candidate: the votes so far, and when the pre-vote requests may go out.
        self.tally = Tally(self.voters)
        self.vote_at = 0
        # Elections lost since a leader was last known; this sets the backoff.
        self._elections_lost = 0
        # For a follower: whether a fetch from the leader has succeeded, whether the leader is known to be gone, the leader's high
        # watermark, and whether the driver is still applying the last response to the log.
        self._fetched = False
        self._leader_is_gone = False
        self._leader_committed = 0
        self.busy = False
        # For an observer: the epoch and id of the leader that it last gave up, and since when it has been looking for one.
        self._lost_leader = (NO_EPOCH, NOBODY)
        self._searching_since = 0
        self.successors: tuple[int, ...] = ()
        self.requests = RequestManager()
        # When the current role's timeout (election or fetch) expires.
        self._deadline: int | None = None
        # Peers that the failure detector reported dead, until they respond or send a valid Vote, BeginEpoch or Fetch request.
        self._dead_peers: dict[int, None] = {}
        self._at_once: list[Effect] = []
        self._after_persist: list[Effect] = []
        self._dirty = False  # Whether `election` has changed and must be written to disk.

    @property
    def epoch(self) -> int:
        return self.election.epoch

    @property
    def leader_id(self) -> int:
        """The leader of the current epoch, or -1. It is -1 after resigning too, although the election state still names us."""
        return NOBODY if self.role is Role.RESIGNED else self.election.leader_id

    # The voters.

    @property
    def is_voter(self) -> bool:
        return self._is_controller and self.voter_set.has(self.node_id, self.directory_id)

    @property
    def lacks_controller(self) -> bool:
        """Whether the voters include this node although it runs as a broker only, and so can neither vote nor lead."""
        return not self._is_controller and self.voter_set.has(self.node_id, self.directory_id)

    @property
    def is_sole_voter(self) -> bool:
        return not self.peers and self.is_voter

    @property
    def voters_are_committed(self) -> bool:
        return self._voters_offset < self.high_watermark

    @property
    def may_lead(self) -> bool:
        """Whether this replica may run for election and lead: it is a voter, or its removal may be uncommitted.

        If one of two voters removes itself and restarts before the other has that record, only the removed one can be elected,
        since it has the longer log. Its own vote does not count (Ongaro's dissertation, section 4.2.2).
        """
        return self.is_voter or (self._is_controller and self._was_removed and not self.voters_are_committed)

    def may_follow(self, leader_id: int) -> bool:
        """Return whether that node can be a leader. Only a static voter knows all voters; the others may lag behind a change."""
        knows_all = self.is_voter and not self.voter_set.is_dynamic
        return leader_id in self.voters or (leader_id >= 0 and (not knows_all or leader_id == self.leader_id))

    def is_dead(self, peer: int) -> bool:
        return peer in self._dead_peers

    def set_voters(self, voters: VoterSet, offset: int, previous: VoterSet) -> None:
        """Adopt the voters at the end of the log, whose record at `offset` replaced `previous`. It need not be committed."""
        assert self.role not in (Role.PROSPECTIVE, Role.CANDIDATE), "the log does not change during an election"
        self.voter_set, self.voters, self._voters_offset = voters, voters.ids, offset
        self._was_removed = self.node_id not in self.voters and previous.has(self.node_id, self.directory_id)
        self.peers = tuple(voter for voter in self.voters if voter != self.node_id)
        self.other_logs = OtherLogs(self.peers)
        if self.leader is not None:
            self.leader.set_voters(voters)

    # Every role: effects and timeouts.

    def start(self, now: int, sole_voter_delay_ms: int = 0) -> None:
        """Start the election timer. With other voters its delay is a short jitter, since a pre-vote disrupts nobody."""
        self._deadline = None
        self._searching_since = now
        if self.may_lead:
            self._deadline = now + (self._randomness.randint(0, JITTER_MS) if self.peers else sole_voter_delay_ms)
        self.on_deadline(now)

    def take_ready(self) -> Ready:
        """Return and clear the effects collected since the last call, with the election state if it has changed."""
        ready = Ready(self._at_once, self._after_persist, self.election if self._dirty else None)
        self._at_once, self._after_persist, self._dirty = [], [], False
        return ready

    def next_deadline(self) -> int | None:
        """Return the time at which `on_deadline` must next be called, or None if nothing is scheduled."""
        times = [not_before for peer, kind, not_before in self._needed_requests() if not self.requests.is_open(peer, kind)]
        if self._deadline is not None:
            times.append(self._deadline)
        if self.leader is not None:
            times += [parked.deadline_ms for parked in self.leader.parked.values()]
            quorum_ms = self._quorum_deadline()
            if quorum_ms is not None:
                times.append(quorum_ms)
        return min(times, default=None)

    def on_deadline(self, now: int) -> None:
        """Handle whatever is due: the role's timeout, the leader's quorum check, expired fetches and request retries."""
        if self.leader is not None:
            quorum_ms = self._quorum_deadline()
            if any(due is not None and due <= now for due in (quorum_ms, self._deadline)):
                self.resign(now)
            else:
                self._respond_to_parked(now)
        elif self._deadline is not None and self._deadline <= now:
            self._time_out(now)
        self._poll(now)

    def _time_out(self, now: int) -> None:
        if self.role is Role.RESIGNED:
            # The stored state names this replica as the leader of its epoch, so it moves on to the next.
            self._become_unattached(self.epoch + 1, now)
        elif not self.may_lead:
            # An observer cannot run for election. It forgets the leader and looks for one among the voters.
            self._lost_leader = (self.epoch, self.leader_id)
            self._set_election(replace(self.election, leader_id=NOBODY))
            self._become_unattached(self.epoch, now)
        elif self.role is Role.PROSPECTIVE:
            self._on_round_lost(now)
        elif self.role is Role.CANDIDATE and self.is_voter and not self.tally.granted_by(self.node_id):
            # Its own vote is not durable yet, so no request has gone out. A new epoch would only add another slow write.
            self._deadline = now + self._election_timeout()
        else:
            self._become_prospective(now)

    def persisted(self, epoch: int, end_offset: int, now: int) -> None:
        """Note that the election state of `epoch` and the log up to `end_offset` are durable."""
        if self.role is Role.CANDIDATE and epoch == self.epoch:
            self._record_vote(self.node_id, granted=True, now=now)
        if self.leader is not None and epoch == self.epoch:
            self.leader.observe_persisted(end_offset)
            self._commit(now)
        if self.role is Role.FOLLOWER and 0 < self._leader_committed <= end_offset:
            self._end_catching_up()
        self._poll(now)

    def node_down(self, node_id: int, now: int) -> None:
        """Handle the failure detector's report that a node is dead: stop waiting for it as a leader, or for its vote."""
        if node_id in self.peers or node_id == self.leader_id != self.node_id:
            self._dead_peers[node_id] = None
            self._leader_gone(node_id, now + self._randomness.randint(0, JITTER_MS))
            if self.role is Role.CANDIDATE and self.tally.lost(self._dead_peers):
                self._on_round_lost(now)
        self._poll(now)

    def _reply(self, token: int, response: AnyResponse, *, read_from: int = -1, max_bytes: int = 0) -> None:
        self._at_once.append(Reply(token, response, read_from, max_bytes))

    def _epoch_response(self, error: ErrorCode) -> EpochResponse:
        return EpochResponse(error, self.epoch, self.leader_id)

    def _raise_high_watermark(self, offset: int) -> None:
        self.high_watermark = max(self.high_watermark, offset)

    # Changing roles.

    def _become(self, role: Role, deadline: int | None) -> None:
        """Enter `role`, with a timeout at `deadline`. Responses to requests of the previous role will no longer count."""
        check(self.role, role, voter=self.may_lead)
        self.role = role
        if self.leader is not None:
            self._drop_leader_state()
        self._deadline = deadline if self.may_lead or role is not Role.UNATTACHED else None
        self._leader_is_gone = self._fetched = self.busy = False
        self.requests.clear()

    def _set_election(self, election: ElectionState) -> None:
        assert election.epoch >= self.epoch
        election = replace(election, catching_up=self.election.catching_up)
        if election.leader_id != NOBODY:
            self._known_leader = (election.epoch, election.leader_id)
        if election != self.election:
            self.election = election
            self._dirty = True

    def _end_catching_up(self) -> None:
        """End the `empty_voter` restriction: this replica has every committed record, or the cluster is new and has none."""
        if self.election.catching_up:
            self.election = replace(self.election, catching_up=False)
            self._dirty = True

    def _is_second_leader(self, epoch: int, leader_id: int) -> bool:
        """Return whether this replica has already known a different leader of `epoch`, which Raft forbids."""
        known_epoch, known_id = self._known_leader
        return epoch == known_epoch and NOBODY not in (known_id, leader_id) and leader_id != known_id

    def _election_timeout(self) -> int:
        timeout = self.timing.election_timeout_ms
        return self._randomness.randint(timeout, 2 * timeout)

    def _observe_leader(self, epoch: int, leader_id: int, now: int) -> None:
        """Adopt the epoch and leader that a message names, if the epoch is higher or the leader of ours was still unknown."""
        known = leader_id if leader_id != self.node_id else NOBODY
        if epoch < self.epoch or (epoch == self.epoch and (known == NOBODY or self.leader_id != NOBODY)):
            return
        if known == NOBODY:
            self._become_unattached(epoch, now)
        else:
            self._become_follower(known, epoch, now)

    def _become_unattached(self, epoch: int, now: int) -> None:
        if epoch > self.epoch:
            self._set_election(ElectionState(epoch))
        self._searching_since = now
        self._become(Role.UNATTACHED, now + self._election_timeout())

    def _become_follower(self, leader_id: int, epoch: int, now: int) -> None:
        self._set_election(replace(self.election if epoch == self.epoch else ElectionState(epoch), leader_id=leader_id))
        self._elections_lost = 0
        self._become(Role.FOLLOWER, now + self.timing.fetch_timeout_ms)
        self._leader_committed = 0

    def _become_prospective(self, now: int, jitter_ms: int = 0) -> None:
        """Become prospective: ask whether a majority would vote for this replica, without raising the epoch (KIP-996)."""
        gone = self._leader_is_gone
        self._become(Role.PROSPECTIVE, None)
        self._leader_is_gone = gone
        self._restart_pre_vote(now, jitter_ms)

    def _become_candidate(self, now: int) -> None:
        """Become a candidate in the next epoch. Its vote for itself counts only once it is durable (`persisted`)."""
        directory_id = self.directory_id if self.voter_set.is_dynamic else NO_DIRECTORY
        self._set_election(ElectionState(self.epoch + 1, self.node_id, voted_directory_id=directory_id))
        if self._log_end == EMPTY_LOG:
            self._end_catching_up()
        self._become(Role.CANDIDATE, now + self._election_timeout())
        self.tally = Tally(self.voters)

    def _become_leader(self, now: int) -> None:
        """Become the leader after winning the election, and ask the driver to append the record that opens the epoch."""
        granting = self.tally.granting
        self._set_election(replace(self.election, leader_id=self.node_id))
        self._end_catching_up()
        self._elections_lost = 0
        self._become(Role.LEADER, None)
        self.leader = self.leader_state(self.node_id, self.voters, self.log.end_offset, now)
        self.leader.set_voters(self.voter_set)
        self._at_once.append(OpenEpoch(self.epoch, granting))

    def resign(self, now: int) -> None:
        """Stop leading, due to a shutdown, a disk error, a removal or a lost majority. EndEpoch names the successors."""
        if self.leader is None:
            return
        self.successors = self.leader.successors()
        self._become(Role.RESIGNED, now + (self._election_timeout() if self.may_lead else HANDOVER_MS))
        self._poll(now)

    # A voter: granting votes, and learning that an epoch begins or ends.

    def observe_vote(self, token: int, vote: Vote, now: int) -> None:
        """Handle a Vote request. A granted vote is sent once it is durable; a rejection or a pre-vote response, at once."""
        error = self._vote_error(vote)
        if error is not ErrorCode.NONE:
            self._reply(token, VoteResponse(error, self.epoch, self.leader_id, granted=False))
            return
        self._dead_peers.pop(vote.candidate_id, None)
        candidate = EpochEnd(vote.last_epoch, vote.last_offset)
        if vote.candidate_id in self.peers:
            self.other_logs.observe(vote.candidate_id, candidate)
        self._observe_leader(vote.epoch, NOBODY, now)
        granted = self.may_grant(vote, now)
        effect = Reply(token, VoteResponse(ErrorCode.NONE, self.epoch, self.leader_id, granted))
        if granted and not vote.pre_vote:
            directory_id = vote.directory_id if self._is_of_dynamic_quorum(vote) else NO_DIRECTORY
            self._set_election(replace(self.election, voted_id=vote.candidate_id, voted_directory_id=directory_id))
            if candidate == EMPTY_LOG:
                self._end_catching_up()
            if self.role is not Role.FOLLOWER:
                self._become(Role.UNATTACHED, now + self._election_timeout())
            self._after_persist.append(effect)
        else:
            self._at_once.append(effect)
            if granted:
                self._defer_election(now)
        self._poll(now)

    def _is_of_dynamic_quorum(self, request: Vote | BeginEpoch) -> bool:
        """Return whether the quorum is dynamic, as this replica or the request shows. The sender may then know newer voters."""
        return self.voter_set.is_dynamic or request.voter_directory_id != NO_DIRECTORY

    def _is_for_this_directory(self, request: Vote | BeginEpoch) -> bool:
        return request.voter_directory_id in (NO_DIRECTORY, self.directory_id)

    def _vote_error(self, vote: Vote) -> ErrorCode:
        """Validate a Vote request. NONE does not mean that the vote is granted; `may_grant` decides that."""
        if not vote.is_well_formed:
            return ErrorCode.INVALID_REQUEST
        if not self._is_for_this_directory(vote):
            return ErrorCode.INVALID_VOTER_KEY
        # A dynamic quorum may need this vote before this replica has fetched the record that adds it, or the candidate.
        may_be_new = self._is_of_dynamic_quorum(vote) and 0 <= vote.candidate_id != self.node_id
        if not may_be_new and (vote.candidate_id not in self.peers or not self.is_voter):
            return ErrorCode.INCONSISTENT_VOTER_SET
        if vote.epoch < self.epoch:
            return ErrorCode.FENCED_LEADER_EPOCH
        return ErrorCode.NONE

    def may_grant(self, vote: Vote, now: int) -> bool:
        """Return whether to grant a vote or pre-vote in this replica's epoch. A leader always refuses.

        A pre-vote binds nobody, so several may be granted. A follower refuses it while its leader seems alive, which keeps a
        replica with a bad connection from deposing a healthy leader. A real vote goes to one candidate per epoch (again, if it
        retries), and only while the epoch has no known leader. Both need a log that is at least as complete as ours.
        """
        up_to_date = self._is_up_to_date(EpochEnd(vote.last_epoch, vote.last_offset))
        if self.role is Role.LEADER:
            return False
        if vote.pre_vote:
            if self.role is Role.FOLLOWER and not self.would_change_leader:
                return False
            return up_to_date and self.ranks_behind(vote, now)
        if self.election.voted_id != NOBODY:
            is_same_directory = self.election.voted_directory_id in (NO_DIRECTORY, vote.directory_id)
            return self.election.voted_id == vote.candidate_id and is_same_directory
        return up_to_date and self.leader_id == NOBODY and self.role is not Role.RESIGNED

    @property
    def _log_end(self) -> EpochEnd:
        return EpochEnd(self.log.last_epoch, self.log.end_offset)

    def _is_up_to_date(self, candidate: EpochEnd) -> bool:
        """Return whether a log that ends at `candidate` is at least as complete as ours, and passes the `empty_voter` rule."""
        return candidate >= self._log_end and (not self.election.catching_up or self.other_logs.allow(candidate))

    def ranks_behind(self, vote: Vote, now: int) -> bool:
        """Break the tie between simultaneous pre-votes: return False only if we are asking too, and outrank the sender."""
        if self.role is not Role.PROSPECTIVE or not self.vote_at <= now < self.vote_at + RANK_MS:
            return True
        own = (self.log.last_epoch, self.log.end_offset, -self.node_id)
        return (vote.last_epoch, vote.last_offset, -vote.candidate_id) > own

    @property
    def would_change_leader(self) -> bool:
        """Whether a follower doubts its leader: the leader is known to be gone, or no fetch from it has succeeded yet."""
        return self._leader_is_gone or not self._fetched

    def _defer_election(self, now: int) -> None:
        """Delay this replica's own election after granting a pre-vote, so that the other replica has time to win."""
        if self.role is Role.PROSPECTIVE:
            self._restart_pre_vote(now, 0)
            self.vote_at = now + RANK_MS
        elif self._deadline is not None and self.role is not Role.CANDIDATE:
            self._deadline = max(self._deadline, now + RANK_MS)

    def observe_begin_epoch(self, token: int, begin: BeginEpoch, now: int) -> None:
        error = self._begin_error(begin)
        if error is ErrorCode.NONE:
            self._dead_peers.pop(begin.leader_id, None)
            if self.role is Role.PROSPECTIVE and (begin.leader_id, begin.epoch) == (self.leader_id, self.epoch):
                # The leader that we doubted is alive. `_observe_leader` would do nothing, since it is already known.
                self._become_follower(begin.leader_id, begin.epoch, now)
            self._observe_leader(begin.epoch, begin.leader_id, now)
        if not self._is_for_this_directory(begin):
            # This replica may follow the leader as an observer. Its own epoch may be another quorum's, and must not depose it.
            error = ErrorCode.INVALID_VOTER_KEY
        self._reply(token, self._epoch_response(error))
        self._poll(now)

    def observe_end_epoch(self, token: int, end: EndEpoch, now: int) -> None:
        """Handle a leader's resignation. Its first successor starts an election at once, and each further one a little later."""
        error = self._begin_error(end)
        if error is ErrorCode.NONE:
            self._observe_leader(end.epoch, end.leader_id, now)
            rank = end.successors.index(self.node_id) if self.node_id in end.successors else len(end.successors)
            self._leader_gone(end.leader_id, now + rank * JITTER_MS)
        self._reply(token, self._epoch_response(error))
        self._poll(now)

    def _begin_error(self, request: BeginEpoch | EndEpoch) -> ErrorCode:
        """Validate a BeginEpoch or EndEpoch request, which only the leader of an epoch may send."""
        may_be_new = isinstance(request, BeginEpoch) and request.leader_id >= 0 and self._is_of_dynamic_quorum(request)
        if not may_be_new and not self.may_follow(request.leader_id):
            return ErrorCode.INCONSISTENT_VOTER_SET
        if request.epoch < self.epoch:
            return ErrorCode.FENCED_LEADER_EPOCH
        if request.leader_id == self.node_id or self._is_second_leader(request.epoch, request.leader_id):
            # There would be two leaders of one epoch.
            return ErrorCode.INVALID_REQUEST
        return ErrorCode.NONE

    # A prospective replica or a candidate: collecting votes.

    def _restart_pre_vote(self, now: int, jitter_ms: int) -> None:
        """Begin a new round of pre-votes after a random delay of up to `jitter_ms`. A sole voter wins it at once."""
        self._deadline = now + self._election_timeout()
        self.vote_at = now + (self._randomness.randint(0, jitter_ms) if jitter_ms else 0)
        self.requests.clear()
        self.tally = Tally(self.voters)
        # Past epoch 0 the cluster may have records. Until an empty voter knows every log, it does not count its own pre-vote;
        # otherwise two empty voters could elect one of themselves and start a second history.
        is_unsure = self.election.catching_up and self.epoch > 0 and bool(self.other_logs.unknown)
        self.tally.record(self.node_id, granted=not is_unsure and self._is_up_to_date(self._log_end))
        if self.tally.won:
            self._become_candidate(now)

    def _on_vote_response(self, peer: int, response: VoteResponse, now: int) -> None:
        if self.role is Role.PROSPECTIVE and (response.leader_id, response.epoch) == (peer, self.epoch):
            # The peer itself says that it still leads, so it is alive. Count that as a fetch, since a real one may be parked.
            self._become_follower(peer, self.epoch, now)
            self._fetched = True
            return
        self._record_vote(peer, granted=response.granted and response.error is ErrorCode.NONE, now=now)

    def _record_vote(self, voter: int, *, granted: bool, now: int) -> None:
        self.tally.record(voter, granted=granted)
        if self.tally.won:
            if self.role is Role.PROSPECTIVE:
                self._become_candidate(now)
            else:
                self._become_leader(now)
        elif self.tally.lost(self._dead_peers if self.role is Role.CANDIDATE else ()):
            self._on_round_lost(now)

    def _on_round_lost(self, now: int) -> None:
        """Handle a lost round. Ask for pre-votes again after a lost election or if the leader is gone; else follow or wait."""
        if self.role is Role.CANDIDATE:
            # Randomised exponential backoff separates candidates that keep splitting the vote.
            self._elections_lost += 1
            longest_ms = JITTER_MS << min(self._elections_lost - 1, DOUBLINGS_MAX)
            self._become_prospective(now, min(longest_ms, self.timing.election_backoff_max_ms))
        elif self._leader_is_gone:
            self._restart_pre_vote(now, JITTER_MS)
        elif self.leader_id == NOBODY:
            self._become(Role.UNATTACHED, now + self._election_timeout())
        else:
            self._become_follower(self.leader_id, self.epoch, now)

    # The leader: serving fetches, and committing.

    def observe_fetch(self, token: int, fetch: Fetch, now: int) -> None:
        """Handle a Fetch request, which both asks for records and acknowledges everything below its offset.

        A replica that is not the leader responds with an error and the leader that it knows. If the fetcher's log has diverged or
        is too far behind, the response says where to truncate or which snapshot to load, and the fetch acknowledges nothing.
        Otherwise the fetch is parked until there are new records, the high watermark rises, or `max_wait_ms` has passed.
        """
        error = self._fetch_error(fetch)
        leader = self.leader
        if leader is None or error is not ErrorCode.NONE:
            error = error if error is not ErrorCode.NONE else ErrorCode.NOT_LEADER_OR_FOLLOWER
            self._reply(token, FetchResponse(error, self.epoch, self.leader_id))
            return
        if fetch.replica_id not in self.voters or self.voter_set.has(fetch.replica_id, fetch.directory_id):
            self._dead_peers.pop(fetch.replica_id, None)
        leader.heard_of(fetch.replica_id, now, fetch.directory_id)
        if fetch.offset == 0:
            leader.forget_log_of(fetch.replica_id)
        diverging, snapshot = self.log.compare(fetch.offset, fetch.last_epoch)
        if diverging is not None or snapshot is not None:
            self._reply(
                token,
                replace(self._fetch_response(), diverging=diverging, snapshot=snapshot, log_start_offset=self.log.start_offset),
            )
            return
        leader.observe_fetch(fetch.replica_id, fetch.offset, self.log.end_offset, now, fetch.directory_id)
        leader.parked[token] = Parked(fetch, now + fetch.max_wait_ms)
        self._commit(now)
        self._poll(now)

    def _fetch_error(self, fetch: Fetch) -> ErrorCode:
        if fetch.epoch != NO_EPOCH:
            if fetch.epoch < self.epoch:
                return ErrorCode.FENCED_LEADER_EPOCH
            if fetch.epoch > self.epoch:
                return ErrorCode.UNKNOWN_LEADER_EPOCH
        if self.role is not Role.LEADER:
            return ErrorCode.NOT_LEADER_OR_FOLLOWER
        if fetch.offset < 0 or fetch.replica_id == self.node_id:
            return ErrorCode.INVALID_REQUEST
        return ErrorCode.NONE

    def _fetch_response(self) -> FetchResponse:
        """Build the leader's Fetch response. The driver adds the records."""
        return FetchResponse(ErrorCode.NONE, self.epoch, self.leader_id, self.told_high_watermark, self.log.start_offset)

    def observe_snapshot_fetch(self, replica_id: int, now: int, directory_id: UUID = NO_DIRECTORY) -> None:
        """Count a FetchSnapshot request as a sign that the replica still follows this leader."""
        if self.leader is not None:
            self.leader.heard_of(replica_id, now, directory_id)

    def observe_appended(self, now: int) -> None:
        self._respond_to_parked(now)

    def _respond_to_parked(self, now: int) -> None:
        leader = self.leader
        if leader is None:
            return
        for token, parked in list(leader.parked.items()):
            fetch = parked.fetch
            has_update = fetch.offset < self.log.end_offset or fetch.high_watermark < self.told_high_watermark
            if has_update or parked.deadline_ms <= now:
                del leader.parked[token]
                self._reply(token, self._fetch_response(), read_from=fetch.offset, max_bytes=fetch.max_bytes)

    def _commit(self, now: int) -> None:
        assert self.leader is not None
        self._raise_high_watermark(self.leader.committed(self.high_watermark))
        if self._deadline is None and not self.may_lead:
            self._deadline = now + HANDOVER_MS
        self._respond_to_parked(now)

    @property
    def told_high_watermark(self) -> int:
        """The high watermark that a leader reports: NOT_TOLD (-1) until a record of its own epoch is committed.

        Until then a follower may know a higher one, and Apache Kafka ends a process whose high watermark would decrease.
        """
        has_committed = self.leader is not None and self.high_watermark > self.leader.epoch_start_offset
        return self.high_watermark if has_committed else NOT_TOLD

    def _quorum_deadline(self) -> int | None:
        """Return when the leader must resign unless a majority fetches again (check quorum); None for a sole voter."""
        fetched_ms = self.leader.majority_fetched_ms() if self.leader is not None else None
        return None if fetched_ms is None else fetched_ms + self.timing.check_quorum_ms

    def _drop_leader_state(self) -> None:
        assert self.leader is not None
        tokens, self.leader = list(self.leader.parked), None
        for token in tokens:
            self._reply(token, FetchResponse(ErrorCode.NOT_LEADER_OR_FOLLOWER, self.epoch, self.leader_id))

    # A follower: copying the leader's log.

    def _on_fetch_response(self, peer: int, response: FetchResponse, now: int) -> LogChange | None:
        if self.role is not Role.FOLLOWER:
            # We are looking for the leader and this voter did not know one: try the next.
            self._ask_next_peer(peer, now, ASK_AGAIN_MS)
            return None
        if response.error is not ErrorCode.NONE:
            self.requests.pause(peer, now + self.timing.retry_backoff_ms)
            if response.error is ErrorCode.NOT_LEADER_OR_FOLLOWER and response.epoch == self.epoch:
                # The leader denies leading its own epoch, so it has resigned or restarted.
                self._leader_gone(peer, now + self._randomness.randint(0, JITTER_MS))
            return None
        self._fetched, self._leader_is_gone = True, False
        if self._deadline is not None:
            self._deadline = now + self.timing.fetch_timeout_ms
        self.busy = True
        if response.snapshot is not None:
            return LoadSnapshot(peer, self.epoch, response.snapshot)
        if response.diverging is not None:
            offset = self.log.truncation_offset(response.diverging)
            if offset < self.high_watermark:
                raise RaftError(
                    f"node {peer} asks to truncate the log to {offset}, below the high watermark {self.high_watermark}"
                )
            return Truncate(offset)
        self._leader_committed = response.high_watermark
        if len(response.records):
            return Append(response.records)
        self.log_changed(now)
        return None

    def log_changed(self, now: int, *, refused: bool = False) -> None:
        """Resume fetching after the driver has applied a `LogChange`. If it could not (`refused`), back off first."""
        self.busy = False
        if self.role is Role.FOLLOWER:
            self._raise_high_watermark(min(self._leader_committed, self.log.end_offset))
            if refused:
                self.requests.pause(self.leader_id, now + self.timing.fetch_timeout_ms // 2)
        self._poll(now)

    def snapshot_loaded(self, end_offset: int) -> None:
        """Raise the high watermark to the end of a snapshot from the leader; a snapshot holds only committed records."""
        self._raise_high_watermark(end_offset)

    def observe_snapshot_progress(self, now: int) -> None:
        """Restart the fetch timeout: a leader that sends chunks of its snapshot is alive."""
        if self.role is Role.FOLLOWER and self._deadline is not None:
            self._deadline = now + self.timing.fetch_timeout_ms

    def _leader_gone(self, node_id: int, deadline: int) -> None:
        """If `node_id` is our leader, note that it resigned, restarted or died, and shorten the fetch timeout to `deadline`."""
        if node_id == self.leader_id and self.role in (Role.FOLLOWER, Role.PROSPECTIVE):
            self._leader_is_gone = True
            if self.role is Role.FOLLOWER and self._deadline is not None:
                self._deadline = min(self._deadline, deadline)

    # Requests to peers, and their responses.

    def _poll(self, now: int) -> None:
        """Send each request that the role needs, unless it is already in flight or its backoff has not passed."""
        for peer, kind, not_before in self._needed_requests():
            if not_before <= now and not self.requests.is_open(peer, kind):
                request = self._request(kind, peer)
                self.requests.put(peer, request)
                effects = self._after_persist if self._needs_persistence(kind) else self._at_once
                effects.append(Send(peer, request))

    def _needed_requests(self) -> list[tuple[int, Kind, int]]:
        """Return the requests that the current role needs, as (peer, request type, earliest time to send)."""
        pause = self.requests.not_before
        if self.role is Role.PROSPECTIVE:
            # The voters that this replica knows may all have been replaced, so it also asks the bootstrap servers who leads.
            asked = [peer for peer in self.peers if not self.tally.granted_by(peer)]
            return [*((peer, Vote, max(pause(peer), self.vote_at)) for peer in asked), *self._next_fetch(self._bootstrap_ids)]
        if self.role is Role.CANDIDATE:
            return [(peer, Vote, pause(peer)) for peer in self.peers if not self.tally.has_responded(peer)]
        if self.leader is not None:
            # BeginEpoch goes to each voter that has not fetched yet, or not for a while.
            fetched, quiet_ms = self.leader.voters, self.timing.begin_epoch_ms
            return [
                (peer, BeginEpoch, max(pause(peer), fetched[peer].last_fetch_ms + quiet_ms if fetched[peer].asked else 0))
                for peer in self.peers
            ]
        if self.role is Role.RESIGNED:
            return [(peer, EndEpoch, pause(peer)) for peer in self.peers]
        if self.role is Role.FOLLOWER:
            return [] if self.busy else self._next_fetch((self.leader_id,))
        epoch, lost_id = self._lost_leader
        lost = (lost_id,) if epoch == self.epoch and lost_id not in self.peers else ()
        return self._next_fetch((*self._bootstrap_ids, *self.peers, *lost))

    def _next_fetch(self, peers: tuple[int, ...]) -> list[tuple[int, Kind, int]]:
        """Return a Fetch for the one of `peers` whose turn it is."""
        if not peers:
            return []
        peer = peers[self.requests.next_peer % len(peers)]
        return [(peer, Fetch, self.requests.not_before(peer))]

    def _ask_next_peer(self, peer: int, now: int, pause_ms: int) -> None:
        """Ask the next peer who leads. Observers can be many, so they pause for a quarter of the time that they have searched."""
        if not self.may_lead:
            pause_ms = max(pause_ms, min((now - self._searching_since) // 4, SEARCH_PAUSE_MS_MAX))
        self.requests.next_peer += 1
        self.requests.pause(peer, now + pause_ms)

    def _request(self, kind: Kind, peer: int = NOBODY) -> Request:
        log, timing, voters = self.log, self.timing, self.voter_set.voters
        voter_directory_id = voters[peer].directory_id if peer in voters else NO_DIRECTORY
        if kind is Vote:
            pre_vote = self.role is Role.PROSPECTIVE
            return Vote(self.node_id, self.epoch, log.last_epoch, log.end_offset, pre_vote, self.directory_id, voter_directory_id)
        if kind is BeginEpoch:
            return BeginEpoch(self.node_id, self.epoch, voter_directory_id)
        if kind is EndEpoch:
            directory_ids = tuple(voters[successor].directory_id for successor in self.successors if self.voter_set.is_dynamic)
            return EndEpoch(self.node_id, self.epoch, self.successors, directory_ids)
        return Fetch(
            self.node_id,
            self.epoch,
            log.end_offset,
            log.last_epoch,
            self.high_watermark,
            timing.fetch_wait_ms,
            timing.fetch_bytes,
            # Without the directory id, the leader does not mistake this node for a running voter.
            NO_DIRECTORY if self.lacks_controller else self.directory_id,
        )

    def _needs_persistence(self, kind: Kind) -> bool:
        """Return whether the request must wait for the fsync. A Fetch or a candidate's Vote vouches for the sender's state."""
        return kind is Fetch or (kind is Vote and self.role is Role.CANDIDATE)

    def observe_response(self, peer: int, request: Request, answer: AnyResponse | None, now: int) -> LogChange | None:
        """Handle the response to a `Send`, or None if the request failed. Return a log change to apply at once, if any.

        Raises RaftError if the response names a second leader of an epoch, or asks to truncate committed records.
        """
        change = None
        if answer is not None:
            if self._is_second_leader(answer.epoch, answer.leader_id):
                raise RaftError(
                    f"node {peer} names node {answer.leader_id} as the leader of quorum epoch {answer.epoch}, "
                    f"which node {self._known_leader[1]} has led"
                )
            self._dead_peers.pop(peer, None)
            self._observe_leader(answer.epoch, answer.leader_id if self._may_follow_named_leader(answer) else NOBODY, now)
        # If the request was sent in an earlier role or epoch, only the epoch and leader of its response count.
        if self.requests.close(peer, request, answered=answer is not None):
            if answer is None:
                self._on_no_response(peer, request, now)
            else:
                change = self._on_response(peer, request, answer, now)
        self._poll(now)
        return change

    def _may_follow_named_leader(self, answer: AnyResponse) -> bool:
        """Return whether to follow the leader that a response names.

        Voters go on naming a dead leader until they have elected another. An observer that has given it up returns only after a
        successful fetch, or it would go back and forth, and write its election state each time.
        """
        is_lost = (answer.epoch, answer.leader_id) == self._lost_leader and answer.error is not ErrorCode.NONE
        return self.may_follow(answer.leader_id) and not is_lost

    def _on_no_response(self, peer: int, request: Request, now: int) -> None:
        first_ms = self.timing.retry_backoff_ms
        if isinstance(request, Fetch) and self.role is Role.FOLLOWER:
            self.requests.pause(peer, now + first_ms)
        elif isinstance(request, Fetch):
            self._ask_next_peer(peer, now, first_ms)
        else:
            longest_ms = ASK_AGAIN_MS if isinstance(request, Vote) else self.timing.begin_epoch_ms
            self.requests.back_off(peer, now, first_ms, longest_ms)

    def _on_response(self, peer: int, request: Request, response: AnyResponse, now: int) -> LogChange | None:
        """Handle the response to a request of the current role. After BeginEpoch or EndEpoch, wait before repeating it."""
        if isinstance(response, FetchResponse):
            return self._on_fetch_response(peer, response, now)
        if isinstance(response, VoteResponse):
            self.requests.pause(peer, now + ASK_AGAIN_MS)
            self._on_vote_response(peer, response, now)
        else:
            pause_ms = self.timing.begin_epoch_ms if isinstance(request, BeginEpoch) else 2 * self.timing.election_timeout_ms
            self.requests.pause(peer, now + pause_ms)
        return None
