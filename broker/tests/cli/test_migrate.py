"""`tinykraft migrate check`: what it finds in a cluster of ours, and in the settings of the nodes."""

from pathlib import Path

import pytest
from tinykraft.cli.migrate import _others, _out_of_sync, _stand_still
from tinykraft_wire.protocol.messages.describe_configs import DescribeConfigsResourceResult
from tinykraft_wire.protocol.messages.metadata import (
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)

from .conftest import MakeTopic, Run

WHOLE = """process.roles=broker,controller
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.quorum.voters=1@localhost:9093
node.id=1
log.dirs=/data
"""


@pytest.mark.parametrize("back", [[], ["--back"]])
def test_nothing_stands_in_the_way_of_a_healthy_cluster(run: Run, make_topic: MakeTopic, tmp_path: Path, back: list[str]) -> None:
    make_topic()
    file = tmp_path / "server.properties"
    file.write_text(WHOLE)
    found = run("migrate", "check", "--config", str(file), *back)
    assert (found.status, found.err) == (0, "")
    if back:
        assert found.lines[-1] == "done: every node is tinykraft"
    else:
        assert found.lines[-2].startswith("order: 1 ")
        assert found.lines[-1].startswith("next: stop node 1, start Apache Kafka ")


@pytest.mark.parametrize(
    ("text", "missing"),
    [
        (
            "node.id=1\ncontroller.quorum.voters=1@localhost:9093\n",
            ["process.roles", "listeners", "controller.listener.names", "log.dirs"],
        ),
        (
            WHOLE.replace("PLAINTEXT://localhost", "INTERNAL://").replace("log.dirs", "log.dir"),
            ["advertised.listeners", "listener.security.protocol.map", "inter.broker.listener.name"],
        ),
    ],
)
def test_a_file_that_apache_kafka_does_not_understand_alike(run: Run, tmp_path: Path, text: str, missing: list[str]) -> None:
    file = tmp_path / "server.properties"
    file.write_text(text)
    found = run("migrate", "check", "--config", str(file))
    assert found.status == 1
    assert [line.split(" lacks ")[1].split(",")[0] for line in found.lines if " lacks " in line] == missing


def test_a_default_of_groups_with_which_apache_kafka_does_not_start(run: Run, tmp_path: Path) -> None:
    file = tmp_path / "server.properties"
    file.write_text(WHOLE + "group.consumer.heartbeat.interval.ms=500\n")
    found = run("migrate", "check", "-c", str(file))
    assert found.status == 1
    assert found.lines[1].endswith("=500 also needs group.consumer.min.heartbeat.interval.ms=500")


def test_a_file_that_this_broker_does_not_understand(run: Run, tmp_path: Path) -> None:
    file = tmp_path / "server.properties"
    file.write_text(WHOLE + "authorizer.class.name=org.example.Own\n")
    found = run("migrate", "check", "--back", "-c", str(file))
    assert found.status == 1
    assert any(f"{file}: authorizer.class.name=org.example.Own is not supported" in line for line in found.lines)


def metadata(isr: list[int]) -> MetadataResponse:
    partition = MetadataResponsePartition(partition_index=0, leader_id=isr[0], replica_nodes=[1, 2, 3], isr_nodes=isr)
    return MetadataResponse(
        brokers=[MetadataResponseBroker(node_id=one) for one in isr],
        topics=[MetadataResponseTopic(name="t", partitions=[partition])],
    )


def test_who_is_missing_is_waited_for() -> None:
    missing, behind = _out_of_sync(metadata([1, 2]), [1, 2, 3])
    assert missing.startswith("node 3 is not running")
    assert "t-0" in behind
    assert not list(_out_of_sync(metadata([1, 2, 3]), [1, 2, 3]))


@pytest.mark.parametrize("minimum", ["2", "3"])
def test_a_topic_that_cannot_do_without_a_node_is_named(minimum: str) -> None:
    setting = DescribeConfigsResourceResult(name="min.insync.replicas", value=minimum)
    found = list(_stand_still(metadata([1, 2, 3]), {"t": [setting]}))
    assert [text.partition(" ")[0] for text in found] == (["t"] if minimum == "3" else [])


def test_what_this_broker_does_not_have() -> None:
    (other,) = _others(metadata([1, 2, 3]), [1, 2])
    assert other.startswith("node 3 ")
