"""Tests of the drills that break brokers: which broker each breaks, and what it concludes from scripted measurements.

The controller is broker 3, given as (id, epoch), and the group coordinator is broker 2. `FakePosting` has the measurements of the
users who post meanwhile: `refused`, `lost` and `waiting` posts, the longest delay until a post was visible (`silence_seconds`),
and whether posts still become visible (`flows`).
"""

import pytest
from board_cli.drills import brokers, playground
from board_cli.errors import CliError

from .fakes import ALL, FakeDrill, FakePosting, snapshot

WITHOUT_1 = (2, 3)
# Broker 2 becomes the leader, its log end is read, and then its log grows by one record.
TAKES_OVER = (snapshot(2, WITHOUT_1), snapshot(2, WITHOUT_1), snapshot(2, WITHOUT_1, committed=41))


@pytest.mark.parametrize(
    ("posting", "answer"),
    [
        (FakePosting(silence_seconds=9.2), brokers.STOPS),
        (FakePosting(), brokers.HARDLY_STOPS),
        (FakePosting(lost=1, silence_seconds=9.2), brokers.LOSES),
    ],
)
def test_leader_dies_chooses_its_answer_from_delay_and_loss(posting: FakePosting, answer: int) -> None:
    drill = FakeDrill(snapshot(1), snapshot(None, WITHOUT_1), *TAKES_OVER, posting=posting)
    outcome = brokers.leader_dies(drill)
    assert (outcome.answer, outcome.holds) == (answer, answer != brokers.LOSES)
    assert list(outcome.facts.items())[:2] == [("old_leader", 1), ("new_leader", 2)]
    assert drill.done == ["kill 1", "start"]


def test_leader_dies_does_not_hold_without_a_new_leader() -> None:
    drill = FakeDrill(snapshot(1), snapshot(None, WITHOUT_1))
    outcome = brokers.leader_dies(drill)
    assert (outcome.answer, outcome.holds) == (brokers.HARDLY_STOPS, False)
    assert drill.reported[-1] == "no other broker leads article-topic-0 after 15 s"
    assert outcome.facts["old_leader"] == 1 and "new_leader" not in outcome.facts


def test_failover_does_not_hold_if_the_new_leader_accepts_no_record() -> None:
    for script in (brokers.leader_dies, brokers.busy_and_broken):
        assert not script(FakeDrill(snapshot(1), snapshot(2, WITHOUT_1))).holds


def test_leader_is_not_killed_before_a_write_is_acknowledged() -> None:
    drill = FakeDrill(snapshot(1), *TAKES_OVER)
    drill.fake_posting.flows = False
    with pytest.raises(CliError, match="before anything was broken"):
        brokers.leader_dies(drill)
    assert drill.done == []


@pytest.mark.parametrize(
    ("posting", "isr", "answer"),
    [
        (FakePosting(refused=1, silence_seconds=9.2), (1, 3), brokers.UNTIL_IT_IS_BACK),
        (FakePosting(silence_seconds=9.2), (1, 3), brokers.UNTIL_IT_HAS_LEFT),
        (FakePosting(silence_seconds=9.2), ALL, None),
        (FakePosting(), (1, 3), brokers.NOT_NOTICED),
    ],
)
def test_follower_falls_behind_chooses_its_answer_from_delay_and_isr(
    posting: FakePosting, isr: tuple[int, ...], answer: int | None
) -> None:
    drill = FakeDrill(snapshot(1), snapshot(1, isr), posting=posting)
    outcome = brokers.follower_falls_behind(drill)
    assert (outcome.answer, outcome.holds) == (answer, answer == brokers.UNTIL_IT_HAS_LEFT)
    assert drill.done == ["suspend 2", "resume"]


