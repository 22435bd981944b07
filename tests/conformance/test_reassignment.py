"""Conformance tests of partition reassignment on three brokers in two racks, both tinykraft's and Apache Kafka's.

Replicas are moved by raw requests, by Kafka's tool and by our tools. To keep a move in progress, a test throttles it to one byte
per second or stops the target broker.

`Cluster` is the admin client of our tools, whereas `testing.Cluster` starts brokers. `theirs` runs one of Kafka's tools, and
`lines` and `output` split output into lines with normalized spaces. `throttles.RATES` names the two throttle rates of a broker,
and `LEADERS` and `FOLLOWERS` the two lists of throttled replicas of a topic. A `Move` is (replicas, adding, removing).
"""

import contextlib
import json
import signal
import subprocess
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Producer
from peers.apache_kafka import ApacheKafka
from repeats import soak_after
from tinykraft import testing
from tinykraft.cli.client import throttles
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.reassignments import Move, list_moves, log_directories, partition_states, replica_sizes
from tinykraft.cli.client.retrying import through_failover
from tinykraft.cli.main import main
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from waiting import wait_until

from .conftest import Target
from .raw import Raw
from .test_cli import lines, output, theirs
from .test_cluster_tools import HEAP, Members

pytestmark = pytest.mark.timeout(300)
RACKS = ["a", "b", "b"]
SETTINGS = {
    "auto.leader.rebalance.enable": "false",
    "broker.heartbeat.interval.ms": "500",
    # A throttle lets one fetch through in each of its windows, so a partition must be many fetches large.
    "replica.fetch.max.bytes": "10000",
}
RECORDS = 100
TOOL = "reassign-partitions"
FAST = "1000000000"  # A throttle in bytes per second that slows nothing down.


@dataclass
class Three(Target):
    """A cluster of three brokers. All requests go to broker 1, so that the tests see one consistent view of the metadata."""

    members: Members = field(kw_only=True)  # The broker processes.
    client: Cluster = field(kw_only=True)
    captured: pytest.CaptureFixture[str] = field(init=False)

    def run(self, command: str, *arguments: str, status: int = 0) -> str:
        """Run one of our commands, check its exit status, and return its output."""
        self.captured.readouterr()
        ended = main([command, "--bootstrap-server", self.bootstrap_servers, *arguments])
        printed = "".join(self.captured.readouterr())
        assert ended == status, printed
        return printed

    def create(self, assignment: str, *, filled: bool = False) -> str:
        """Create a topic and return its name. In `assignment`, commas separate partitions and colons their replicas."""
        topic, count = self.fresh("moved"), assignment.count(",") + 1
        self.run("topics", "--create", "--topic", topic, "--replica-assignment", assignment)
        # Kafka's tools ask any broker.
        for address in self.members.bootstrap_servers.split(","):
            with Cluster(address, "tests") as client:
                wait_until(lambda: len(partition_states(client, [topic])) == count, "the topic to be known")
        if filled:
            producer = Producer({"bootstrap.servers": self.bootstrap_servers, "batch.num.messages": 1, "log_level": 0})
            for number in range(RECORDS * count):
                producer.produce(topic, bytes(9000), partition=number % count)
            assert producer.flush(60) == 0
        return topic

    def replicas(self, topic: str) -> list[list[int]]:
        return [state.replica_nodes for _, state in sorted(partition_states(self.client, [topic]).items())]

    def wait_for(self, topic: str, *replicas: list[int]) -> None:
        wait_until(lambda: self.replicas(topic) == list(replicas), f"the replicas {replicas}")

    def moves(self) -> list[Move]:
        return list(through_failover(lambda: list_moves(self.client.any())).values())

    def alter(self, topic: str, replicas: list[int] | None, index: int = 0, version: int = 1, **fields: Any) -> tuple[int, str]:
        """Reassign partition `index`, or cancel its move if `replicas` is None. Return the error code and message."""
        asked = ReassignableTopic(name=topic, partitions=[ReassignablePartition(partition_index=index, replicas=replicas)])
        with Raw(self) as raw:
            response = raw.ask(AlterPartitionReassignmentsRequest(topics=[asked], **fields), version)
        assert response.error_code == ErrorCode.NONE
        (result,) = response.responses[0].partitions
        assert (response.responses[0].name, result.partition_index) == (topic, index)
        return result.error_code, result.error_message

    def remove_rates(self) -> None:
        throttles.alter_brokers(self.client, [1, 2, 3], dict.fromkeys(throttles.RATES))
        wait_until(lambda: not any("rate=" in setting for setting in self.throttles()), "the rates to be gone")

    def throttles(self) -> list[str]:
        """Return all throttle settings of topics and brokers, as "name=value"."""
        printed = "".join(self.run("configs", "--describe", "--entity-type", kind) for kind in ("topics", "brokers"))
        return [line.split()[0] for line in lines(printed) if "throttled" in line]

    @contextlib.contextmanager
    def without_broker_3(self) -> Iterator[None]:
        self.members.kill(3)
        try:
            wait_until(lambda: self.client.node_ids() == [1, 2], "broker 3 to be fenced")
            yield
        finally:
            self.members.start(3)
            wait_until(lambda: self.client.node_ids() == [1, 2, 3], "broker 3 to be back", 120)
            self.client.close()


