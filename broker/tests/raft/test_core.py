"""Tests of `RaftCore`, the Raft state machine without I/O: votes, epochs, commits, and the behaviour of followers.

Each test feeds one core with events and inspects its effects. Exchanges between several cores are scenario files in `testdata`.

The effects are `Send` (a request to a peer), `Reply` (to the request with that token) and `OpenEpoch` (append the leader's first
record). The core gets events through `observe_*(token or peer, message, now)` and `persisted(epoch, log end offset, now)`. A
"prospective" node asks for pre-votes (KIP-996), which do not raise the epoch.

By default the core is node 1 of three, in epoch 4, with a log that ends at offset 10; an election takes it to epoch 5. The fields
of the messages, in which an id of -1 means nobody, are: Vote(candidate, epoch, last epoch, last offset, pre-vote),
VoteResponse(error, epoch, leader, granted), BeginEpoch(leader, epoch), EndEpoch(leader, epoch, successors), EpochResponse(error,
epoch, leader), Fetch(replica, epoch, offset, last epoch), FetchResponse(error, epoch, leader, high watermark), EpochEnd(epoch,
end offset), and ElectionState(epoch, voted for, leader).
"""

from dataclasses import dataclass, field
from typing import Any
from uuid import UUID

import pytest
from tinykraft.clock.randomness import Randomness
from tinykraft.raft.core import JITTER_MS, RaftCore, RaftError
from tinykraft.raft.election_store import ElectionState
from tinykraft.raft.messages import (
    NOT_TOLD,
    Append,
    BeginEpoch,
    EndEpoch,
    EpochEnd,
    EpochResponse,
    Fetch,
    FetchResponse,
    LoadSnapshot,
    OpenEpoch,
    Reply,
    Send,
    Truncate,
    Vote,
    VoteResponse,
)
from tinykraft.raft.ports import Timing
from tinykraft.raft.roles import Role
from tinykraft.raft.voter_set import Voter, VoterSet
from tinykraft_wire.protocol.errors import ErrorCode

NONE = ErrorCode.NONE


@dataclass
class Log:
    """A stub log. `compare` returns `parts`: (where the logs diverge, the snapshot to load)."""

    end_offset: int = 10
    last_epoch: int = 4
    start_offset: int = 0
    parts: tuple[EpochEnd | None, EpochEnd | None] = (None, None)
    cut_at: int = 0

    def compare(self, offset: int, last_epoch: int) -> tuple[EpochEnd | None, EpochEnd | None]:
        return self.parts

    def truncation_offset(self, end: EpochEnd) -> int:
        return self.cut_at


@dataclass
class Stage:
    """One core with its log. `take` returns its pending effects: (immediate ones, those that wait for the disk)."""

    node_id: int = 1
    voters: tuple[int, ...] = (1, 2, 3)
    stored: ElectionState = field(default_factory=lambda: ElectionState(4))
    log: Log = field(default_factory=Log)
    committed: int = 0
    now: int = 0

    def __post_init__(self) -> None:
        self.core = RaftCore(self.node_id, self.voters, self.stored, self.log, randomness=Randomness(1), committed=self.committed)

    def take(self) -> tuple[list[Any], list[Any]]:
        ready = self.core.take_ready()
        return ready.at_once, ready.after_persist

    def run_to(self, now: int) -> None:
        while (due := self.core.next_deadline()) is not None and due <= now:
            self.now = max(self.now, due)
            self.core.on_deadline(self.now)
        self.now = now

    def expect(self, role: Role) -> None:
        assert self.core.role is role

    def stand(self) -> None:
        """Start the core and run until it asks for pre-votes."""
        self.core.start(self.now)
        self.run_to(self.now + 100)
        assert self.core.role is (Role.PROSPECTIVE if self.core.peers else Role.CANDIDATE)

    def run(self) -> None:
        """Run until the core is a candidate whose vote for itself is durable."""
        self.stand()
        for effect in self.take()[0]:
            if isinstance(effect, Send) and effect.peer == 2:
                self.core.observe_response(2, effect.request, VoteResponse(NONE, self.core.epoch, -1, True), self.now)
        self.expect(Role.CANDIDATE)
        self.core.persisted(self.core.epoch, self.log.end_offset, self.now)

    def lead(self) -> None:
        """Win an election, append the epoch's first record (the log then ends at 11), and discard the effects."""
        self.run()
        for effect in self.take()[1]:
            if isinstance(effect, Send) and effect.peer == 2:
                self.core.observe_response(2, effect.request, VoteResponse(NONE, self.core.epoch, -1, True), self.now)
        self.expect(Role.LEADER)
        self.log.end_offset += 1
        self.log.last_epoch = self.core.epoch
        self.core.observe_appended(self.now)
        self.take()

    def follow(self, leader: int = 2) -> Fetch:
        """Make the core follow a leader, and return its first fetch."""
        self.core.start(self.now)
        self.core.observe_begin_epoch(1, BeginEpoch(leader, 5), self.now)
        (send,) = [e for e in self.take()[1] if isinstance(e.request, Fetch) and e.request.epoch == 5]
        fetch: Fetch = send.request
        return fetch