@pytest.mark.parametrize(
    ("posting", "answer"),
    [
        (FakePosting(refused=2, waiting=5), brokers.POSTS_REFUSED),
        (FakePosting(waiting=5), brokers.EVENTS_WAIT),
        (FakePosting(waiting=5, lost=5), brokers.POSTS_LOST),
        (FakePosting(waiting=5, newest_shown=float("inf")), None),  # Posts became visible during the outage.
    ],
)
def test_no_majority_chooses_its_answer_from_refused_waiting_and_lost_posts(
    posting: FakePosting, answer: int | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    drill = with_playgrounds(monkeypatch, posting, {"usual"})
    outcome = brokers.no_majority(drill)
    assert (outcome.answer, outcome.holds) == (answer, answer == brokers.EVENTS_WAIT)
    assert list(outcome.facts.items())[:3] == [("minimum_3", "NOT_ENOUGH_REPLICAS"), ("minimum_2", "OK"), ("waited", 5)]
    assert "a write with one broker down and min.insync.replicas=3: refused (NOT_ENOUGH_REPLICAS)" in drill.reported
    assert drill.done == ["kill 2", "start", "suspend 1, 2", "resume"]


@pytest.mark.parametrize("taking", [set(), {"usual", playground.STRICT}])
def test_no_majority_does_not_hold_unless_min_isr_decides_the_writes(taking: set[str], monkeypatch: pytest.MonkeyPatch) -> None:
    outcome = brokers.no_majority(with_playgrounds(monkeypatch, FakePosting(waiting=5), taking))
    assert (outcome.answer, outcome.holds) == (brokers.EVENTS_WAIT, False)


def with_playgrounds(monkeypatch: pytest.MonkeyPatch, posting: FakePosting, taking: set[str]) -> FakeDrill:
    """Return a drill with two fake practice topics: "usual" has min.insync.replicas=2, and STRICT has 3.

    `taking` has the topics that accept a record while broker 2 is down.
    """
    monkeypatch.setattr(playground, "ensure", lambda servers, replicas: "usual")
    monkeypatch.setattr(playground, "ensure_strict", lambda servers: playground.STRICT)
    monkeypatch.setattr(brokers, "has_enough_replicas", lambda servers, topic: topic in taking)
    return FakeDrill(snapshot(1, topics=[playground.STRICT]), snapshot(1, (1, 3)), snapshot(1), posting=posting)


@pytest.mark.parametrize(
    ("seen", "answer"),
    [(snapshot(1, controller=None), brokers.CLUSTER_STOPS), (snapshot(1, (1, 2), controller=(2, 8)), brokers.OTHERS_ELECT)],
)
def test_controller_dies_chooses_its_answer_from_the_election(seen: object, answer: int) -> None:
    drill = FakeDrill(snapshot(1), seen)  # type: ignore[arg-type]
    outcome = brokers.controller_dies(drill)
    assert (outcome.answer, outcome.holds) == (answer, answer == brokers.OTHERS_ELECT)
    assert drill.done == ["kill 3", "start"]


def test_controller_dies_does_not_hold_if_the_isr_never_shrinks() -> None:
    outcome = brokers.controller_dies(FakeDrill(snapshot(1), snapshot(1, controller=(2, 8))))
    assert (outcome.answer, outcome.holds) == (brokers.OTHERS_ELECT, False)


def test_coordinator_dies_works_on_a_board_without_earlier_posts(monkeypatch: pytest.MonkeyPatch) -> None:
    drill = FakeDrill(snapshot(1, committed=0))

    def post() -> FakePosting:
        monkeypatch.setattr(drill.view, "snapshots", [snapshot(1), snapshot(1, coordinator=3)])
        return drill.fake_posting

    monkeypatch.setattr(drill, "posting", post)
    assert brokers.coordinator_dies(drill).holds


def test_controller_dies_detects_a_restart_of_the_other_brokers() -> None:
    drill = FakeDrill(snapshot(1), snapshot(1, controller=(2, 8)))
    pids = iter([1, 2, 11, 12])  # The pids of the other two brokers, before and after the kill.
    drill.pid_of = lambda name: next(pids)  # type: ignore[method-assign]
    outcome = brokers.controller_dies(drill)
    assert (outcome.answer, outcome.holds) == (brokers.ALL_RESTART, False)


@pytest.mark.parametrize(
    ("coordinator", "committed", "flows", "answer"),
    [
        (3, 0, True, brokers.FROM_THE_BEGINNING),
        (3, 41, True, brokers.TAKEN_OVER),
        (3, 41, False, brokers.GROUP_STOPS),
        (2, 41, True, brokers.GROUP_STOPS),
    ],
)
def test_coordinator_dies_chooses_its_answer_from_the_committed_offsets(
    coordinator: int, committed: int, flows: bool, answer: int
) -> None:
    drill = FakeDrill(snapshot(1), snapshot(1, coordinator=coordinator, committed=committed))
    drill.fake_posting.flows = flows
    outcome = brokers.coordinator_dies(drill)
    assert (outcome.answer, outcome.holds) == (answer, answer == brokers.TAKEN_OVER)
    assert drill.done == ["kill 2", "start"]


@pytest.mark.parametrize(
    ("posting", "answer"),
    [
        (FakePosting(silence_seconds=9.2), brokers.SILENT_EACH_TIME),
        (FakePosting(), brokers.HARDLY_NOTICED),
        (FakePosting(refused=1), brokers.SOME_REFUSED),
    ],
)
def test_rolling_restart_chooses_its_answer_from_delay_and_refusals(posting: FakePosting, answer: int) -> None:
    drill = FakeDrill(snapshot(1), posting=posting)
    outcome = brokers.rolling_restart(drill)
    assert (outcome.answer, outcome.holds) == (answer, answer == brokers.HARDLY_NOTICED)
    assert drill.done == ["restart 1", "restart 2", "restart 3"]


@pytest.mark.parametrize(("rate", "answer"), [(9.9, brokers.BELOW_10), (50, brokers.FROM_10_TO_50), (51, brokers.ABOVE_50)])
def test_posting_rate_is_mapped_to_its_range(rate: float, answer: int) -> None:
    assert brokers.speed(rate) == answer


@pytest.mark.parametrize(("refused", "lost", "holds"), [(0, 0, True), (1, 0, False), (0, 1, False)])
def test_busy_and_broken_holds_when_nothing_is_refused_or_lost(refused: int, lost: int, holds: bool) -> None:
    drill = FakeDrill(snapshot(1), *TAKES_OVER, posting=FakePosting(refused=refused, lost=lost))
    assert brokers.busy_and_broken(drill).holds == holds
    assert drill.done == ["kill 1", "start"]