@pytest.fixture(scope="module", params=soak_after(1, ["ours", "apache_kafka"]))
def running(request: pytest.FixtureRequest) -> Iterator[Three]:
    if request.param == "ours":
        members: Any = testing.Cluster(3, SETTINGS, racks=RACKS)
    else:
        request.getfixturevalue("kafka_jars")
        members = ApacheKafka(3, heap=HEAP, overrides=SETTINGS, racks=RACKS)
    with members:
        first = members.bootstrap_servers.split(",")[0]
        with Cluster(first, "tests") as client:
            yield Three(request.param, first, members=members, client=client)


@pytest.fixture
def three(running: Three, capsys: pytest.CaptureFixture[str]) -> Iterator[Three]:
    """Yield the shared cluster, and delete its topics afterwards, because some commands act on all topics."""
    running.captured = capsys
    yield running
    running.run("topics", "--delete", "--topic", "moved.*", "--if-exists")
    wait_until(lambda: not partition_states(running.client), "the topics to be deleted")


@pytest.fixture(params=["our_tool", "kafkas_tool"])
def tool(request: pytest.FixtureRequest, three: Three) -> Callable[..., list[str]]:
    """Return a function that runs a command with our tool or with Kafka's, and returns its lines."""
    if request.param == "our_tool":
        return lambda *arguments: lines(three.run(*arguments))
    request.getfixturevalue("kafka_jars")
    return lambda name, *arguments: output(theirs(name, three, *arguments))


def plan_file(directory: Path, topic: str, replicas: list[int]) -> tuple[str, str]:
    path = directory / "plan.json"
    path.write_text(json.dumps({"version": 1, "partitions": [{"topic": topic, "partition": 0, "replicas": replicas}]}))
    return "--reassignment-json-file", str(path)


# Raw requests.


@pytest.mark.full
@pytest.mark.parametrize("version", [0, 1])
def test_invalid_reassignments_are_rejected(three: Three, version: int) -> None:
    topic, manual = three.create("1:2"), "The manual partition assignment includes"
    asked = [("absent", [1], 0), (topic, [1], 7), (topic, [], 0), (topic, [2, 2], 0), (topic, [1, 9], 0)]
    assert [three.alter(*case, version) for case in asked] == [
        (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "Unable to find a topic named absent."),
        (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"Unable to find partition {topic}:7."),
        (ErrorCode.INVALID_REPLICA_ASSIGNMENT, f"{manual} an empty replica list."),
        (ErrorCode.INVALID_REPLICA_ASSIGNMENT, f"{manual} the broker 2 more than once."),
        (ErrorCode.INVALID_REPLICA_ASSIGNMENT, f"{manual} broker 9, but no such broker is registered."),
    ]
    assert three.alter(topic, None, 0, version)[0] == ErrorCode.NO_REASSIGNMENT_IN_PROGRESS


def test_the_replication_factor_changes_unless_that_is_forbidden(three: Three) -> None:
    topic = three.create("1:2")
    refusal = three.alter(topic, [1, 2, 3], allow_replication_factor_change=False)
    assert refusal == (ErrorCode.INVALID_REPLICATION_FACTOR, "The replication factor is changed from 2 to 3")
    for target in ([1, 2, 3], [3]):
        assert three.alter(topic, target) == (ErrorCode.NONE, None)
        wait_until(lambda: not three.moves(), "the move to end")
        three.wait_for(topic, target)