def test_initial_epoch_is_the_newer_of_the_stored_state_and_the_log() -> None:
    assert Stage(stored=ElectionState(6, 2, 3)).core.election == ElectionState(6, 2)
    assert Stage(stored=ElectionState(2, 2, 3)).core.election == ElectionState(4)


def test_single_voter_leads_as_soon_as_its_vote_is_durable() -> None:
    stage = Stage(voters=(1,))
    stage.core.start(0)
    ready = stage.core.take_ready()
    assert (ready.election, ready.at_once, ready.after_persist) == (ElectionState(5, 1), [], [])
    stage.core.persisted(4, 10, 0)
    assert stage.core.role is Role.CANDIDATE
    stage.core.persisted(5, 10, 0)
    ready = stage.core.take_ready()
    assert ready.election == ElectionState(5, 1, 1)
    assert ready.at_once == [OpenEpoch(5, (1,))]


def test_pre_vote_does_not_raise_the_epoch() -> None:
    stage = Stage()
    stage.stand()
    at_once, after = stage.take()
    assert [e.request for e in at_once if isinstance(e.request, Vote)] == [Vote(1, 4, 4, 10, True)] * 2
    assert all(isinstance(e.request, Fetch) for e in after)
    assert stage.core.epoch == 4


def test_votes_are_requested_only_after_the_own_vote_is_durable() -> None:
    stage = Stage()
    stage.run()
    at_once, after = stage.take()
    assert [e for e in at_once if isinstance(e, Send)] == []
    assert [(e.peer, e.request) for e in after] == [(2, Vote(1, 5, 4, 10, False)), (3, Vote(1, 5, 4, 10, False))]


def test_two_of_three_make_a_leader() -> None:
    stage = Stage()
    stage.run()
    votes = {e.peer: e.request for e in stage.take()[1]}
    stage.core.observe_response(3, votes[3], VoteResponse(NONE, 5, -1, False), 200)
    assert stage.core.role is Role.CANDIDATE
    stage.core.observe_response(2, votes[2], VoteResponse(NONE, 5, -1, True), 200)
    assert stage.core.role is Role.LEADER
    assert stage.core.leader is not None
    assert stage.core.leader.epoch_start_offset == 10
    at_once, _ = stage.take()
    assert OpenEpoch(5, (1, 2)) in at_once
    assert Send(2, BeginEpoch(1, 5)) in at_once and Send(3, BeginEpoch(1, 5)) in at_once


def test_two_rejections_send_a_candidate_back_to_prospective() -> None:
    stage = Stage()
    stage.run()
    for peer, request in {e.peer: e.request for e in stage.take()[1]}.items():
        stage.core.observe_response(peer, request, VoteResponse(NONE, 5, -1, False), 200)
    assert (stage.core.role, stage.core.epoch) == (Role.PROSPECTIVE, 5)


