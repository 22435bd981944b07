"""The Raft core of one replica: roles, epochs, votes, and how far the log is committed. Pure: no clock, disk or network.

`observe_*` takes messages and `now` (monotonic milliseconds); `take_ready` returns the effects in two lists: those to perform
at once, and those to perform when the present election state and log are durable. The core only reads the log (`LogView`); the
shell changes a follower's log as `observe_response` returns, and reports completion by `log_changed`.

Invariants: the epoch never goes back; one vote per epoch, durable before it is sent; a replica requests votes and
fetches only with a durable log; the high watermark never goes back. Source: KIP-595, KIP-996, ``KafkaRaftClient``.
Beyond Kafka: a replica considers a leader dead at once, not after the fetch time-out, when it refuses connections, resigned or
restarted; it retries rejected pre-votes; of two simultaneous candidates, the one with the better log, then with the lower id,
has priority; a voter that began on an empty directory votes by a stricter rule (`empty_voter`). Not done: dynamic voters.

The roles share one state, so they are sections of one class. `roles` has the transitions that are allowed.
"""

from dataclasses import replace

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

# How long to wait at most before a vote is asked for when the leader is known to be gone, or this replica has just started.
JITTER_MS = 100
# How often that is doubled at most for a candidate that loses one election after the other.
DOUBLINGS_MAX = 10
# When a pre-vote that was refused is asked for again, and a reader that knows no leader asks the next voter.
ASK_AGAIN_MS = 50
# For this long after its first pre-vote request, a prospective replica rejects candidates that rank behind it.
RANK_MS = 150


class RaftError(Exception):
    """This replica and the leader contradict each other about what is committed; nothing here may be trusted."""


