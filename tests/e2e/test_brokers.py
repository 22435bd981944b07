"""End-to-end tests of `./board brokers add` and `remove`, which resize the Kafka cluster of the running application (a board).

`Membership` is the board's record of its broker ids, in which `adding` and `removing` name the broker of an unfinished command. A
drill is a scripted failure experiment; the drill `new-broker` adds and removes a fourth broker under load.
"""

import shutil
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path

import log_guard
import pytest
from board_cli.deployment import kafka_clients
from board_cli.deployment.membership import Membership
from board_cli.deployment.state import require_running
from board_cli.drills import drill_lock
from board_cli.scaling.running import RunningCluster
from confluent_kafka.admin import AdminClient, ConfigResource, ResourceType
from expected_outages import expect_broker_outage, expect_drill
from running_board import EmbeddedBoard, embedded_board, given_board
from tinykraft_cluster.values import Cluster
from waiting import wait_until

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="changes the brokers of a board of its own"),
    pytest.mark.timeout(900),
]


def snapshot_when(board: EmbeddedBoard, condition: Callable[[Cluster], bool] = lambda snapshot: snapshot.in_sync) -> Cluster:
    """Wait until the cluster meets the condition, by default that all replicas are in sync, and return its state."""
    return RunningCluster(require_running(board.layout.data)[0]).snapshot_with(condition, "the expected cluster")


def voters(snapshot: Cluster) -> dict[int, str]:
    """Return the directory id of each voter of the metadata quorum, by node id."""
    assert snapshot.quorum is not None
    return {voter.node_id: voter.directory_id for voter in snapshot.quorum.voters}


def post_arrives(board: EmbeddedBoard) -> None:
    """Write a post, and wait until its event has passed through Kafka into the read-view service's projection."""
    article_id = board.post()["id"]

    def is_listed() -> bool:
        answer = board.call("read-view", "GET", "articles", board_id="1")
        return answer.headers.get("X-Source") == "projection" and article_id in [
            article["id"] for article in answer.json()["items"]
        ]

    wait_until(is_listed, "the post in the projection")


def kill_when(board: EmbeddedBoard, condition: Callable[[Membership], object], *words: str) -> None:
    """Start the `./board` command `words`, and kill it as soon as the membership meets the condition."""
    with subprocess.Popen(board.command(*words), env=board.environment, stdout=subprocess.DEVNULL) as process:
        try:
            wait_until(lambda: condition(board.layout.membership), f"the moment to kill {words}")
        finally:
            process.kill()
    assert process.returncode == -signal.SIGKILL


def test_secured_board_grows_from_one_broker_to_three_and_survives_losing_the_first(tmp_path: Path) -> None:
    with embedded_board(tmp_path, brokers=1, environment={"BOARD_SECURE": "on"}) as board:
        post_arrives(board)
        # Only the third broker brings more voters, which need the dynamic quorum of kraft.version 1.
        assert "kraft.version" not in board.must("brokers", "add", "--empty")
        assert "raising kraft.version to 1" in board.must("brokers", "add")
        grown, layout = snapshot_when(board), require_running(tmp_path)[0]
        assert layout.has_secured_brokers and len(voters(grown)) == 3
        assert {len(partition.replicas) for partition in grown.partitions.values()} == {3}
        admin = AdminClient(kafka_clients.for_producer(layout.bootstrap_servers))
        topics = [ConfigResource(ResourceType.TOPIC, name) for name, index in grown.partitions if index == 0]
        assert {future.result()["min.insync.replicas"].value for future in admin.describe_configs(topics).values()} == {"2"}
        # Act as a drill, because a drill can keep the supervisor from restarting ("hold") the first broker, named "broker".
        drill = drill_lock.take(layout, "leader-dies")
        try:
            drill.journal.hold("broker")
            board.kill("broker")
            post_arrives(board)
        finally:
            drill.lock.release()


@pytest.mark.soak
def test_all_original_brokers_are_replaced_although_the_commands_are_killed(tmp_path: Path) -> None:
    expect_broker_outage()
    log_guard.expect("broker*", "started on an empty directory|has not recorded this node as a voter")
    # For each original broker, the stage at which its removal is killed.
    moments: dict[int, Callable[[Membership], object]] = {
        1: lambda now: now.is_dynamic,
        2: lambda now: now.removing,
        3: lambda now: 3 not in now.brokers,
    }
    with embedded_board(tmp_path / "data") as board:
        for old, moment in moments.items():
            post_arrives(board)
            kill_when(board, lambda now: now.adding, "brokers", "add")
            board.must("brokers", "add")
            kill_when(board, moment, "brokers", "remove", str(old))
            assert f"brokers --data {board.layout.data} remove {old} resumes it" in board.run("status").stdout
            if old == 1:
                board.down()
                board.up()
            board.must("brokers", "remove", str(old))
            assert not (board.layout.data / f"broker-{old}").exists()
        before, ids = snapshot_when(board), board.layout.broker_ids
        assert tuple(before.brokers) == tuple(voters(before)) == ids and len(ids) == 3 and min(ids) > 3
        board.must("purge")
        board.must("backup", str(tmp_path / "board.zip"))
    # The same directory runs on other ports.
    with embedded_board(tmp_path / "data") as board:
        assert board.layout.membership.quorum_port_base == board.layout.port_base
        board.down()
        # A controller that has lost its directory becomes a voter again, with a new directory id.
        shutil.rmtree(board.layout.data / f"broker-{ids[0]}")
        board.up()
        snapshot_when(board, lambda now: now.in_sync and tuple(voters(now)) == ids and voters(now) != voters(before))
        post_arrives(board)
        assert board.must("verify").endswith("no difference\n")


@pytest.mark.soak
def test_the_broker_of_a_killed_drill_is_removed(tmp_path: Path) -> None:
    expect_drill()
    with embedded_board(tmp_path) as board:

        def has_replicas(now: Membership) -> bool:
            return any(tmp_path.glob(f"broker-{now.removing}/*-topic-*"))

        kill_when(board, has_replicas, "drill", "new-broker")
        wait_until(lambda: board.layout.membership == Membership.initial(3), "the first three brokers")
        snapshot_when(board, lambda now: now.in_sync and tuple(now.brokers) == (1, 2, 3))