def pauses_of_a_loser(longest_ms: int, times: int = 12) -> list[int]:
    """Return the back-off times of a candidate that loses one election after another."""
    stage = Stage()
    stage.core.timing = Timing(election_backoff_max_ms=longest_ms)
    stage.run()
    pauses = []
    while len(pauses) < times:
        for send in stage.take()[1]:
            if isinstance(send.request, Vote):
                stage.core.observe_response(send.peer, send.request, VoteResponse(NONE, stage.core.epoch, -1, False), stage.now)
        stage.expect(Role.PROSPECTIVE)
        pauses.append(stage.core.vote_at - stage.now)
        stage.run_to(stage.core.vote_at)
        for send in stage.take()[0]:
            if isinstance(send.request, Vote) and send.peer == 2:
                stage.core.observe_response(2, send.request, VoteResponse(NONE, stage.core.epoch, -1, True), stage.now)
        stage.expect(Role.CANDIDATE)
        stage.core.persisted(stage.core.epoch, stage.log.end_offset, stage.now)
    return pauses


def test_election_backoff_grows_up_to_its_maximum() -> None:
    pauses = pauses_of_a_loser(1000)
    assert pauses[0] <= JITTER_MS
    assert JITTER_MS < max(pauses) <= 1000
    assert max(pauses_of_a_loser(30)) <= 30
    assert set(pauses_of_a_loser(0)) == {0}


def vote(stage: Stage, request: Vote) -> tuple[VoteResponse, bool]:
    """Send a vote request; returns the response, and whether it waits for the disk."""
    stage.core.observe_vote(9, request, stage.now)
    at_once, after = stage.take()
    (effect,) = [e for e in at_once + after if isinstance(e, Reply)]
    assert isinstance(effect.answer, VoteResponse)
    return effect.answer, effect in after


def test_a_vote_waits_for_the_disk_and_is_given_once() -> None:
    stage = Stage()
    assert vote(stage, Vote(2, 5, 4, 10, False)) == (VoteResponse(NONE, 5, -1, True), True)
    assert vote(stage, Vote(3, 5, 4, 10, False)) == (VoteResponse(NONE, 5, -1, False), False)
    assert vote(stage, Vote(2, 5, 4, 10, False)) == (VoteResponse(NONE, 5, -1, True), True)
    assert stage.core.election == ElectionState(5, 2)


@pytest.mark.parametrize("pre_vote", [False, True])
@pytest.mark.parametrize(("last_epoch", "last_offset", "granted"), [(4, 10, True), (4, 9, False), (3, 99, False), (4, 11, True)])
def test_only_an_up_to_date_log_gets_a_vote(last_epoch: int, last_offset: int, granted: bool, pre_vote: bool) -> None:
    response, _ = vote(Stage(), Vote(2, 5, last_epoch, last_offset, pre_vote))
    assert response.granted is granted


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        (Vote(9, 50, 4, 10, False), ErrorCode.INCONSISTENT_VOTER_SET),
        (Vote(1, 50, 4, 10, False), ErrorCode.INCONSISTENT_VOTER_SET),
        (Vote(2, 3, 2, 10, False), ErrorCode.FENCED_LEADER_EPOCH),
        (Vote(9, 3, 3, 10, False), ErrorCode.INVALID_REQUEST),
        (Vote(2, 5, 5, 10, False), ErrorCode.INVALID_REQUEST),
        (Vote(2, 5, -1, 10, False), ErrorCode.INVALID_REQUEST),
    ],
)
def test_invalid_vote_request_is_rejected_and_changes_nothing(request_: Vote, error: ErrorCode) -> None:
    stage = Stage()
    assert vote(stage, request_) == (VoteResponse(error, 4, -1, False), False)


def test_follower_grants_pre_votes_only_while_it_has_no_contact_with_its_leader() -> None:
    stage = Stage()
    fetch = stage.follow()
    assert vote(stage, Vote(3, 5, 4, 10, True))[0].granted
    stage.core.observe_response(2, fetch, FetchResponse(NONE, 5, 2, 0), stage.now)
    stage.take()
    assert not vote(stage, Vote(3, 5, 4, 10, True))[0].granted
    stage.core.node_down(2, stage.now)
    stage.take()
    assert vote(stage, Vote(3, 5, 4, 10, True))[0].granted


