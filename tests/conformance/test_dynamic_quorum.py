"""Tests that one KRaft controller can replace another (KIP-853), with Apache Kafka's metadata-quorum tool and with ours.

The two nodes are tinykraft, or one of each kind. `main` is tinykraft's command line, and `tool` runs one of Kafka's tools.
"""

import contextlib
import re
from collections.abc import Iterator
from pathlib import Path
from uuid import UUID

import pytest
from peers.apache_kafka import CLUSTER_ID, KafkaNode, tool
from repeats import soak_after
from tinykraft.cli.main import main
from tinykraft.log.properties import MetaProperties
from tinykraft.testing import BrokerProcess
from tinykraft.testing.ports import free_ports
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages import vote
from tinykraft_wire.protocol.messages.add_raft_voter import AddRaftVoterRequest, Listener
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest
from tinykraft_wire.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest
from tinykraft_wire.protocol.types import uuid_to_base64
from waiting import wait_until

from .conftest import Target
from .raw import Raw

WAIT_S = 120
OTHER_DIRECTORY = UUID(int=500)


class Node:
    """A broker and controller in one process, which `tinykraft format` has formatted.

    `kind` is "ours" or "apache_kafka". `join` is the address of an existing controller; without it the node is the only voter.
    """

    def __init__(self, kind: str, node_id: int, directory: Path, join: str = "") -> None:
        port, self.controller_port = free_ports(2)
        self.kind, self.server, self.controller = kind, f"127.0.0.1:{port}", f"127.0.0.1:{self.controller_port}"
        settings = {
            "node.id": str(node_id),
            "process.roles": "broker,controller",
            "controller.listener.names": "CONTROLLER",
            "listeners": f"PLAINTEXT://{self.server},CONTROLLER://{self.controller}",
            "controller.quorum.voters": "",
            "controller.quorum.bootstrap.servers": join or self.controller,
            # The second node gets the voters from a snapshot.
            "metadata.log.max.record.bytes.between.snapshots": "500",
            "metadata.max.retention.bytes": "1",
        }
        directory.mkdir()
        ours = BrokerProcess(settings, directory, port=port)
        self.process = ours if kind == "ours" else KafkaNode(directory, heap="256m")
        self.file = str(directory / "server.properties")
        Path(self.file).write_text("".join(f"{name}={value}\n" for name, value in ours.settings.items()))
        # -N is --no-initial-controllers, and -s is --standalone.
        assert main(["format", "-t", CLUSTER_ID, "-c", self.file, "--release-version", "4.3", "-N" if join else "-s"]) == 0
        self.directory_id = MetaProperties.parse((ours.data / MetaProperties.FILE).read_bytes(), "").directory_id

    @contextlib.contextmanager
    def running(self) -> Iterator["Node"]:
        self.process.start()
        try:
            wait_until(lambda: main(["topics", "--bootstrap-server", self.server, "--list"]) == 0, "the node serves", WAIT_S)
            yield self
        finally:
            self.process.kill()


def check_refusals(node: Node) -> None:
    """Assert that invalid voter changes are rejected. `node` is node 1 and the only voter."""
    listeners = [Listener(name="CONTROLLER", host="127.0.0.1", port=node.controller_port)]
    usual = {"cluster_id": None, "voter_id": 1, "voter_directory_id": OTHER_DIRECTORY}
    refusals = [
        (AddRaftVoterRequest(**usual, timeout_ms=30_000, listeners=listeners), ErrorCode.DUPLICATE_VOTER),
        (AddRaftVoterRequest(**usual, timeout_ms=30_000), ErrorCode.INVALID_REQUEST),
        (AddRaftVoterRequest(**usual | {"voter_id": 9}, timeout_ms=30_000, listeners=listeners), ErrorCode.REQUEST_TIMED_OUT),
        (RemoveRaftVoterRequest(**usual), ErrorCode.VOTER_NOT_FOUND),
        (RemoveRaftVoterRequest(**usual | {"voter_directory_id": node.directory_id}), ErrorCode.VOTER_NOT_FOUND),
        (RemoveRaftVoterRequest(**usual | {"cluster_id": "another"}), ErrorCode.INCONSISTENT_CLUSTER_ID),
    ]
    with Raw(Target(node.kind, node.controller)) as raw:
        assert [raw.ask(request).error_code for request, _ in refusals] == [code for _, code in refusals]
        versions = raw.ask(ApiVersionsRequest(client_software_name="test", client_software_version="1"))
        assert {feature.name: feature.max_version_level for feature in versions.finalized_features}["kraft.version"] == 1
        ballot = vote.PartitionData(replica_epoch=1, replica_id=9, voter_directory_id=OTHER_DIRECTORY, pre_vote=True)
        response = raw.ask(
            vote.VoteRequest(voter_id=1, topics=[vote.TopicData(topic_name="__cluster_metadata", partitions=[ballot])])
        )
        assert response.topics[0].partitions[0].error_code == ErrorCode.INVALID_VOTER_KEY


@pytest.mark.full
@pytest.mark.usefixtures("kafka_jars")
@pytest.mark.parametrize("kinds", soak_after(1, ["ours-ours", "apache_kafka-ours", "ours-apache_kafka"]))
def test_a_new_controller_replaces_the_first(tmp_path: Path, capsys: pytest.CaptureFixture[str], kinds: str) -> None:
    first = Node(kinds.partition("-")[0], 1, tmp_path / "1")
    second = Node(kinds.partition("-")[2], 2, tmp_path / "2", first.controller)
    server = ("--bootstrap-server", second.server)

    def ours(*arguments: str) -> str:
        capsys.readouterr()
        assert main(["metadata-quorum", *server, *arguments]) == 0
        return capsys.readouterr().out

    def theirs(*arguments: str) -> str:
        done = tool("metadata-quorum", *server, *arguments)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def removal(node_id: int, node: Node) -> list[str]:
        return ["remove-controller", "-i", str(node_id), "-d", uuid_to_base64(node.directory_id)]

    addition = ("--command-config", second.file, "add-controller")
    with first.running():
        check_refusals(first)
        with second.running():
            # Both tools add and remove node 2, and must print the same.
            assert (ours(*addition) + ours(*removal(2, second))).split() == (
                theirs(*addition) + theirs(*removal(2, second))
            ).split()
            ours(*addition)
            # With node 2 added again, remove node 1. Node 2 must lead, also after a restart without node 1.
            ours(*removal(1, first))
            wait_until(lambda: re.search(r"LeaderId: +2", ours("describe", "--status")), "node 2 leads", WAIT_S)
    with second.running():
        directory = uuid_to_base64(second.directory_id)
        voters = f'[{{"id": 2, "directoryId": "{directory}", "endpoints": ["CONTROLLER://{second.controller}"]}}]'
        assert voters in ours("describe", "--status")
