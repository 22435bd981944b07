"""Tests the browser playground's simulated cluster: it survives every user action without losing a record, and recovers.

`Live` has three brokers, a producer and two consumer groups. `advance(ms, budget_ms)` simulates time, within a budget of real
time. `do` applies a user's action: "fill" fills a disk, "part" cuts the network between two brokers, "mend" reconnects them, and
"restore" repairs everything. `update()` returns what the page shows; its "journey" traces the record that the user has sent.

The oracle and its audit are the simulation's checkers, which remember what clients were told and what was committed. `broken`
describes a guarantee that they found violated, or is None.
"""

import pytest
from playground.live import GROUPS, PACE, PARTITIONS, TOPIC, Live
from playground.values import Values
from repeats import soak_after

NO_BUDGET = float("inf")
COMMITS_RETAINED = 20
# The metadata grows by two records a second. This covers one snapshot interval and the time until records are forgotten.
METADATA_RECORDS_MAX = 200


@pytest.fixture
def live() -> Live:
    made = Live()
    while not made.is_ready:
        made.advance(10, NO_BUDGET)
    made.advance(2000, NO_BUDGET)
    return made


def until_whole(live: Live) -> None:
    """Repair all faults, and simulate until every broker is ready and every replica is in sync."""
    live.do("restore")
    for _ in range(300):
        if live.is_whole():
            return
        live.advance(100, NO_BUDGET)
    raise AssertionError(live.cluster.snapshot())


def now(live: Live) -> Values:
    """Return the current snapshot of the cluster."""
    found = live.update()["now"]
    assert isinstance(found, dict)
    return found


def test_three_brokers_each_lead_a_partition_and_both_groups_commit(live: Live) -> None:
    snapshot = now(live)
    assert [broker["state"] for broker in snapshot["brokers"]] == ["ready"] * 3
    assert {partition["leader"] for partition in snapshot["partitions"]} == {1, 2, 3}
    assert {group["name"] for group in snapshot["groups"]} == set(GROUPS)
    assert all(group["coordinator"] and len(group["offsets"]) == PARTITIONS for group in snapshot["groups"])


def test_killed_leader_is_replaced_and_the_update_reports_the_changes_in_order(live: Live) -> None:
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
@pytest.mark.parametrize("action", ["pause", "fill", "kill"])
def test_restore_undoes_each_broker_fault_without_losing_records(live: Live, action: str) -> None:
    for node_id in (1, 2, 3):
        live.do(action, node_id)
        live.advance(4000, NO_BUDGET)
        until_whole(live)
    snapshot = now(live)
    assert (snapshot["lost"], live.broken) == (0, None)


def test_network_cut_is_shown_on_both_brokers(live: Live) -> None:
    live.do("part", 1, 3)
    assert [broker["apart_from"] for broker in now(live)["brokers"]] == [[3], [], [1]]
    live.do("mend", 1, 3)
    assert [broker["apart_from"] for broker in now(live)["brokers"]] == [[], [], []]


def test_sent_record_is_traced_to_every_replica_and_group(live: Live) -> None:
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
def test_record_sent_after_a_leader_was_killed_is_acknowledged(live: Live) -> None:
    for index in range(PARTITIONS):
        live.do("kill", live.cluster.leader(TOPIC, index) or 1)
        live.do("send", f"key {index}", "hello")
        live.advance(8000, NO_BUDGET)
        assert "acknowledged" in [step["what"] for step in live.update()["journey"]["steps"]]
        until_whole(live)


@pytest.fixture
def short_retention(monkeypatch: pytest.MonkeyPatch) -> Live:
    """A cluster that has run for a minute, with 20 seconds of retention, few remembered commits and a faster producer."""
    monkeypatch.setattr("playground.live.RETENTION", {"segment.ms": "10000", "retention.ms": "20000"})
    monkeypatch.setattr("playground.live.PACE", PACE._replace(pause_ms_max=1000))
    monkeypatch.setattr("simulation.oracle.COMMITS_RETAINED", COMMITS_RETAINED)
    live = Live()
    live.advance(60_000, NO_BUDGET)
    return live


# `off` is the broker that is down, if any. The second case runs only in the soak tier.
@pytest.mark.parametrize("off", soak_after(1, [3, None]))
@pytest.mark.full
def test_memory_of_the_checks_stays_bounded_as_records_expire(short_retention: Live, off: int | None) -> None:
    """The oracle and the audit forget what retention has deleted, even while a broker is down."""
    oracle, audit = short_retention.under_test.oracle, short_retention.under_test.oracle.audit
    if off is not None:
        short_retention.do("kill", off)
    short_retention.advance(60_000, NO_BUDGET)
    assert short_retention.topic_id is not None
    taken = now(short_retention)["acknowledged"]
    assert taken > 1000
    for index in range(PARTITIONS):
        key = (short_retention.topic_id, index)
        for known in (oracle.partition(*key).known, audit.committed[key], audit._batches[key]):
            assert 0 < len(known) < taken / 4
    # The metadata log is trimmed after each snapshot.
    assert 0 < len(audit._history) < METADATA_RECORDS_MAX
    assert all(0 < len(commits.sent) < 2 * COMMITS_RETAINED for commits in oracle.commits.values())
    assert short_retention.broken is None


@pytest.mark.full
def test_groups_resume_after_records_expired_while_all_brokers_were_paused(short_retention: Live) -> None:
    for node_id in (1, 2, 3):
        short_retention.do("pause", node_id)
    short_retention.advance(60_000, NO_BUDGET)
    until_whole(short_retention)
    short_retention.advance(10_000, NO_BUDGET)
    assert short_retention.broken is None
    assert all(len(member.positions) == PARTITIONS for member in short_retention.consumers)


@pytest.mark.full
def test_sent_record_is_given_up_when_all_brokers_are_dead(live: Live) -> None:
    for node_id in (1, 2, 3):
        live.do("kill", node_id)
    live.do("send", "minji", "hello")
    live.advance(100_000, NO_BUDGET)
    assert [step["what"] for step in live.update()["journey"]["steps"]][-1] == "given-up"
    until_whole(live)