def test_leaders_response_to_a_pre_vote_restores_contact() -> None:
    """The follower cannot rely on its fetch for that, because the leader holds a fetch until there is an update."""
    stage = Stage()
    stage.follow()
    stage.core.node_down(2, stage.now)
    stage.now += JITTER_MS
    stage.core.on_deadline(stage.now)
    (asked,) = [effect.request for effect in stage.take()[0] if isinstance(effect, Send) and effect.peer == 2]
    stage.core.observe_response(2, asked, VoteResponse(NONE, 5, 2, False), stage.now)
    assert stage.core.role is Role.FOLLOWER
    stage.take()
    assert not vote(stage, Vote(3, 5, 4, 10, True))[0].granted


def test_of_two_simultaneous_pre_votes_only_one_is_granted() -> None:
    first, second = Stage(node_id=1), Stage(node_id=2)
    for stage in (first, second):
        stage.stand()
        stage.take()
    # With equal logs the lower node id wins; a longer log wins regardless.
    assert not vote(first, Vote(2, 4, 4, 10, True))[0].granted
    assert vote(second, Vote(1, 4, 4, 10, True))[0].granted
    better = Vote(2, 4, 4, 11, True)
    assert vote(first, better)[0].granted


def test_a_second_leader_of_an_epoch_is_refused() -> None:
    stage = Stage()
    stage.follow(2)
    stage.core.observe_begin_epoch(7, BeginEpoch(3, 5), 0)
    assert Reply(7, EpochResponse(ErrorCode.INVALID_REQUEST, 5, 2)) in stage.take()[0]
    stage.core.observe_begin_epoch(8, BeginEpoch(9, 6), 0)
    assert Reply(8, EpochResponse(ErrorCode.INCONSISTENT_VOTER_SET, 5, 2)) in stage.take()[0]
    stage.core.observe_begin_epoch(9, BeginEpoch(3, 4), 0)
    assert Reply(9, EpochResponse(ErrorCode.FENCED_LEADER_EPOCH, 5, 2)) in stage.take()[0]
    assert stage.core.leader_id == 2


def test_follower_appends_fetched_records_and_fetches_again_once_persisted() -> None:
    stage = Stage()
    fetch = stage.follow()
    assert (fetch.offset, fetch.last_epoch, fetch.epoch, fetch.high_watermark) == (10, 4, 5, 0)
    change = stage.core.observe_response(2, fetch, FetchResponse(NONE, 5, 2, 12, records=b"abc"), 10)
    assert change == Append(b"abc")
    assert stage.take() == ([], [])
    stage.log.end_offset, stage.log.last_epoch = 11, 5
    stage.core.log_changed(10)
    assert stage.core.high_watermark == 11
    at_once, after = stage.take()
    assert at_once == []
    assert [(e.request.offset, e.request.high_watermark) for e in after] == [(11, 11)]


def test_a_follower_truncates_but_never_what_is_committed() -> None:
    stage = Stage(committed=6)
    fetch = stage.follow()
    stage.log.cut_at = 6
    diverging = FetchResponse(NONE, 5, 2, 12, diverging=EpochEnd(3, 6))
    assert stage.core.observe_response(2, fetch, diverging, 10) == Truncate(6)
    stage.core.log_changed(10)
    (again,) = [e.request for e in stage.take()[1]]
    stage.log.cut_at = 5
    with pytest.raises(RaftError, match="to 5, below the high watermark 6"):
        stage.core.observe_response(2, again, diverging, 20)


def test_a_follower_that_is_too_far_behind_loads_a_snapshot() -> None:
    stage = Stage()
    fetch = stage.follow()
    response = FetchResponse(NONE, 5, 2, 120, snapshot=EpochEnd(4, 100))
    assert stage.core.observe_response(2, fetch, response, 10) == LoadSnapshot(2, 5, EpochEnd(4, 100))
    stage.log.end_offset = stage.log.start_offset = 100
    stage.core.snapshot_loaded(100)
    stage.core.log_changed(10)
    assert stage.core.high_watermark == 100


def test_follower_starts_an_election_when_its_leader_has_restarted() -> None:
    stage = Stage()
    fetch = stage.follow()
    stage.core.observe_response(2, fetch, FetchResponse(ErrorCode.NOT_LEADER_OR_FOLLOWER, 5, -1), 10)
    stage.run_to(200)
    assert stage.core.role is Role.PROSPECTIVE


