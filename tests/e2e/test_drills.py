"""Runs each failure experiment of `./board drill NAME`. It must observe Kafka's guarantee and leave the board as it was.

With a single replica, three of the drills must observe that the guarantee does not hold.

A drill's `Run` has an `outcome` with three entries: `facts` are its measurements, `answer` is its result, and `holds` says
whether the guarantee held. In `DRILLS`, `claim` is the expected result, and `single` is set if the drill can also run with one
replica.
"""

import asyncio
from pathlib import Path

import pytest
from board_cli.drills import drill_lock, playground
from board_cli.drills.report import Run
from board_lessons.drills import DRILLS
from board_lessons.facts import FACTS
from board_lessons.text import LANGUAGES
from running_board import EmbeddedBoard, given_board
from tinykraft_cluster.snapshots import TRANSACTIONS_TOPIC, NoResponse, take_snapshot
from tinykraft_cluster.values import Cluster
from waiting import wait_until

pytestmark = pytest.mark.skipif(given_board() is not None, reason="drills break the brokers of a board of their own")

# These two drills migrate the brokers to Apache Kafka and back, so they must run in this order.
MOVES = ("move-to-kafka", "move-back")
IN_CI_TIER = "leader-dies"
# For each drill, the measurements that are the same on every machine.
EXACT = {
    "one-comment": {"article-topic": 0, "comment-topic": 1},
    "popular-stops": {"taken": 5, "refused": 0, "read_later": 5},
    "one-address": {"addresses_learned": 3, "leader": 3},
    "one-group-stops": {"posts": 5, "shown": 5},
    "four-consumers": {"consumers": 4, "records": 30, "read_twice": 0, "unread": 0, "classic_revoked": 3, "consumer_revoked": 0},
    "three-copies": {"copies": 3, "brokers": "1, 2, 3"},
    "no-majority": {"minimum_2": "OK", "minimum_3": "NOT_ENOUGH_REPLICAS"},
    "task-is-interrupted": {"steps_after": "1 2 3 4 5 6", "deliveries": 2, "tasks_left": 0},
    "new-broker": {"replicas_before": 0},
    "worker-dies": {
        "uncommitted_while_open": "A B C x",
        "committed_while_open": "–",
        "uncommitted_in_the_end": "A B C x A B C",
        "committed_in_the_end": "x A B C",
    },
}
# The expected `answer` of each drill with a single replica.
SINGLE = {"three-copies": 0, "leader-dies": 0, "acks": 0}
ANSWER_SECONDS = 3.0


@pytest.fixture
def board(verified_board: EmbeddedBoard) -> EmbeddedBoard:
    return verified_board


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=pytest.mark.ci if name == IN_CI_TIER else ()) for name in DRILLS if name not in MOVES]
)
def test_drill_observes_the_expected_guarantee(board: EmbeddedBoard, name: str) -> None:
    check_drill(board, name)


@pytest.mark.parametrize("name", [name for name, drill in DRILLS.items() if drill.single is not None])
def test_guarantee_does_not_hold_with_one_replica(board: EmbeddedBoard, name: str) -> None:
    run = drill(board, name, "--replicas", "1")
    assert run.outcome is not None
    assert (run.outcome["answer"], run.outcome["holds"]) == (SINGLE[name], False), run


@pytest.mark.timeout(1800)  # three JVMs, on a busy machine
@pytest.mark.soak
def test_drills_migrate_the_brokers_to_apache_kafka_and_back(board: EmbeddedBoard, kafka_home: Path, kafka_jars: str) -> None:
    """The full tier has this move in tests/crash, and the drill's steps in cli/tests."""
    (kafka_home / "libs").symlink_to(kafka_jars)
    for name in MOVES:
        check_drill(board, name)


def check_drill(board: EmbeddedBoard, name: str) -> None:
    run = drill(board, name)
    assert run.outcome is not None
    facts = run.outcome["facts"]
    assert facts.keys() <= FACTS.keys()
    assert run.outcome["holds"], run
    if DRILLS[name].claim is not None:
        assert run.outcome["answer"] == DRILLS[name].claim, run
    assert facts.items() >= EXACT.get(name, {}).items(), run
    if name == "worker-dies":
        events = [event for step in run.steps for event in step.get("events", ())]
        assert [event["label"]["en"] for event in events if event["lane"] == "read_committed"] == ["nothing", "x", "A B C"]
    if "silence_seconds" in facts:  # the drill kept posting during its fault; "taken" counts the accepted posts
        assert facts["taken"] > 0 and (facts["refused"], facts["lost"]) == (0, 0), run


def drill(board: EmbeddedBoard, name: str, *options: str) -> Run:
    """Run a drill, assert that the cluster is as it was before, and return the run."""
    before = complete_snapshot(board)
    board.must("drill", name, *options)
    run = drill_lock.latest(board.layout)
    assert run is not None and (run.name, run.state, run.problem) == (name, "finished", None), run
    assert run.steps and all(step[language] for step in run.steps for language in LANGUAGES)
    drawn = [event for step in run.steps for event in step.get("events", ()) if "label" in event]
    assert len({(event["role"], event["lane"]) for event in drawn}) >= 2, "its timeline has several lanes"
    assert not board.layout.paths.drill_journal.exists()
    board.wait_ready()
    after = complete_snapshot(board)
    assert after.in_sync and after.alive == before.alive
    assert after.groups.keys() == before.groups.keys()
    # The only new topics may be the drills' scratch topics and the transaction log.
    assert {topic for topic, _ in after.partitions.keys() - before.partitions.keys()} <= {*playground.TOPICS, TRANSACTIONS_TOPIC}
    assert not after.transactions
    return run


def complete_snapshot(board: EmbeddedBoard) -> Cluster:
    """Return a cluster snapshot for which every broker and every group has answered."""
    found = []

    def is_whole() -> bool:
        try:
            found.append(asyncio.run(take_snapshot(board.bootstrap_servers, ANSWER_SECONDS)))
        except NoResponse:
            return False
        return found[-1].lag_is_known and found[-1].transactions_complete and len(found[-1].alive) == len(board.layout.broker_ids)

    wait_until(is_whole, "an answer of every broker")
    return found[-1]
