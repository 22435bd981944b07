"""Runs the programs of examples/ as a learner does. The first tests need only a broker, and the last one has a whole board."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from board_cli.running.clients.groups import group_positions
from board_cli.services import ROOT
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from expected_outages import expect_drill
from running_board import embedded_board
from tinykraft.testing import BrokerThread
from waiting import wait_until

TOPIC, GROUP = "article-topic", "my-group"


def example(name: str) -> list[str]:
    return [sys.executable, str(ROOT / "examples" / name)]


@contextmanager
def reading(servers: str, output: Path, ending: signal.Signals = signal.SIGTERM) -> Iterator[Path]:
    """Run the reading example during the block. It must then leave its group at this signal."""
    environment = {**os.environ, "KAFKA_BOOTSTRAP_SERVERS": servers}

    def allow_ctrl_c() -> None:
        signal.signal(signal.SIGINT, signal.SIG_DFL)  # A shell's background job ignores it, and so would its children.

    with output.open("w") as file:
        command = example("read_articles.py")
        process = subprocess.Popen(command, env=environment, stdout=file, preexec_fn=allow_ctrl_c)  # noqa: PLW1509 - no lock
    with process:
        try:
            yield output
            process.send_signal(ending)
            assert process.wait(30) == 0
        finally:
            process.kill()
    assert output.read_text().endswith("leaving the group\n")


def assigned(output: Path) -> list[int]:
    lines = [line for line in output.read_text().splitlines() if line.startswith("assigned: ")]
    return json.loads(lines[-1].removeprefix("assigned: ")) if lines else []


def lags(servers: str) -> list[tuple[int | None, bool]]:
    """Return the group's lag in each partition in which it has committed, and whether a member has that partition."""
    rows = [row for row in group_positions(servers) if row.group == GROUP and row.committed is not None]
    return [(row.lag, row.member is not None) for row in rows]


def send(servers: str, *titles: str) -> None:
    producer = Producer({"bootstrap.servers": servers})
    for title in titles:
        producer.produce(TOPIC, json.dumps({"type": "article.created", "data": {"title": title}}), partition=0)
    assert producer.flush(30) == 0


def test_the_reader_shows_a_rebalance_and_lag_and_goes_on_after_a_cut(tmp_path: Path) -> None:
    with BrokerThread() as broker:
        servers = broker.bootstrap_servers
        admin = AdminClient({"bootstrap.servers": servers})
        admin.create_topics([NewTopic(TOPIC, 3)])[TOPIC].result()
        send(servers, "first")
        with reading(servers, tmp_path / "a", signal.SIGINT) as first:
            wait_until(lambda: lags(servers) == [(0, True)], "a commit while it runs")
            assert first.read_text() == "assigned: [0, 1, 2]\npartition 0 offset 0: article.created first\n"
            with reading(servers, tmp_path / "b") as second:
                wait_until(lambda: assigned(second) and sorted(assigned(first) + assigned(second)) == [0, 1, 2], "a rebalance")
        send(servers, "erased", "erased", "kept")
        assert lags(servers) == [(3, False)]
        for future in admin.delete_records([TopicPartition(TOPIC, 0, 3)]).values():
            future.result()
        with reading(servers, tmp_path / "c") as third:
            wait_until(lambda: lags(servers) == [(0, True)], "the lag to fall")
        assert third.read_text().splitlines()[1:-1] == ["partition 0 offset 3: article.created kept"]


def test_the_writer_keeps_each_key_in_one_partition_and_can_run_again() -> None:
    with BrokerThread() as broker:
        environment = {**os.environ, "KAFKA_BOOTSTRAP_SERVERS": broker.bootstrap_servers}
        output = "".join(subprocess.check_output(example("write_greetings.py"), env=environment, text=True) for _ in range(2))
    lines = output.splitlines()
    assert (len(set(lines)), len({line.partition(" offset")[0] for line in lines})) == (12, 3)


@pytest.mark.soak
@pytest.mark.timeout(900)
def test_a_learners_groups_and_topic_block_no_command(tmp_path: Path) -> None:
    expect_drill()
    with embedded_board(tmp_path / "data") as board:
        servers = board.bootstrap_servers
        admin = AdminClient({"bootstrap.servers": servers})
        admin.create_topics([NewTopic("single", 3, 1)])["single"].result()
        stopped = Consumer({"bootstrap.servers": servers, "group.id": "stopped"})
        offsets = [TopicPartition(topic, number, 0) for topic in (TOPIC, "single") for number in range(3)]
        stopped.commit(offsets=offsets, asynchronous=False)
        stopped.close()
        with reading(servers, tmp_path / "a") as output:
            board.must("seed", "--small")
            wait_until(lambda: GROUP in board.page("/console"), "the group on the console's map")
            board.must("drill", "leader-dies")
            board.must("purge")
            board.post("after the purge")
            wait_until(lambda: "after the purge" in output.read_text(), "the new post")
        with board.stopped("broker-3"):  # One partition of the learner's topic is without a leader now.
            wait_until(lambda: GROUP in board.run("groups").stdout, "the groups without one broker")
        board.must("verify")