def test_first_successor_in_end_epoch_starts_an_election_at_once() -> None:
    stage = Stage()
    stage.follow()
    stage.core.observe_end_epoch(3, EndEpoch(2, 5, (1, 3)), 20)
    stage.run_to(20)
    assert stage.core.role is Role.PROSPECTIVE
    other = Stage()
    other.follow()
    other.core.observe_end_epoch(3, EndEpoch(2, 5, (3, 1)), 20)
    other.run_to(119)
    assert other.core.role is Role.FOLLOWER


def fetched(stage: Stage, replica: int, offset: int, **options: Any) -> list[Reply]:
    """Send a fetch, and return the immediate replies."""
    stage.core.observe_fetch(100 + replica, Fetch(replica, stage.core.epoch, offset, 4, **options), stage.now)
    return [e for e in stage.take()[0] if isinstance(e, Reply)]


def test_commit_needs_a_majority_to_persist_a_record_of_the_current_epoch() -> None:
    stage = Stage()
    stage.lead()
    assert fetched(stage, 2, 10)[0].read_from == 10
    stage.core.persisted(5, 10, stage.now)
    assert stage.core.high_watermark == 0
    fetched(stage, 2, 11, max_wait_ms=500)
    assert stage.core.high_watermark == 0
    stage.core.persisted(5, 11, stage.now)
    assert stage.core.high_watermark == 11


def test_new_leader_reports_no_high_watermark_before_its_first_commit() -> None:
    """A follower may know a higher one, and an Apache Kafka follower exits if its high watermark would go back."""
    stage = Stage(committed=7)
    stage.lead()
    responses = [fetched(stage, 2, 10)[0].answer]
    stage.core.persisted(5, 11, stage.now)
    responses += [reply.answer for reply in fetched(stage, 2, 11)]
    assert [response.high_watermark for response in responses if isinstance(response, FetchResponse)] == [NOT_TOLD, 11]


def test_a_waiting_fetch_is_answered_by_an_update_and_by_time() -> None:
    stage = Stage()
    stage.lead()
    # A new high watermark ends the wait. An Apache Kafka follower that has just started sends NOT_TOLD.
    assert fetched(stage, 2, 11, max_wait_ms=500, high_watermark=0) == []
    stage.core.persisted(5, 11, stage.now)
    (reply,) = [e for e in stage.take()[0] if isinstance(e, Reply)]
    assert isinstance(reply.answer, FetchResponse) and reply.answer.high_watermark == 11
    assert fetched(stage, 2, 11, max_wait_ms=500, high_watermark=11) == []
    assert fetched(stage, 3, 11, max_wait_ms=500, high_watermark=NOT_TOLD), (
        "a follower without a high watermark is answered at once"
    )
    # So does a new record.
    stage.log.end_offset = 12
    stage.core.observe_appended(stage.now)
    assert [e.read_from for e in stage.take()[0] if isinstance(e, Reply)] == [11]
    # So does the end of `max_wait_ms`. The token 102 is that of replica 2's fetch.
    assert fetched(stage, 2, 12, max_wait_ms=500, high_watermark=11) == []
    began = stage.now
    stage.run_to(began + 499)
    assert [e for e in stage.take()[0] if isinstance(e, Reply)] == []
    stage.run_to(began + 500)
    assert [e.token for e in stage.take()[0] if isinstance(e, Reply)] == [102]


@pytest.mark.parametrize(
    ("epoch", "replica", "error"),
    [(4, 2, ErrorCode.FENCED_LEADER_EPOCH), (6, 2, ErrorCode.UNKNOWN_LEADER_EPOCH), (5, 1, ErrorCode.INVALID_REQUEST)],
)
def test_leader_rejects_fetches_with_a_wrong_epoch_or_its_own_id(epoch: int, replica: int, error: ErrorCode) -> None:
    stage = Stage()
    stage.lead()
    stage.core.observe_fetch(7, Fetch(replica, epoch, 11, 5), stage.now)
    (reply,) = [e for e in stage.take()[0] if isinstance(e, Reply)]
    assert isinstance(reply.answer, FetchResponse)
    assert (reply.answer.error, reply.answer.epoch, reply.answer.leader_id) == (error, 5, 1)


