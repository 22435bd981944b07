"""Compares `tinykraft features` with kafka-features.sh while feature levels change, against tinykraft and Apache Kafka.

A feature level is a number in the cluster's metadata that turns on a format or protocol. `ours(tool, target, ...)` runs one of
tinykraft's tools, `theirs` runs Kafka's tool of that name, and `output` asserts success and returns the lines.
"""

import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from peers.apache_kafka import CLUSTER_ID, ApacheKafka, KafkaNode, tool
from repeats import soak_after
from tinykraft.cli import main as cli
from tinykraft.testing import BrokerProcess
from tinykraft.testing.ports import free_ports
from waiting import wait_until

from .conftest import Target
from .test_cli import lines, ours, output, theirs

pytestmark = [pytest.mark.usefixtures("kafka_jars"), pytest.mark.timeout(300)]
ELR = "eligible.leader.replicas.version"
FAILED = "The update failed for all features since the following feature had an error: "


@pytest.fixture(scope="module", params=soak_after(1, ["ours", "apache-kafka"]))
def own_broker(request: pytest.FixtureRequest, kafka_jars: str) -> Iterator[Target]:
    """A broker that no other test has."""
    with BrokerProcess() if request.param == "ours" else ApacheKafka() as broker:
        yield Target(request.param, broker.bootstrap_servers)


def both_tools(target: Target, arguments: str, status: int = 0) -> list[str]:
    """Run both tools, assert that their output is equal except for the epoch, and return it."""
    found = []
    for run in (theirs, ours):
        done = run("features", target, *arguments.split())
        assert done.returncode == status, done.stdout + done.stderr
        found.append(re.sub(r"Epoch: \d+", "Epoch:", done.stdout))
    assert found[0] == found[1]
    return lines(found[0])


def wait_for(target: Target, feature: str, level: int | str) -> None:
    """Wait until the broker reports this finalized level of the feature."""
    row = re.compile(rf"Feature: {feature} .* FinalizedVersionLevel: {level} ")
    wait_until(lambda: any(map(row.match, lines(ours("features", target, "describe").stdout))), f"{feature} {level}")


@pytest.mark.full
def test_feature_levels_can_be_downgraded_and_upgraded(own_broker: Target) -> None:
    row = "Feature: transaction.version SupportedMinVersion: 0 SupportedMaxVersion: 2 FinalizedVersionLevel: 2 Epoch:"
    assert row in both_tools(own_broker, "describe")
    assert both_tools(own_broker, "downgrade --feature transaction.version=1") == ["transaction.version was downgraded to 1."]
    wait_for(own_broker, "transaction.version", 1)
    assert both_tools(own_broker, f"disable --feature {ELR} --feature transaction.version") == [
        f"{ELR} was disabled.",
        "transaction.version was disabled.",
    ]
    wait_for(own_broker, ELR, 0)
    assert both_tools(own_broker, "upgrade --feature transaction.version=2 --dry-run") == [
        "transaction.version can be upgraded to 2."
    ]
    assert both_tools(own_broker, f"upgrade --metadata 4.3 --feature {ELR}=1 --feature transaction.version=2")[1:] == [
        f"{ELR} was upgraded to 1.",
        "metadata.version was upgraded to 30.",
        "transaction.version was upgraded to 2.",
    ]
    wait_for(own_broker, "transaction.version", 2)


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        ("upgrade --feature transaction.version=3", "Local controller 1 only supports versions 0-2"),
        ("upgrade --feature other=1 --dry-run", "Local controller 1 does not support this feature."),
        ("disable --feature other", "Feature other not found."),
        ("upgrade --feature transaction.version=1", "without setting the upgrade type to either safe or unsafe downgrade."),
        ("downgrade --feature metadata.version=29", "because it might delete metadata information."),
        ("downgrade --feature metadata.version=29 --unsafe", "Unsafe metadata downgrade is not supported in this version."),
    ],
)
def test_invalid_feature_update_is_rejected_with_kafkas_reason(own_broker: Target, arguments: str, reason: str) -> None:
    (line,) = both_tools(own_broker, arguments, 1)
    assert FAILED in line
    assert line.endswith(reason)


def test_version_mapping_and_feature_dependencies_match_kafkas_tool(own_broker: Target) -> None:
    for release in ("3.3-IV3", "3.7", "3.9.1", "4.0-IV0", "4.0-IV2", "4.1", "4.2-IV0", "4.3"):
        assert both_tools(own_broker, f"version-mapping --release-version {release}")[0].endswith(f" ({release})")
    assert both_tools(own_broker, "version-mapping")[0] == "metadata.version=30 (4.3-IV0)"
    assert (
        len(
            both_tools(
                own_broker, f"feature-dependencies --feature {ELR}=1 --feature metadata.version=7 --feature kraft.version=1"
            )
        )
        == 4
    )


@pytest.mark.soak
@pytest.mark.parametrize("by", ["tinykraft", "kafka-storage"])
def test_both_brokers_begin_with_the_levels_that_either_tool_has_formatted(tmp_path: Path, by: str) -> None:
    """Each broker is once the `first` to start on the directory. After ours, Kafka must read its metadata and upgrade it."""
    settings = {"process.roles": "broker,controller", "controller.listener.names": "CONTROLLER", "node.id": "1"}
    port, controller_port = free_ports(2)
    controller = f"127.0.0.1:{controller_port}"
    settings |= {
        "controller.quorum.voters": f"1@{controller}",
        "listeners": f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://{controller}",
    }
    broker, kafka = BrokerProcess(settings, tmp_path, port=port), KafkaNode(tmp_path)
    file, target = tmp_path / "server.properties", Target(by, broker.bootstrap_servers)
    file.write_text("".join(f"{name}={value}\n" for name, value in broker.settings.items()))
    arguments = ["format", "-t", CLUSTER_ID, "-c", str(file), "--release-version", "3.6", "--feature", "transaction.version=1"]
    for first in ("Apache Kafka", "ours"):
        shutil.rmtree(broker.data, ignore_errors=True)
        assert (cli.main(arguments) if by == "tinykraft" else tool("storage", *arguments).returncode) == 0
        if first == "ours":
            with broker:
                output(ours("topics", target, "--create", "--topic", "early"))
                wait_for(target, "metadata.version", "3.6-IV2")
                assert output(theirs("features", target, "upgrade", "--release-version", "3.8")) == [
                    "metadata.version was upgraded to 20."
                ]
                assert "does not support this feature" in theirs("features", target, "upgrade", "--release-version", "4.3").stdout
        kafka.start()
        try:
            wait_for(target, "metadata.version", "3.8-IV0" if first == "ours" else "3.6-IV2")
            wait_for(target, "transaction.version", 1)
            assert ("early" in output(ours("topics", target, "--list"))) == (first == "ours")
            output(ours("features", target, "upgrade", "--metadata", "4.3"))
        finally:
            kafka.kill()