def test_reordering_keeps_the_leader_and_dropping_a_replica_raises_the_leader_epoch(three: Three) -> None:
    topic = three.create("1:2:3")
    for target, epoch in (([3, 2, 1], 0), ([2, 1], 1)):
        three.alter(topic, target)
        assert three.moves() == []
        three.wait_for(topic, target)
        state = partition_states(three.client, [topic])[topic, 0]
        assert (state.leader_id, state.leader_epoch) == (1, epoch)
    wait_until(lambda: (topic, 0) not in replica_sizes(log_directories(three.client, 3)), "the dropped log to be deleted")


def test_new_partitions_are_in_both_racks(three: Three) -> None:
    three.run("topics", "--create", "--topic", "moved", "--partitions", "12", "--replication-factor", "2")
    wait_until(lambda: len(three.replicas("moved")) == 12, "the topic to be known")
    assert {frozenset(replicas) for replicas in three.replicas("moved")} == {frozenset({1, 2}), frozenset({1, 3})}


def test_a_cordoned_broker_gets_no_replicas(three: Three) -> None:
    """A cordoned broker keeps the replicas that it has, but gets no new ones."""

    def place_three_replicas() -> int:
        topic = CreatableTopic(name="moved", num_partitions=1, replication_factor=3)
        with Raw(three) as raw:
            return raw.ask(CreateTopicsRequest(topics=[topic], validate_only=True)).topics[0].error_code

    held, uneven = three.create("3:1"), three.create("1,1,1,1,1")
    throttles.alter_brokers(three.client, [3], {"cordoned.log.dirs": "*"})
    try:
        wait_until(lambda: place_three_replicas() == ErrorCode.INVALID_REPLICATION_FACTOR, "the cordon to count")
        wait_until(lambda: log_directories(three.client, 3)[0].is_cordoned, "the broker to report the cordon")
        assert "3 b cordoned 1 1 0 B" in lines(three.run("rebalance"))  # The summary row of broker 3, in rack b.
        assert sorted(three.replicas(uneven)) == [[1], [1], [2], [2], [2]]
        three.run("decommission", "3")
        assert sorted(three.replicas(held)[0]) == [1, 2]
    finally:
        throttles.alter_brokers(three.client, [3], {"cordoned.log.dirs": None})
        wait_until(lambda: place_three_replicas() == ErrorCode.NONE, "the cordon to be lifted")
        wait_until(lambda: not log_directories(three.client, 3)[0].is_cordoned, "the broker to report no cordon")


# kafka-reassign-partitions and `tinykraft reassign-partitions`.


@pytest.mark.full
def test_tool_generates_executes_verifies_and_rolls_back_a_plan(
    three: Three, tool: Callable[..., list[str]], tmp_path: Path
) -> None:
    topic, path = three.create("1", filled=True), tmp_path / "plan.json"
    path.write_text(json.dumps({"version": 1, "topics": [{"topic": topic}]}))
    form = '{"version":1,"partitions":[{"topic":"%s","partition":0,"replicas":[%d],"log_dirs":["%s"]}]}'
    directory = json.dumps(log_directories(three.client, 1)[0].log_dir)[1:-1]  # JSON escapes the backslashes of Windows.
    current, proposed = form % (topic, 1, directory), form % (topic, 2, "any")
    assert tool(TOOL, "--generate", "--topics-to-move-json-file", str(path), "--broker-list", "2") == [
        "Current partition replica assignment",
        current,
        "Proposed partition reassignment configuration",
        proposed,
    ]
    file = "--reassignment-json-file", str(path)
    path.write_text(proposed)
    assert tool(TOOL, "--execute", *file, "--throttle", FAST) == [
        "Current partition replica assignment",
        current,
        "Save this to use as the --reassignment-json-file option during rollback",
        "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed.",
        f"The inter-broker throttle limit was set to {FAST} B/s",
        f"Successfully started partition reassignment for {topic}-0",
    ]
    three.wait_for(topic, [2])
    path.write_text(current)
    tool(TOOL, "--execute", *file)
    three.wait_for(topic, [1])
    complete = [
        "Status of partition reassignment:",
        f"Reassignment of partition {topic}-0 is completed.",
        f"Reassignment of replica {topic}-0-1 completed successfully.",
        "Clearing broker-level throttles on brokers 1,2,3",
        f"Clearing topic-level throttles on topic {topic}",
    ]
    wait_until(lambda: tool(TOOL, "--verify", *file) == complete, "every broker to know of the end")
    wait_until(lambda: not three.throttles(), "the throttles to be gone")
    assert three.run("get-offsets", "--topic", topic) == f"{topic}:0:{RECORDS}\n"