def test_diverged_follower_is_told_where_to_truncate() -> None:
    stage = Stage()
    stage.lead()
    stage.log.parts = (EpochEnd(3, 7), None)
    (reply,) = fetched(stage, 2, 9)
    assert isinstance(reply.answer, FetchResponse)
    assert (reply.answer.diverging, reply.read_from) == (EpochEnd(3, 7), -1)
    assert stage.core.leader is not None
    assert stage.core.leader.voters[2].end_offset == -1


def test_a_leader_that_nobody_follows_resigns() -> None:
    stage = Stage()
    stage.lead()
    began = stage.now
    fetched(stage, 3, 11, max_wait_ms=100_000)
    stage.run_to(began + 2999)
    assert stage.core.role is Role.LEADER
    stage.take()
    stage.run_to(began + 3000)
    assert (stage.core.role, stage.core.leader_id) == (Role.RESIGNED, -1)
    at_once, _ = stage.take()
    assert Send(3, EndEpoch(1, 5, (3, 2))) in at_once
    assert [e.answer.error for e in at_once if isinstance(e, Reply)] == [ErrorCode.NOT_LEADER_OR_FOLLOWER]
    stage.run_to(began + 6000)
    assert stage.core.epoch == 6


def test_an_observer_only_fetches_and_looks_for_another_leader() -> None:
    stage = Stage(node_id=4)
    stage.core.start(0)
    (send,) = stage.take()[1]
    assert isinstance(send.request, Fetch)
    stage.core.observe_response(send.peer, send.request, FetchResponse(ErrorCode.FENCED_LEADER_EPOCH, 7, 3), 1)
    assert (stage.core.role, stage.core.leader_id, stage.core.epoch) == (Role.FOLLOWER, 3, 7)
    stage.core.observe_vote(1, Vote(1, 9, 4, 10, False), 2)
    assert not any(isinstance(e, Reply) and getattr(e.answer, "granted", False) for part in stage.take() for e in part)
    stage.run_to(3000)
    assert (stage.core.role, stage.core.leader_id) == (Role.UNATTACHED, -1)


@pytest.mark.parametrize("is_controller", [True, False])
def test_a_voter_whose_removal_is_uncommitted_may_lead_only_if_it_is_still_a_controller(is_controller: bool) -> None:
    core = RaftCore(1, (1, 2), ElectionState(4), Log(), randomness=Randomness(1), is_controller=is_controller)
    core.set_voters(VoterSet.of([Voter(2)]), 9, previous=VoterSet.of([Voter(1), Voter(2)]))
    assert (core.is_voter, core.may_lead) == (False, is_controller)


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        (BeginEpoch(9, 5, UUID(int=1)), NONE),  # The directory id shows that the quorum has become dynamic, and may have grown.
        (BeginEpoch(9, 5), ErrorCode.INCONSISTENT_VOTER_SET),
        (BeginEpoch(-1, 5, UUID(int=1)), ErrorCode.INCONSISTENT_VOTER_SET),
        (EndEpoch(9, 5, (1,), (UUID(int=1),)), ErrorCode.INCONSISTENT_VOTER_SET),
    ],
)
def test_a_static_voter_follows_an_unknown_node_only_if_it_begins_an_epoch_of_a_dynamic_quorum(
    request_: BeginEpoch | EndEpoch, error: ErrorCode
) -> None:
    core = RaftCore(1, (1, 2, 3), ElectionState(4), Log(), randomness=Randomness(1), directory_id=UUID(int=1))
    core.start(0)
    (core.observe_begin_epoch if isinstance(request_, BeginEpoch) else core.observe_end_epoch)(7, request_, 0)
    ready = core.take_ready()
    replies = [effect for effect in (*ready.at_once, *ready.after_persist) if isinstance(effect, Reply)]
    assert replies == [Reply(7, EpochResponse(error, *((5, 9) if error is NONE else (4, -1))))]
