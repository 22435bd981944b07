"""The cluster behind the page: whatever one does to it, nothing that was acknowledged is lost, and it comes back."""

import pytest
from playground.live import GROUPS, PACE, PARTITIONS, TOPIC, Live
from playground.values import Values
from repeats import soak_after

NO_BUDGET = float("inf")
COMMITS_RETAINED = 20
# Two a second, for one snapshot interval and what it takes to forget the records.
METADATA_RECORDS_MAX = 200


@pytest.fixture
def live() -> Live:
    made = Live()
    while not made.is_ready:
        made.advance(10, NO_BUDGET)
    made.advance(2000, NO_BUDGET)
    return made


def until_whole(live: Live) -> None:
    live.do("restore")
    for _ in range(300):
        if live.is_whole():
            return
        live.advance(100, NO_BUDGET)
    raise AssertionError(live.cluster.snapshot())


def now(live: Live) -> Values:
    found = live.update()["now"]
    assert isinstance(found, dict)
    return found


def test_three_brokers_share_the_work(live: Live) -> None:
    snapshot = now(live)
    assert [broker["state"] for broker in snapshot["brokers"]] == ["ready"] * 3
    assert {partition["leader"] for partition in snapshot["partitions"]} == {1, 2, 3}
    assert {group["name"] for group in snapshot["groups"]} == set(GROUPS)
    assert all(group["coordinator"] and len(group["offsets"]) == PARTITIONS for group in snapshot["groups"])


def test_a_killed_leader_is_replaced_and_the_page_hears_when(live: Live) -> None:
    before, taken = live.cluster.leader(TOPIC, 0), now(live)["acknowledged"]
    live.do("kill", before)
    live.advance(3000, NO_BUDGET)
    update = live.update()
    assert update["now"]["partitions"][0]["leader"] not in (None, before)
    assert (update["now"]["acknowledged"] > taken, update["now"]["lost"], update["broken"]) == (True, 0, None)
    times = [change["at_ms"] for change in update["changes"]]
    assert times == sorted(times)
    assert any("considered dead" in text for _, text in update["log"])
    until_whole(live)


@pytest.mark.full
@pytest.mark.parametrize("deed", ["pause", "fill", "kill"])
def test_each_thing_one_can_do_to_a_broker_can_be_undone(live: Live, deed: str) -> None:
    for node_id in (1, 2, 3):
        live.do(deed, node_id)
        live.advance(4000, NO_BUDGET)
        until_whole(live)
    snapshot = now(live)
    assert (snapshot["lost"], live.broken) == (0, None)


def test_a_cut_wire_shows_at_both_ends(live: Live) -> None:
    live.do("part", 1, 3)
    assert [broker["apart_from"] for broker in now(live)["brokers"]] == [[3], [], [1]]
    live.do("mend", 1, 3)
    assert [broker["apart_from"] for broker in now(live)["brokers"]] == [[], [], []]


def test_a_record_is_followed_to_everybody(live: Live) -> None:
    live.do("send", "minji", "hello")
    live.advance(5000, NO_BUDGET)
    journey = live.update()["journey"]
    steps = [(step["what"], step["who"]) for step in journey["steps"]]
    assert steps[0][0] == "sent"
    assert {who for what, who in steps if what == "has"} == {"1", "2", "3"}
    assert {who for what, who in steps if what == "read"} == set(GROUPS)
    assert steps.index(("has", steps[0][1])) < steps.index(("acknowledged", "")) < steps.index(("read", GROUPS[0]))
    assert journey["offset"] >= 0


@pytest.mark.full
def test_a_record_that_is_sent_to_a_dead_leader_arrives(live: Live) -> None:
    for index in range(PARTITIONS):
        live.do("kill", live.cluster.leader(TOPIC, index) or 1)
        live.do("send", f"key {index}", "hello")
        live.advance(8000, NO_BUDGET)
        assert "acknowledged" in [step["what"] for step in live.update()["journey"]["steps"]]
        until_whole(live)


@pytest.fixture
def brief(monkeypatch: pytest.MonkeyPatch) -> Live:
    """Records are kept for 20 seconds, and some commits; there are more of both than usual."""
    monkeypatch.setattr("playground.live.RETENTION", {"segment.ms": "10000", "retention.ms": "20000"})
    monkeypatch.setattr("playground.live.PACE", PACE._replace(pause_ms_max=1000))
    monkeypatch.setattr("simulation.oracle.COMMITS_RETAINED", COMMITS_RETAINED)
    live = Live()
    live.advance(60_000, NO_BUDGET)
    return live


@pytest.mark.parametrize("off", soak_after(1, [3, None]))
@pytest.mark.full
def test_it_can_stay_open_for_hours(brief: Live, off: int | None) -> None:
    """What retention has deleted is forgotten by everybody who checks, also while a broker is off."""
    oracle, audit = brief.under_test.oracle, brief.under_test.oracle.audit
    if off is not None:
        brief.do("kill", off)
    brief.advance(60_000, NO_BUDGET)
    assert brief.topic_id is not None
    taken = now(brief)["acknowledged"]
    assert taken > 1000
    for index in range(PARTITIONS):
        key = (brief.topic_id, index)
        for known in (oracle.partition(*key).known, audit.committed[key], audit._batches[key]):
            assert 0 < len(known) < taken / 4
    # The metadata log begins anew behind each snapshot.
    assert 0 < len(audit._history) < METADATA_RECORDS_MAX
    assert all(0 < len(commits.sent) < 2 * COMMITS_RETAINED for commits in oracle.commits.values())
    assert brief.broken is None


@pytest.mark.full
def test_groups_that_slept_while_records_expired_go_on_behind_them(brief: Live) -> None:
    for node_id in (1, 2, 3):
        brief.do("pause", node_id)
    brief.advance(60_000, NO_BUDGET)
    until_whole(brief)
    brief.advance(10_000, NO_BUDGET)
    assert brief.broken is None
    assert all(len(member.positions) == PARTITIONS for member in brief.consumers)


@pytest.mark.full
def test_a_record_that_nobody_takes_is_given_up(live: Live) -> None:
    for node_id in (1, 2, 3):
        live.do("kill", node_id)
    live.do("send", "minji", "hello")
    live.advance(100_000, NO_BUDGET)
    assert [step["what"] for step in live.update()["journey"]["steps"]][-1] == "given-up"
    until_whole(live)
