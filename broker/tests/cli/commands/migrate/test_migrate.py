"""Tests the problems that `tinykraft migrate check` finds in a tinykraft cluster and in its nodes' properties files.

The command checks whether the nodes can be replaced one at a time by Apache Kafka, or with `--back` by tinykraft, and prints the
order and the next step. `Cluster` starts a separate cluster of real processes.
"""

from pathlib import Path

import pytest
from tinykraft.cli import main as cli
from tinykraft.cli.commands.migrate.migrate import _out_of_sync, _unwritable_during_restart
from tinykraft.cli.commands.migrate.migrate_controllers import lagging_controllers
from tinykraft.testing import Cluster
from tinykraft_wire.protocol.messages.describe_configs import DescribeConfigsResourceResult
from tinykraft_wire.protocol.messages.describe_quorum import ReplicaState, ResponsePartitionData
from tinykraft_wire.protocol.messages.metadata import (
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)
from waiting import wait_until

from ...conftest import MakeTopic, Run

# A complete server.properties, which both kinds of broker accept.
WHOLE = """process.roles=broker,controller
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.quorum.voters=1@localhost:9093
node.id=1
log.dirs=/data
"""


@pytest.mark.parametrize("back", [[], ["--back"]])
def test_healthy_cluster_has_no_problems(run: Run, make_topic: MakeTopic, tmp_path: Path, back: list[str]) -> None:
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
def test_settings_that_apache_kafka_requires_are_reported_if_missing(
    run: Run, tmp_path: Path, text: str, missing: list[str]
) -> None:
    file = tmp_path / "server.properties"
    file.write_text(text)
    found = run("migrate", "check", "--config", str(file))
    assert found.status == 1
    assert [line.split(" lacks ")[1].split(",")[0] for line in found.lines if " lacks " in line] == missing


def test_group_default_outside_apache_kafkas_bounds_is_reported(run: Run, tmp_path: Path) -> None:
    file = tmp_path / "server.properties"
    file.write_text(WHOLE + "group.consumer.heartbeat.interval.ms=500\n")
    found = run("migrate", "check", "-c", str(file))
    assert found.status == 1
    assert found.lines[1].endswith("=500 also needs group.consumer.min.heartbeat.interval.ms=500")


# The validating handler is commented out, set for all listeners, or set for this listener. Only the last counts.
@pytest.mark.parametrize(("prefix", "status"), [("#", 1), ("", 1), ("listener.name.plaintext.oauthbearer.", 0)])
@pytest.mark.ci
def test_listener_that_would_accept_unsigned_tokens_on_apache_kafka_is_reported(
    run: Run, tmp_path: Path, prefix: str, status: int
) -> None:
    handler = (
        "sasl.server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"
    )
    file = tmp_path / "server.properties"
    file.write_text(
        f"{WHOLE}listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n"
        f"sasl.enabled.mechanisms=OAUTHBEARER\nsasl.oauthbearer.jwks.endpoint.url=file:/keys\n{prefix}{handler}\n"
    )
    found = run("migrate", "check", "-c", str(file))
    assert found.status == found.out.count(f"unsigned token: add listener.name.plaintext.oauthbearer.{handler}") == status


def test_setting_that_tinykraft_does_not_support_is_reported(run: Run, tmp_path: Path) -> None:
    file = tmp_path / "server.properties"
    file.write_text(WHOLE + "authorizer.class.name=org.example.Own\n")
    found = run("migrate", "check", "--back", "-c", str(file))
    assert found.status == 1
    assert any(f"{file}: authorizer.class.name=org.example.Own is not supported" in line for line in found.lines)


def metadata(isr: list[int]) -> MetadataResponse:
    """Return the metadata of a partition on brokers 1 to 3, of which only those in `isr` are running."""
    partition = MetadataResponsePartition(partition_index=0, leader_id=isr[0], replica_nodes=[1, 2, 3], isr_nodes=isr)
    return MetadataResponse(
        brokers=[MetadataResponseBroker(node_id=node_id) for node_id in isr],
        topics=[MetadataResponseTopic(name="t", partitions=[partition])],
    )


def test_stopped_broker_and_under_replicated_partition_are_reported() -> None:
    missing, behind = _out_of_sync(metadata([1, 2]), [1, 2, 3])
    assert missing.startswith("node 3 is not running")
    assert "t-0" in behind
    assert not list(_out_of_sync(metadata([1, 2, 3]), [1, 2, 3]))


@pytest.mark.parametrize("minimum", ["2", "3"])
def test_topic_that_rejects_writes_during_a_restart_is_reported(minimum: str) -> None:
    setting = DescribeConfigsResourceResult(name="min.insync.replicas", value=minimum)
    found = list(_unwritable_during_restart(metadata([1, 2, 3]), {"t": [setting]}))
    assert [text.partition(" ")[0] for text in found] == (["t"] if minimum == "3" else [])


@pytest.mark.parametrize("quorum", ["voters=2@localhost:9093", "bootstrap.servers=localhost:9093"])
@pytest.mark.parametrize(
    "role",
    [
        "node.id=1\nprocess.roles=broker\nlisteners=PLAINTEXT://localhost:9092",
        "node.id=2\nprocess.roles=controller\nlisteners=CONTROLLER://localhost:9093",
    ],
    ids=["broker", "controller"],
)
@pytest.mark.ci
def test_config_of_a_single_role_node_passes_in_both_directions(run: Run, tmp_path: Path, role: str, quorum: str) -> None:
    file = tmp_path / "server.properties"
    file.write_text(
        f"{role}\ncontroller.quorum.{quorum}\ncontroller.listener.names=CONTROLLER\nlog.dirs={tmp_path.as_posix()}/data\n"
    )
    for back in ([], ["--back"]):
        found = run("migrate", "check", "-c", str(file), *back)
        assert found.status == 0, found.out


def test_lagging_controllers_are_reported() -> None:
    times = {1: 60_000, 2: 59_500, 3: 50_000, 4: -1}  # When each voter last caught up, in ms; -1 is never.
    voters = [ReplicaState(replica_id=node_id, last_caught_up_timestamp=at_ms) for node_id, at_ms in times.items()]
    found = lagging_controllers(ResponsePartitionData(leader_id=1, current_voters=voters), times)
    assert [text.partition(" is behind")[0] for text in found] == ["controller 3", "controller 4"]


@pytest.mark.full
def test_separate_controllers_move_too_and_must_run(capsys: pytest.CaptureFixture[str]) -> None:
    with Cluster(1, controllers=3) as cluster:

        def says(status: int, text: str, *back: str) -> bool:
            """Run the check, and return whether it exits with `status` and prints `text`."""
            found = cli.main(["migrate", "check", "--bootstrap-server", cluster.bootstrap_servers, *back])
            return text in capsys.readouterr().out and found == status

        def order() -> list[int]:
            """Return the node ids in the expected order of migration: the active controller comes last."""
            return sorted([1, 2, 3, 4], key=cluster.controller_id().__eq__)

        wait_until(lambda: says(0, f"order: {', '.join(map(str, order()))} "), "all nodes are named")
        wait_until(lambda: says(0, "done: every node is tinykraft", "--back"), "the controllers are recognized")
        victim = order()[1]
        cluster.kill(victim)
        wait_until(lambda: says(1, f"fix first: controller {victim}: "), "the controller is missed")
