"""A club on a small server: it begins with one broker, survives a damaged log file, is restored, and grows to three brokers.

Its power cuts are in tests/hosts.
"""

import shutil
from pathlib import Path

import log_guard
import pytest
from board_cli.deployment import kafka_clients
from board_cli.deployment.state import require_running
from board_cli.drills import drill_lock
from board_cli.scaling.running import RunningCluster
from confluent_kafka.admin import AdminClient, ConfigResource, ResourceType
from expected_outages import expect_damaged_log, expect_lost_data
from running_board import given_board
from small_club import SmallClub, small_club
from tinykraft_cluster.values import Cluster
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [
    pytest.mark.soak,
    pytest.mark.timeout(900),
    pytest.mark.skipif(given_board() is not None, reason="starts boards of its own"),
]
NOTICE = "begins with one broker"
SECTOR_BYTES = 512


def in_sync(board: SmallClub) -> Cluster:
    return RunningCluster(require_running(board.layout.data)[0]).snapshot_with(lambda now: now.in_sync, "replicas in sync")


def of_all_topics(board: SmallClub, setting: str) -> set[str]:
    """Return the values that this setting has, in internal topics and queues too."""
    names = {name for name, _ in in_sync(board).partitions}
    assert {"article-topic", "__consumer_offsets", "__share_group_state", "board.queue.web-jobs"} <= names
    admin = AdminClient(kafka_clients.for_producer(board.bootstrap_servers))
    configs = admin.describe_configs([ConfigResource(ResourceType.TOPIC, name) for name in names])
    return {future.result(TIMEOUT_SECONDS)[setting].value for future in configs.values()}


def post_arrives(board: SmallClub) -> None:
    article_id = board.post()["id"]

    def is_listed() -> bool:
        answer = board.call("read-view", "GET", "articles", board_id="1")
        return answer.headers.get("X-Source") == "projection" and article_id in answer.text

    wait_until(is_listed, "the post in the projection")


def test_damaged_log_file_is_reported_and_repaired_and_a_backup_restores_with_one_broker(tmp_path: Path) -> None:
    expect_lost_data()
    expect_damaged_log()
    log_guard.expect("broker", r"resuming .* after an unclean shutdown")  # The start has it check every batch.
    log_guard.expect("supervisor", r"this board was public and starts as a local one")
    with small_club(tmp_path / "data") as board:
        assert board.printed.count(NOTICE) == 1
        for _ in range(30):
            post_arrives(board)
        board.down()
        # A broker that has stopped cleanly would not look at the beginning of a file by itself.
        segment = max(board.layout.data.glob("broker/article-topic-*/*.log"), key=lambda path: path.stat().st_size)
        with segment.open("r+b") as file:
            file.seek(SECTOR_BYTES)
            file.write(bytes(SECTOR_BYTES))
        board.up()
        assert NOTICE not in board.printed
        assert f"article: the log lacks its newest events ({segment.parent.name} ends at" in board.printed
        assert board.must("verify").endswith("no difference\n")
        wait_until(lambda: board.run("status").returncode == 0, "the warning to end")
        board.must("backup", str(tmp_path / "board.zip"))
        board.down()

        # Only the restored database says that this is a club.
        shutil.rmtree(board.layout.data)
        board.must("restore", str(tmp_path / "board.zip"))
        board.environment["BOARD_PUBLIC_URL"] = ""
        board.up()
        assert NOTICE in board.printed and tuple(in_sync(board).brokers) == (1,)
        assert board.must("verify").endswith("no difference\n")
        board.down()

        # The number of brokers outlives their directory, also on a larger server.
        shutil.rmtree(board.layout.broker_directory(1))
        board.up("--no-low-memory")
        assert tuple(in_sync(board).brokers) == (1,)


def test_club_grows_to_three_brokers_and_survives_the_loss_of_each(tmp_path: Path) -> None:
    with small_club(tmp_path) as board:
        post_arrives(board)
        wait_until(lambda: ("__share_group_state", 0) in in_sync(board).partitions, "the queues' state")
        assert of_all_topics(board, "flush.messages") == {"1"}
        assert "it is the only one" in board.run("brokers", "remove", "1").stderr
        for words in (["add"], ["remove", "2"], ["add"], ["add"]):
            board.must("brokers", *words)
            post_arrives(board)
        assert "three replicas do not fit on two brokers" in board.run("brokers", "remove", "1").stderr
        board.down()
        board.up()
        grown = in_sync(board)
        assert len(grown.brokers) == len(grown.quorum.voters) == 3
        assert {len(partition.replicas) for partition in grown.partitions.values()} == {3}
        assert (of_all_topics(board, "min.insync.replicas"), of_all_topics(board, "flush.messages")) == ({"2"}, {"1"})
        for name in board.broker_names():
            # Act as a drill, which can keep the supervisor from restarting a broker.
            drill = drill_lock.take(require_running(tmp_path)[0], "leader-dies")
            try:
                drill.journal.hold(name)
                board.kill(name)
                post_arrives(board)
            finally:
                drill.lock.release()
            board.wait_ready()
            in_sync(board)
        assert board.must("verify").endswith("no difference\n")
