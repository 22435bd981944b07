"""Starts misconfigured brokers ("misfits") beside a real cluster, and checks their errors and that the cluster is unharmed.

Each message must name the wrong setting and how to fix it. Settings that are invalid by themselves are tested in
`broker/tests/config`.
"""

import os
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from tinykraft.testing import Cluster
from tinykraft.testing.ports import free_ports
from tinykraft.testing.settings import HOST
from waiting import wait_until

BROKER = (sys.executable, "-m", "tinykraft.cli.main")
END_SECONDS = 60
QUIET = {"log_level": 0}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(3, directory=tmp_path_factory.mktemp("cluster")) as made:
        admin = AdminClient({"bootstrap.servers": made.bootstrap_servers, **QUIET})
        for future in admin.create_topics([NewTopic("t", 3, 3)]).values():
            future.result(END_SECONDS)
        yield made


@dataclass
class Misfit:
    """A `tinykraft start` process whose settings do not fit the cluster."""

    process: "subprocess.Popen[bytes]"
    output: Path

    def says(self, *words: str) -> bool:
        text = self.output.read_text()
        return all(word in text for word in words)

    def end(self) -> int:
        """Wait until the process exits, and return its status."""
        return self.process.wait(END_SECONDS)


def cluster_id_of(cluster: Cluster) -> str:
    lines = (cluster.brokers[1].data / "meta.properties").read_text().splitlines()
    return next(line.removeprefix("cluster.id=") for line in lines if line.startswith("cluster.id="))


def voters(cluster: Cluster) -> list[str]:
    """Return the cluster's `controller.quorum.voters` as a list of id@host:port."""
    return cluster.brokers[1].settings["controller.quorum.voters"].split(",")


@contextmanager
def started(directory: Path, settings: Mapping[str, str], cluster_id: str) -> Iterator[Misfit]:
    """Start a misfit on free ports. `{controller}` in a setting is replaced by its controller address."""
    client, controller = (f"{HOST}:{port}" for port in free_ports(2))
    given = {
        "log.dirs": str(directory / "data"),
        "listeners": f"PLAINTEXT://{client},CONTROLLER://{controller}",
        "initial.broker.registration.timeout.ms": "2000",
    } | {name: value.format(controller=controller) for name, value in settings.items()}
    overrides = [word for name, value in given.items() for word in ("--override", f"{name}={value}")]
    output = directory / "output"
    with output.open("wb") as file:
        environment = {**os.environ, "CLUSTER_ID": cluster_id}
        process = subprocess.Popen([*BROKER, "start", *overrides], stdout=file, stderr=file, env=environment)
    try:
        yield Misfit(process, output)
    finally:
        process.kill()
        process.wait()


def assert_unharmed(cluster: Cluster) -> None:
    """Assert that all three brokers are in sync and acknowledge writes."""
    assert all(broker.running for broker in cluster.brokers.values())
    cluster.wait_until_in_sync()
    failures: list[object] = []
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "acks": "all", **QUIET})
    for partition in range(3):
        producer.produce("t", b"x", partition=partition, on_delivery=lambda error, _: failures.append(error) if error else None)
    assert producer.flush(END_SECONDS) == 0
    assert failures == []


def test_broker_with_a_duplicate_node_id_exits(cluster: Cluster, tmp_path: Path) -> None:
    follower = next(node_id for node_id in cluster.ids if node_id != cluster.controller_id())
    settings = {"node.id": str(follower), "controller.quorum.voters": ",".join(voters(cluster))}
    with started(tmp_path, settings, cluster_id_of(cluster)) as misfit:
        assert misfit.end() == 1
        assert misfit.says(f"another broker with node.id={follower} is registered; give this one an id of its own")
    assert_unharmed(cluster)


def test_broker_with_the_active_controllers_id_logs_the_conflict(cluster: Cluster, tmp_path: Path) -> None:
    """The voters name their leader by its id. The misfit has that id itself, so it cannot even try to register."""
    leader = cluster.controller_id()
    settings = {"node.id": str(leader), "controller.quorum.voters": ",".join(voters(cluster))}
    with started(tmp_path, settings, cluster_id_of(cluster)) as misfit:
        messages = (f"follows another node with node.id={leader}", "give this one an id of its own")
        wait_until(lambda: misfit.says(*messages), "it says that another one has its id")
    assert_unharmed(cluster)


def test_node_missing_from_the_other_voter_lists_logs_the_mismatch(cluster: Cluster, tmp_path: Path) -> None:
    settings = {"node.id": "4", "controller.quorum.voters": ",".join([*voters(cluster), "4@{controller}"])}
    with started(tmp_path, settings, cluster_id_of(cluster)) as misfit:
        messages = ("node 4 is not among the voters 1, 2, 3", "make controller.quorum.voters the same on all nodes")
        wait_until(lambda: misfit.says(*messages), "it says that the others do not know it")
    assert_unharmed(cluster)


def test_voter_addresses_with_wrong_ids_are_logged(cluster: Cluster, tmp_path: Path) -> None:
    # The addresses of two real voters, under the wrong ids 7 and 8.
    others = [f"{number}@{voter.partition('@')[2]}" for number, voter in enumerate(voters(cluster)[:2], 7)]
    settings = {"node.id": "4", "controller.quorum.voters": ",".join([*others, "4@{controller}"])}
    with started(tmp_path, settings, cluster_id_of(cluster)) as misfit:
        messages = ("node 7 at", "node 8 at", "it has another node.id; correct the address in controller.quorum.voters")
        wait_until(lambda: misfit.says(*messages), "it says which addresses are wrong")
    assert_unharmed(cluster)


def test_controller_that_is_not_a_voter_exits(cluster: Cluster, tmp_path: Path) -> None:
    with started(
        tmp_path, {"node.id": "4", "controller.quorum.voters": ",".join(voters(cluster))}, cluster_id_of(cluster)
    ) as misfit:
        assert misfit.end() == 1
        assert misfit.says("node.id=4 is not among the nodes 1, 2, 3 of controller.quorum.voters")


def test_node_with_another_cluster_id_logs_the_mismatch(cluster: Cluster, tmp_path: Path) -> None:
    other = subprocess.run([*BROKER, "random-uuid"], check=True, capture_output=True, text=True).stdout.strip()
    settings = {"node.id": "4", "controller.quorum.voters": ",".join([*voters(cluster), "4@{controller}"])}
    with started(tmp_path, settings, other) as misfit:
        messages = ("it belongs to another cluster; give all nodes the same CLUSTER_ID",)
        wait_until(lambda: misfit.says(*messages), "it says that the others are of another cluster")
    assert_unharmed(cluster)


def test_broker_on_the_directory_of_another_node_exits(cluster: Cluster, tmp_path: Path) -> None:
    quorum = ",".join([*voters(cluster)[1:], "4@{controller}", "5@{controller}"])
    with started(tmp_path, {"node.id": "4", "controller.quorum.voters": quorum}, cluster_id_of(cluster)) as first:
        wait_until(lambda: first.says("formatted the empty directory"), "the directory is formatted")
    with started(tmp_path, {"node.id": "5", "controller.quorum.voters": quorum}, cluster_id_of(cluster)) as misfit:
        assert misfit.end() == 1
        assert misfit.says(f"{tmp_path / 'data'} belongs to node 4, but node.id is 5: correct node.id")