@pytest.mark.full
def test_a_throttled_move_is_listed_described_and_cancelled(three: Three, tool: Callable[..., list[str]], tmp_path: Path) -> None:
    topic = three.create("1:2", filled=True)
    file = plan_file(tmp_path, topic, [1, 3])
    tool(TOOL, "--execute", *file, "--throttle", "1")
    three.wait_for(topic, [1, 3, 2])
    assert tool(TOOL, "--list") == ["Current partition reassignments:", f"{topic}-0: replicas: 1,3,2. adding: 3. removing: 2."]
    assert tool(TOOL, "--verify", *file)[1:] == [f"Reassignment of partition {topic}-0 is still in progress."]
    settings = [f"{throttles.LEADERS}=0:1,0:2", f"{throttles.FOLLOWERS}=0:3", *(f"{rate}=1" for rate in throttles.RATES * 3)]
    wait_until(lambda: sorted(three.throttles()) == sorted(settings), "every broker to know its throttle")
    summary, partition = tool("topics", "--describe", "--topic", topic)
    assert "ReplicationFactor: 2" in summary
    assert "Replicas: 1,3,2 Isr: 1,2 Adding Replicas: 3 Removing Replicas: 2 Elr:" in partition
    assert tool("topics", "--describe", "--under-replicated-partitions") == []
    assert "--additional" in three.run(TOOL, "--execute", *file, status=1)
    assert tool(TOOL, "--cancel", *file)[0] == f"Successfully cancelled partition reassignment for: {topic}-0"
    three.wait_for(topic, [1, 2])
    wait_until(lambda: not three.throttles(), "the throttles to be gone")
    assert tool(TOOL, "--list") == ["No partition reassignments found."]
    difference = f"There is no active reassignment of partition {topic}-0, but replica set is 1,2 rather than 1,3."
    wait_until(lambda: tool(TOOL, "--verify", *file, "--preserve-throttles")[1:] == [difference], "every broker to know")


def test_a_move_is_cancelled_through_a_controller(three: Three, tmp_path: Path) -> None:
    file = plan_file(tmp_path, three.create("1", filled=True), [1, 2])
    three.run(TOOL, "--execute", *file, "--throttle", "1")
    assert main([TOOL, "--bootstrap-controller", three.members.bootstrap_controllers, "--cancel", *file]) == 0
    assert three.moves() == []
    wait_until(lambda: not three.throttles(), "the throttles to be gone")


# `tinykraft rebalance` and `tinykraft decommission`.


