"""Tests the checks that `rebalance` and `decommission` make before they change anything, on hand-made layouts.

A layout is a snapshot of the brokers and their replicas, and a move is the reassignment of one partition. `redirections(layout,
leaving)` returns new targets for the moves in progress that wait for the broker that is being removed. `plan_within_space` plans
around full disks, and `moves_to` turns a plan into moves. A fenced broker is one that is down.
"""

from functools import partial

import pytest
from tinykraft.cli.balancing import move_checks
from tinykraft.cli.balancing.layout import Layout
from tinykraft.cli.balancing.planner import Broker, Partition, plan
from tinykraft.cli.client.reassignments import Move
from tinykraft.cli.failures import Failure
from tinykraft.controller.assignment import Assignment
from tinykraft_wire.protocol.messages.metadata import MetadataResponsePartition

KEY = "t", 0  # The only partition, as (topic, index).
MB = 10**6


def layout_of(sources, target=None, *, brokers=4, down=(), free=None, size=0) -> Layout:
    """Return a layout whose partition is on the brokers `sources`, and is being moved to `target` if that is given.

    The brokers have the ids 1 to `brokers`. `free` maps a broker to its free bytes, and `size` is the partition's bytes.
    """
    return Layout(
        [Broker(broker, fenced=broker in down) for broker in range(1, brokers + 1)],
        [Partition(*KEY, target or sources, size)],
        {KEY: MetadataResponsePartition(leader_id=sources[0])},
        {KEY: Move.between(sources, target)} if target else {},
        {},
        free or {},
    )


@pytest.mark.parametrize("dead", [1, 2, 4])
@pytest.mark.parametrize("target", [(1, 4), (1, 3), (1, 3, 4)])
def test_a_move_that_waits_for_the_leaving_broker_gets_a_target_that_can_be_reached(target, dead):
    alive, moving = {1, 2, 3, 4} - {dead}, Assignment((1, 2, 3)).towards(target)
    redirected = move_checks.redirections(layout_of((1, 2, 3), target, down=[dead]), dead)
    # The move is redirected exactly if the live brokers cannot complete it.
    assert bool(redirected) != moving.can_complete(sorted(alive))
    for move in redirected.values():
        assert len(move.target) == len(target) and set(target) - {dead} <= set(move.target) <= alive


@pytest.mark.parametrize(
    ("layout", "target"),
    [
        pytest.param(layout_of((2,), (3, 4), down=[2, 4]), (3, 1), id="the new replica that may lead stays"),
        pytest.param(layout_of((1, 2), (1, 4)), (1, 2), id="an old replica is preferred to a copy"),
        pytest.param(layout_of((1, 2), (1, 4), down=[1, 4]), (2, 3), id="a second dead broker is replaced too"),
        pytest.param(layout_of((1, 2, 3), (1, 2, 3, 4)), (1, 2, 3), id="no broker is left for an added replica"),
    ],
)
def test_redirected_move_gets_the_expected_target(layout, target):
    assert move_checks.redirections(layout, 4)[KEY].target == target


def test_a_new_target_keeps_the_racks_apart():
    racks = {1: "a", 2: "a", 3: "a", 4: "b", 5: "b"}
    layout = layout_of((1, 2), (1, 4))._replace(brokers=[Broker(*pair) for pair in racks.items()])
    assert move_checks.redirections(layout, 4)[KEY].target == (1, 5)


def test_a_plan_avoids_a_broker_without_room_and_fails_if_it_cannot():
    planner = partial(plan, leaving=1)
    layout = layout_of((1,), brokers=3, size=50 * MB, free={1: 0, 2: 40 * MB, 3: 60 * MB})
    assert planner(layout.brokers, layout.partitions) == {KEY: (2,)}
    assert move_checks.plan_within_space(layout, planner) == {KEY: (3,)}
    with pytest.raises(Failure, match=r"broker 2 would get 50\.0 MB, and has 40\.0 MB free; broker 3 would"):
        move_checks.plan_within_space(layout._replace(free={2: 40 * MB, 3: 0}), planner)


def test_a_move_that_would_wait_for_a_dead_broker_is_refused():
    with pytest.raises(Failure, match="t-0 would wait for broker 2, which is down"):
        move_checks.moves_to(layout_of((1, 2, 3), down=[2, 3]), {KEY: (1, 2)})


@pytest.mark.parametrize(
    ("target", "settings", "warning"),
    [
        ((1, 3), {"min.insync.replicas": "2", "unclean.leader.election.enable": "false"}, None),
        ((1,), {"min.insync.replicas": "1"}, "the replication factor falls from 2 to 1"),
        ((1, 3), {"min.insync.replicas": "3"}, "stall consumers"),
        ((1, 3), {"unclean.leader.election.enable": "true"}, "an incomplete copy"),
        ((2, 1), {"unclean.leader.election.enable": "true"}, None),
    ],
)
def test_a_plan_warns_of_what_it_puts_at_risk(target, settings, warning):
    layout = Layout([Broker(node_id, rack=None, fenced=False, cordoned=False) for node_id in (1, 2, 3)], [], {}, {}, {})
    values = {("t", name): value for name, value in settings.items()}
    found = move_checks.warnings(layout, {KEY: Move.between((1, 2), target)}, values)
    assert [warning in text for text in found] == ([True] if warning else [])


def test_a_move_that_still_awaits_a_dropped_replica_is_cancelled_only_while_an_original_one_leads():
    # Move(replicas, adding, removing). Broker 4 was dropped from the target, but Apache Kafka still lists it as being added and
    # waits for it. Only a cancellation ends such a move, which is safe only while an original replica (broker 2) leads.
    redirected, as_kafka_lists_it = {KEY: Move([2, 3, 4], [3], [4])}, {KEY: Move([2, 3, 4], [3, 4], [4])}
    old_leads, new_leads = ({KEY: MetadataResponsePartition(leader_id=leader)} for leader in (2, 3))
    assert move_checks.stuck_moves(old_leads, as_kafka_lists_it, redirected) == [KEY]
    assert move_checks.stuck_moves(new_leads, redirected, redirected) == []
    with pytest.raises(Failure, match="t-0 can only be cancelled"):
        move_checks.stuck_moves(new_leads, as_kafka_lists_it, redirected)