class RaftCore:
    """See the module. A node that is none of the `voters` is an observer."""

    leader_state = QuorumLeader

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
    ) -> None:
        """`committed`: up to where the log is known to be, from its snapshot."""
        self.node_id = node_id
        self.voters = voters
        self.peers = tuple(voter for voter in voters if voter != node_id)
        self.log = log
        self.timing = timing or Timing()
        self._randomness = randomness
        self.role = Role.UNATTACHED
        # The leader from before a restart is not used: the replica looks for it again, and never leads the same epoch twice.
        epoch = max(stored.epoch, log.last_epoch)
        self.election = ElectionState(epoch, stored.voted_id if epoch == stored.epoch else NOBODY, NOBODY, stored.catching_up)
        # The latest epoch whose leader this replica has known, also before a restart, and that leader.
        self._known_leader = (stored.epoch, stored.leader_id)
        self.other_logs = OtherLogs(self.peers)
        self.high_watermark = committed
        self.leader: QuorumLeader | None = None
        # Prospective, or a candidate: the votes, and when a prospective replica begins to ask.
        self.tally = Tally(voters)
        self.vote_at = 0
        # Since somebody led.
        self._elections_lost = 0
        # Follower: whether the leader ever answered, whether it is known to be gone, what it has committed, and whether the
        # shell is busy with the log.
        self._fetched = False
        self._gone = False
        self._leader_committed = 0
        self.busy = False
        self.successors: tuple[int, ...] = ()
        self.requests = RequestManager()
        # When the role's time-out is over.
        self._deadline: int | None = None
        # Nodes whose door is closed, until something is heard from them.
        self._shut: dict[int, None] = {}
        self._at_once: list[Effect] = []
        self._after_persist: list[Effect] = []
        self._dirty = False

    @property
    def epoch(self) -> int:
        return self.election.epoch

    @property
    def leader_id(self) -> int:
        """The leader of the epoch. The election state keeps a leader that resigned, since the epoch was its own."""
        return NOBODY if self.role is Role.RESIGNED else self.election.leader_id

    @property
    def is_voter(self) -> bool:
        return self.node_id in self.voters

    # Every role: effects and time-outs.

    def start(self, now: int) -> None:
        """Alone, a voter stands at once; with others, after a jitter: it harms nobody to ask whether one would be elected."""
        self._deadline = None
        if self.is_voter:
            self._deadline = now + (self._randomness.randint(0, JITTER_MS) if self.peers else 0)
        self.on_deadline(now)

    def take_ready(self) -> Ready:
        """What is to be done since the last call."""
        ready = Ready(self._at_once, self._after_persist, self.election if self._dirty else None)
        self._at_once, self._after_persist, self._dirty = [], [], False
        return ready

    def next_deadline(self) -> int | None:
        """When `on_deadline` is due."""
        times = [not_before for peer, kind, not_before in self._wishes() if not self.requests.is_open(peer, kind)]
        if self._deadline is not None:
            times.append(self._deadline)
        if self.leader is not None:
            times += [parked.deadline_ms for parked in self.leader.parked.values()]
            quorum_ms = self._quorum_deadline()
            if quorum_ms is not None:
                times.append(quorum_ms)
        return min(times, default=None)

    def on_deadline(self, now: int) -> None:
        """Whatever is due."""
        if self.leader is not None:
            quorum_ms = self._quorum_deadline()
            if quorum_ms is not None and quorum_ms <= now:
                self.resign(now)
            else:
                self._respond_to_parked(now)
        elif self._deadline is not None and self._deadline <= now:
            self._time_out(now)
        self._poll(now)

    def _time_out(self, now: int) -> None:
        if self.role is Role.RESIGNED:
            self._detach(self.epoch + 1, now)
        elif not self.is_voter:
            self._set_election(ElectionState(self.epoch))
            self._detach(self.epoch, now)
        elif self.role is Role.PROSPECTIVE:
            self._lose(now)
        elif self.role is Role.CANDIDATE and not self.tally.granted_by(self.node_id):
            # Its own vote is not durable yet, and nobody was asked: another epoch would have to be written as well.
            self._deadline = now + self._election_timeout()
        else:
            self._stand(now)

    def persisted(self, epoch: int, end_offset: int, now: int) -> None:
        """The election state of `epoch` and the log up to `end_offset` are durable."""
        if self.role is Role.CANDIDATE and epoch == self.epoch:
            self._record_vote(self.node_id, granted=True, now=now)
        if self.leader is not None and epoch == self.epoch:
            self.leader.observe_persisted(end_offset)
            self._commit(now)
        if self.role is Role.FOLLOWER and 0 < self._leader_committed <= end_offset:
            self._end_catching_up()
        self._poll(now)

    def node_down(self, node_id: int, now: int) -> None:
        """That node is dead as far as can be seen."""
        if node_id in self.peers:
            self._shut[node_id] = None
            self._leader_gone(node_id, now + self._randomness.randint(0, JITTER_MS))
            if self.role is Role.CANDIDATE and self.tally.lost(self._shut):
                self._lose(now)
        self._poll(now)

    def _reply(self, token: int, response: AnyResponse, *, read_from: int = -1, max_bytes: int = 0) -> None:
        self._at_once.append(Reply(token, response, read_from, max_bytes))

    def _epoch_response(self, error: ErrorCode) -> EpochResponse:
        return EpochResponse(error, self.epoch, self.leader_id)

    def _raise_high_watermark(self, offset: int) -> None:
        self.high_watermark = max(self.high_watermark, offset)

    # Changing roles.

    def _become(self, role: Role, deadline: int | None) -> None:
        check(self.role, role, voter=self.is_voter)
        self.role = role
        if self.leader is not None:
            self._dismiss()
        self._deadline = deadline if self.is_voter or role is Role.FOLLOWER else None
        self._gone = self._fetched = self.busy = False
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
        """This replica has every committed record, or takes part in the first election of a cluster, when there is none."""
        if self.election.catching_up:
            self.election = replace(self.election, catching_up=False)
            self._dirty = True

    def _is_second_leader(self, epoch: int, leader_id: int) -> bool:
        """Whether this replica has known another leader of that epoch."""
        known_epoch, known_id = self._known_leader
        return epoch == known_epoch and NOBODY not in (known_id, leader_id) and leader_id != known_id

    def _election_timeout(self) -> int:
        timeout = self.timing.election_timeout_ms
        return self._randomness.randint(timeout, 2 * timeout)

    def _observe_leader(self, epoch: int, leader_id: int, now: int) -> None:
        """A message tells of an epoch, and perhaps of its leader."""
        known = leader_id if leader_id in self.voters and leader_id != self.node_id else NOBODY
        if epoch < self.epoch or (epoch == self.epoch and (known == NOBODY or self.leader_id != NOBODY)):
            return
        if known == NOBODY:
            self._detach(epoch, now)
        else:
            self._follow(known, epoch, now)

    def _detach(self, epoch: int, now: int) -> None:
        """An epoch whose leader is not known."""
        if epoch > self.epoch:
            self._set_election(ElectionState(epoch))
        self._become(Role.UNATTACHED, now + self._election_timeout())

    def _follow(self, leader_id: int, epoch: int, now: int) -> None:
        voted_id = self.election.voted_id if epoch == self.epoch else NOBODY
        self._set_election(ElectionState(epoch, voted_id, leader_id))
        self._elections_lost = 0
        self._become(Role.FOLLOWER, now + self.timing.fetch_timeout_ms)
        self._leader_committed = 0

    def _stand(self, now: int, jitter_ms: int = 0) -> None:
        """Ask whether a majority would vote for this replica (KIP-996)."""
        gone = self._gone
        self._become(Role.PROSPECTIVE, None)
        self._gone = gone
        self._ask_anew(now, jitter_ms)

    def _run(self, now: int) -> None:
        """Ask for votes in a new epoch; this replica's own counts when it is durable."""
        self._set_election(ElectionState(self.epoch + 1, self.node_id))
        if self._log_end == EMPTY_LOG:
            self._end_catching_up()
        self._become(Role.CANDIDATE, now + self._election_timeout())
        self.tally = Tally(self.voters)

    def _lead(self, now: int) -> None:
        granting = self.tally.granting
        self._set_election(replace(self.election, leader_id=self.node_id))
        self._end_catching_up()
        self._elections_lost = 0
        self._become(Role.LEADER, None)
        self.leader = self.leader_state(self.node_id, self.voters, self.log.end_offset, now)
        self._at_once.append(OpenEpoch(self.epoch, granting))

    def resign(self, now: int) -> None:
        """Resign: the node stops, or has lost its majority. Notify the voters, the best candidate first."""
        if self.leader is None:
            return
        self.successors = self.leader.successors()
        self._become(Role.RESIGNED, now + self._election_timeout())
        self._poll(now)

    # A voter: giving votes, and hearing that an epoch begins or ends.

    def observe_vote(self, token: int, vote: Vote, now: int) -> None:
        """A vote is answered when it is durable; a refusal, and a pre-vote, at once."""
        error = self._vote_error(vote)
        if error is not ErrorCode.NONE:
            self._reply(token, VoteResponse(error, self.epoch, self.leader_id, False))
            return
        self._shut.pop(vote.candidate_id, None)
        candidate = EpochEnd(vote.last_epoch, vote.last_offset)
        self.other_logs.observe(vote.candidate_id, candidate)
        self._observe_leader(vote.epoch, NOBODY, now)
        granted = self.may_grant(vote, now)
        effect = Reply(token, VoteResponse(ErrorCode.NONE, self.epoch, self.leader_id, granted))
        if granted and not vote.pre_vote:
            self._set_election(replace(self.election, voted_id=vote.candidate_id))
            if candidate == EMPTY_LOG:
                self._end_catching_up()
            if self.role is not Role.FOLLOWER:
                self._become(Role.UNATTACHED, now + self._election_timeout())
            self._after_persist.append(effect)
        else:
            self._at_once.append(effect)
            if granted:
                self._stand_aside(now)
        self._poll(now)

    def _vote_error(self, vote: Vote) -> ErrorCode:
        if vote.candidate_id not in self.peers or not self.is_voter:
            return ErrorCode.INCONSISTENT_VOTER_SET
        if vote.epoch < self.epoch:
            return ErrorCode.FENCED_LEADER_EPOCH
        if vote.epoch < 0 or vote.last_epoch < 0 or vote.last_offset < 0 or vote.last_epoch > vote.epoch:
            return ErrorCode.INVALID_REQUEST
        if not vote.pre_vote and vote.last_epoch == vote.epoch:
            # A log that has records of an epoch had its leader already.
            return ErrorCode.INVALID_REQUEST
        return ErrorCode.NONE

    def may_grant(self, vote: Vote, now: int) -> bool:
        """Whether a vote in this replica's epoch is given, or a pre-vote."""
        up_to_date = self._is_up_to_date(EpochEnd(vote.last_epoch, vote.last_offset))
        if self.role is Role.LEADER:
            return False
        if vote.pre_vote:
            if self.role is Role.FOLLOWER and not self.would_change_leader:
                return False
            return up_to_date and self.ranks_behind(vote, now)
        if self.election.voted_id != NOBODY:
            return self.election.voted_id == vote.candidate_id
        return up_to_date and self.leader_id == NOBODY and self.role is not Role.RESIGNED

    @property
    def _log_end(self) -> EpochEnd:
        return EpochEnd(self.log.last_epoch, self.log.end_offset)

    def _is_up_to_date(self, candidate: EpochEnd) -> bool:
        """Whether a log that ends there has every committed record that this voter has ever acknowledged."""
        return candidate >= self._log_end and (not self.election.catching_up or self.other_logs.allow(candidate))

    def ranks_behind(self, vote: Vote, now: int) -> bool:
        """Whether another that asks at the same time as this replica comes first."""
        if self.role is not Role.PROSPECTIVE or not self.vote_at <= now < self.vote_at + RANK_MS:
            return True
        own = (self.log.last_epoch, self.log.end_offset, -self.node_id)
        return (vote.last_epoch, vote.last_offset, -vote.candidate_id) > own

    @property
    def would_change_leader(self) -> bool:
        """Whether a follower has reason to believe that its leader is not there."""
        return self._gone or not self._fetched

    def _stand_aside(self, now: int) -> None:
        """A pre-vote was given: the other gets time to be elected."""
        if self.role is Role.PROSPECTIVE:
            self._ask_anew(now, 0)
            self.vote_at = now + RANK_MS
        elif self._deadline is not None and self.role is not Role.CANDIDATE:
            self._deadline = max(self._deadline, now + RANK_MS)

    def observe_begin_epoch(self, token: int, begin: BeginEpoch, now: int) -> None:
        error = self._begin_error(begin)
        if error is ErrorCode.NONE:
            self._shut.pop(begin.leader_id, None)
            if self.role is Role.PROSPECTIVE and (begin.leader_id, begin.epoch) == (self.leader_id, self.epoch):
                self._follow(begin.leader_id, begin.epoch, now)
            self._observe_leader(begin.epoch, begin.leader_id, now)
        self._reply(token, self._epoch_response(error))
        self._poll(now)

    def observe_end_epoch(self, token: int, end: EndEpoch, now: int) -> None:
        error = self._begin_error(end)
        if error is ErrorCode.NONE:
            self._observe_leader(end.epoch, end.leader_id, now)
            rank = end.successors.index(self.node_id) if self.node_id in end.successors else len(end.successors)
            self._leader_gone(end.leader_id, now + rank * JITTER_MS)
        self._reply(token, self._epoch_response(error))
        self._poll(now)

    def _begin_error(self, request: BeginEpoch | EndEpoch) -> ErrorCode:
        """Of a request that only the leader of an epoch sends."""
        if request.leader_id not in self.voters:
            return ErrorCode.INCONSISTENT_VOTER_SET
        if request.epoch < self.epoch:
            return ErrorCode.FENCED_LEADER_EPOCH
        if request.leader_id == self.node_id or self._is_second_leader(request.epoch, request.leader_id):
            # There would be two leaders of one epoch.
            return ErrorCode.INVALID_REQUEST
        return ErrorCode.NONE

    # A prospective replica or a candidate: collecting votes.

    def _ask_anew(self, now: int, jitter_ms: int) -> None:
        self._deadline = now + self._election_timeout()
        self.vote_at = now + (self._randomness.randint(0, jitter_ms) if jitter_ms else 0)
        self.requests.clear()
        self.tally = Tally(self.voters)
        # An epoch above 0 shows that the cluster is not new, so an empty voter must not found it again with another empty one.
        is_unsure = self.election.catching_up and self.epoch > 0 and bool(self.other_logs.unknown)
        self.tally.record(self.node_id, granted=not is_unsure and self._is_up_to_date(self._log_end))
        if self.tally.won:
            self._run(now)

    def _on_vote_response(self, peer: int, response: VoteResponse, now: int) -> None:
        if self.role is Role.PROSPECTIVE and (response.leader_id, response.epoch) == (peer, self.epoch):
            # It does lead, whatever its silence was, and can be reached: a fetch may have to wait for news.
            self._follow(peer, self.epoch, now)
            self._fetched = True
            return
        self._record_vote(peer, granted=response.granted and response.error is ErrorCode.NONE, now=now)

    def _record_vote(self, voter: int, *, granted: bool, now: int) -> None:
        self.tally.record(voter, granted=granted)
        if self.tally.won:
            if self.role is Role.PROSPECTIVE:
                self._run(now)
            else:
                self._lead(now)
        elif self.tally.lost(self._shut if self.role is Role.CANDIDATE else ()):
            self._lose(now)

    def _lose(self, now: int) -> None:
        """A candidate asks again; a prospective replica, too, while its leader is gone; else it goes back to that, or waits."""
        if self.role is Role.CANDIDATE:
            # Candidates that keep blocking each other wait longer each time, and for different times.
            self._elections_lost += 1
            longest_ms = JITTER_MS << min(self._elections_lost - 1, DOUBLINGS_MAX)
            self._stand(now, min(longest_ms, self.timing.election_backoff_max_ms))
        elif self._gone:
            self._ask_anew(now, JITTER_MS)
        elif self.leader_id == NOBODY:
            self._become(Role.UNATTACHED, now + self._election_timeout())
        else:
            self._follow(self.leader_id, self.epoch, now)

    # The leader: serving fetches, and committing.

    def observe_fetch(self, token: int, fetch: Fetch, now: int) -> None:
        """A leader answers at once when it has news, and parks the fetch when it has none."""
        error = self._fetch_error(fetch)
        leader = self.leader
        if leader is None or error is not ErrorCode.NONE:
            error = error if error is not ErrorCode.NONE else ErrorCode.NOT_LEADER_OR_FOLLOWER
            self._reply(token, FetchResponse(error, self.epoch, self.leader_id))
            return
        self._shut.pop(fetch.replica_id, None)
        leader.heard_of(fetch.replica_id, now)
        if fetch.offset == 0:
            leader.forget_log_of(fetch.replica_id)
        diverging, snapshot = self.log.compare(fetch.offset, fetch.last_epoch)
        if diverging is not None or snapshot is not None:
            self._reply(
                token,
                replace(self._fetch_response(), diverging=diverging, snapshot=snapshot, log_start_offset=self.log.start_offset),
            )
            return
        leader.observe_fetch(fetch.replica_id, fetch.offset, self.log.end_offset, now)
        leader.parked[token] = Parked(fetch, now + fetch.max_wait_ms)
        self._commit(now)
        self._poll(now)

    def _fetch_error(self, fetch: Fetch) -> ErrorCode:
        """Of a request that only a leader answers."""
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
        """What a leader answers, without the records."""
        return FetchResponse(ErrorCode.NONE, self.epoch, self.leader_id, self.told_high_watermark, self.log.start_offset)

    def observe_snapshot_fetch(self, replica_id: int, now: int) -> None:
        """A replica reads a snapshot of this leader."""
        if self.leader is not None:
            self.leader.heard_of(replica_id, now)

    def observe_appended(self, now: int) -> None:
        """The leader's log has grown."""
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
        self._respond_to_parked(now)

    @property
    def told_high_watermark(self) -> int:
        """What a leader tells others: none until a record of its epoch is committed, because they may know a higher one.

        Apache Kafka ends a process whose high watermark would go back.
        """
        has_committed = self.leader is not None and self.high_watermark > self.leader.epoch_start_offset
        return self.high_watermark if has_committed else NOT_TOLD

    def _quorum_deadline(self) -> int | None:
        """When a leader without followers gives up."""
        fetched_ms = self.leader.majority_fetched_ms() if self.leader is not None else None
        return None if fetched_ms is None else fetched_ms + self.timing.check_quorum_ms

    def _dismiss(self) -> None:
        """No longer the leader: nothing waits for its records."""
        assert self.leader is not None
        tokens, self.leader = list(self.leader.parked), None
        for token in tokens:
            self._reply(token, FetchResponse(ErrorCode.NOT_LEADER_OR_FOLLOWER, self.epoch, self.leader_id))

    # A follower: copying the leader's log.

    def _on_fetch_response(self, peer: int, response: FetchResponse, now: int) -> LogChange | None:
        if self.role is not Role.FOLLOWER:
            self.requests.next_peer += 1
            self.requests.pause(peer, now + ASK_AGAIN_MS)
            return None
        if response.error is not ErrorCode.NONE:
            self.requests.pause(peer, now + self.timing.retry_backoff_ms)
            if response.error is ErrorCode.NOT_LEADER_OR_FOLLOWER and response.epoch == self.epoch:
                self._leader_gone(peer, now + self._randomness.randint(0, JITTER_MS))
            return None
        self._fetched, self._gone = True, False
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
        """A follower's shell has done with the log what `observe_response` said; `refused`: it could not, so back off."""
        self.busy = False
        if self.role is Role.FOLLOWER:
            self._raise_high_watermark(min(self._leader_committed, self.log.end_offset))
            if refused:
                self.requests.pause(self.leader_id, now + self.timing.fetch_timeout_ms // 2)
        self._poll(now)

    def snapshot_loaded(self, end_offset: int) -> None:
        """The log begins behind a snapshot of the leader: everything in that is committed."""
        self._raise_high_watermark(end_offset)

    def observe_snapshot_progress(self, now: int) -> None:
        """The leader sends pieces of its snapshot, so it is alive."""
        if self.role is Role.FOLLOWER and self._deadline is not None:
            self._deadline = now + self.timing.fetch_timeout_ms

    def _leader_gone(self, node_id: int, stand_at: int) -> None:
        """Wait no longer for a leader that resigned, restarted or died."""
        if node_id == self.leader_id and self.role in (Role.FOLLOWER, Role.PROSPECTIVE):
            self._gone = True
            if self.role is Role.FOLLOWER and self._deadline is not None:
                self._deadline = min(self._deadline, stand_at)

    # Requests to peers, and their responses.

    def _poll(self, now: int) -> None:
        """Ask everything that may be asked now."""
        for peer, kind, not_before in self._wishes():
            if not_before <= now and not self.requests.is_open(peer, kind):
                request = self._request(kind)
                self.requests.put(peer, request)
                effects = self._after_persist if self._needs_persistence(kind) else self._at_once
                effects.append(Send(peer, request))

    def _wishes(self) -> list[tuple[int, Kind, int]]:
        """Whom this replica would ask what, and from when on."""
        pause = self.requests.not_before
        if self.role is Role.PROSPECTIVE:
            return [(peer, Vote, max(pause(peer), self.vote_at)) for peer in self.peers if not self.tally.granted_by(peer)]
        if self.role is Role.CANDIDATE:
            return [(peer, Vote, pause(peer)) for peer in self.peers if not self.tally.has_responded(peer)]
        if self.leader is not None:
            fetched, quiet_ms = self.leader.voters, self.timing.begin_epoch_ms
            return [
                (peer, BeginEpoch, max(pause(peer), fetched[peer].last_fetch_ms + quiet_ms if fetched[peer].asked else 0))
                for peer in self.peers
            ]
        if self.role is Role.RESIGNED:
            return [(peer, EndEpoch, pause(peer)) for peer in self.peers]
        if self.busy or not self.peers:
            return []
        peer = self.leader_id if self.role is Role.FOLLOWER else self.peers[self.requests.next_peer % len(self.peers)]
        return [(peer, Fetch, pause(peer))]

    def _request(self, kind: Kind) -> Request:
        """The question as it is now."""
        log, timing = self.log, self.timing
        if kind is Vote:
            return Vote(self.node_id, self.epoch, log.last_epoch, log.end_offset, self.role is Role.PROSPECTIVE)
        if kind is BeginEpoch:
            return BeginEpoch(self.node_id, self.epoch)
        if kind is EndEpoch:
            return EndEpoch(self.node_id, self.epoch, self.successors)
        return Fetch(
            self.node_id,
            self.epoch,
            log.end_offset,
            log.last_epoch,
            self.high_watermark,
            timing.fetch_wait_ms,
            timing.fetch_bytes,
        )

    def _needs_persistence(self, kind: Kind) -> bool:
        """A candidate's vote and a fetch tell what this replica has: it must have it for good."""
        return kind is Fetch or (kind is Vote and self.role is Role.CANDIDATE)

    def observe_response(self, peer: int, request: Request, answer: AnyResponse | None, now: int) -> LogChange | None:
        """What became of a `Send`; None when it got no answer. What is returned is to be done to the log at once."""
        change = None
        if answer is not None:
            if self._is_second_leader(answer.epoch, answer.leader_id):
                raise RaftError(
                    f"node {peer} names node {answer.leader_id} as the leader of quorum epoch {answer.epoch}, "
                    f"which node {self._known_leader[1]} has led"
                )
            self._shut.pop(peer, None)
            self._observe_leader(answer.epoch, answer.leader_id, now)
        # What was asked in another role or epoch says nothing more.
        if self.requests.close(peer, request, answered=answer is not None):
            if answer is None:
                self._on_no_response(peer, request, now)
            else:
                change = self._on_response(peer, request, answer, now)
        self._poll(now)
        return change

    def _on_no_response(self, peer: int, request: Request, now: int) -> None:
        first_ms = self.timing.retry_backoff_ms
        if isinstance(request, Fetch):
            self.requests.pause(peer, now + first_ms)
            self.requests.next_peer += self.role is Role.UNATTACHED
        else:
            longest_ms = ASK_AGAIN_MS if isinstance(request, Vote) else self.timing.begin_epoch_ms
            self.requests.back_off(peer, now, first_ms, longest_ms)

    def _on_response(self, peer: int, request: Request, response: AnyResponse, now: int) -> LogChange | None:
        if isinstance(response, FetchResponse):
            return self._on_fetch_response(peer, response, now)
        if isinstance(response, VoteResponse):
            self.requests.pause(peer, now + ASK_AGAIN_MS)
            self._on_vote_response(peer, response, now)
        else:
            told_ms = self.timing.begin_epoch_ms if isinstance(request, BeginEpoch) else 2 * self.timing.election_timeout_ms
            self.requests.pause(peer, now + told_ms)
        return None