@pytest.mark.full
def test_rebalance_spreads_replicas_and_leaders_over_racks(three: Three, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tinykraft.cli.balancing.mover.MOVES_AT_ONCE", 4)
    topic, other = three.create("2,2,2,2,2,2"), three.create("2,2")
    throttles.alter_topics(three.client.any(), {topic: {throttles.LEADERS: "*", throttles.FOLLOWERS: "0:1,5:2"}})
    throttles.alter_brokers(three.client, [1], {throttles.RATES[0]: "7"})
    wait_until(lambda: len(three.throttles()) == 3, "the operator's own throttle")
    by_hand = three.throttles()  # The operator's own settings, which the commands must preserve.
    command = "rebalance", "--topic", topic, "--throttle", FAST, "--replication-factor"
    assert "needs 4 replica(s), but only 3 broker(s)" in three.run(*command, "4", status=1)
    assert "copy 9 replica(s)" in three.run(*command, "2", "--dry-run")
    assert three.replicas(topic) == [[2]] * 6 and three.moves() == []
    assert "100%" in three.run(*command, "2")
    states = partition_states(three.client, [topic]).values()
    assert Counter(broker for state in states for broker in state.replica_nodes) == {1: 6, 2: 3, 3: 3}
    assert Counter(state.leader_id for state in states) == {1: 2, 2: 2, 3: 2}
    assert three.replicas(other) == [[2], [2]]
    assert three.throttles() == by_hand
    assert "Nothing to move." in three.run(*command, "2")
    assert "is not registered" in three.run("decommission", "99", "--throttle", FAST)
    assert three.throttles() == by_hand
    three.remove_rates()


@pytest.mark.full
@pytest.mark.skipif(sys.platform == "win32", reason="Windows cannot send SIGINT to one process")
@pytest.mark.parametrize("name", ["SIGINT", "SIGKILL"])
def test_an_interrupted_rebalance_continues(three: Three, name: str) -> None:
    ending = signal.Signals[name]
    topic = three.create("1,1,1", filled=True)
    throttles.alter_brokers(three.client, [1], {throttles.RATES[0]: "7"})
    wait_until(three.throttles, "the operator's own rate")
    command = [sys.executable, "-m", "tinykraft.cli.main", "rebalance", "--bootstrap-server", three.bootstrap_servers]
    with subprocess.Popen([*command, "--throttle", "1"], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as first:
        try:
            wait_until(three.moves, "the moves to start")
        finally:
            first.send_signal(ending)
        printed = first.communicate(timeout=60)[1]
    assert len(three.moves()) == 2
    wait_until(lambda: len(three.throttles()) == 8, "two lists on the topic and two rates on each broker")
    if ending == signal.SIGINT:
        assert first.returncode == 130 and "Run the command again" in printed
        assert "2 reassignment(s) are in progress" in three.run("rebalance", "--throttle", FAST)
        assert three.throttles() == [f"{throttles.RATES[0]}=7"]
    else:
        # The moves finish while no command is running, and the next command is started without a throttle.
        throttles.alter_brokers(three.client, [1, 2, 3], dict.fromkeys(throttles.RATES, FAST))
        wait_until(lambda: sorted(three.replicas(topic)) == [[1], [2], [3]], "the moves to end")
        assert "Removed the throttle." in three.run("rebalance")
        assert sorted(three.throttles()) == sorted([f"{name}={FAST}" for name in throttles.RATES] * 3)
    assert sorted(three.replicas(topic)) == [[1], [2], [3]]
    # The command has removed the broker settings in which it kept its own state.
    assert "tinykraft.move" not in three.run("configs", "--describe", "--entity-type", "brokers")
    three.remove_rates()


def test_decommission_empties_a_running_broker(three: Three) -> None:
    topic, wide = three.create("3:1,2:3,1:2"), three.create("1:2:3")
    assert f"{wide}-0 needs 3 replica(s), but only 2 broker(s)" in three.run("decommission", "3", status=1)
    assert three.replicas(topic) == [[3, 1], [2, 3], [1, 2]]
    three.run("rebalance", "--topic", wide, "--replication-factor", "2")
    printed = three.run("decommission", "3")
    assert "Broker 3 is empty and still running" in printed and "also a voter" in printed
    assert {broker for replicas in three.replicas(topic) + three.replicas(wide) for broker in replicas} == {1, 2}


@pytest.mark.full
def test_a_dead_broker_stalls_a_move_until_it_is_decommissioned(three: Three) -> None:
    topic, lost = three.create("1:2,3:1"), three.create("3")
    with three.without_broker_3():
        assert three.moves() == []
        assert three.alter(topic, [1, 3]) == (ErrorCode.NONE, None)
        assert three.moves() == [Move([1, 3, 2], [3], [2])]
        assert f"{topic}-0 waits for broker 3, which is down" in three.run("rebalance", "--stall-timeout", "1", status=1)
        assert f"no leader to copy from for {lost}-0" in three.run("decommission", "3", "--throttle", FAST, status=1)
        assert three.moves() == [Move([1, 3, 2], [3], [2])] and not three.throttles()
        three.run("topics", "--delete", "--topic", lost)
        three.wait_for(lost)  # Until the topic has no partitions.
        assert "Broker 3 is empty and unregistered." in three.run("decommission", "3")
        assert three.replicas(topic) == [[1, 2], [2, 1]]
        assert "no such broker is registered" in three.alter(topic, [3])[1]
        three.run("decommission", "3")
