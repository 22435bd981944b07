"""Rolling upgrade test: three brokers of an earlier commit restart on today's code under load, then a feature level is raised.

The feature is `transaction.version`, which the earlier brokers lack, so it can be raised only when all nodes are upgraded.
This tests feature levels, which needs brokers that lack one. A rolling upgrade is promised only from the last release.
`visible` returns the committed values of each partition.
"""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from crash import chaos_load
from crash.chaos_check import settle
from crash.chaos_load import TOPIC, Load
from crash.stepwise import PARTITIONS, Librdkafka, visible
from peers.earlier import Earlier, unpack
from prerequisites import needs_clone
from tinykraft.cli import main as cli
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.testing import Cluster
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from waiting import wait_until

pytestmark = [needs_clone, pytest.mark.soak, pytest.mark.timeout(900)]
UPGRADE = ("features", "upgrade", "--feature", "transaction.version=2")
ORDERS = "orders"


@pytest.fixture(params=["7c3e7dc", "fffcb6d"])  # Git commits from before that feature.
def earlier(request: pytest.FixtureRequest, tmp_path: Path) -> Earlier:
    """Brokers that are started within `earlier()` run the code of that commit."""
    return unpack(request.param, tmp_path)


@pytest.fixture
def cluster(earlier: Earlier) -> Iterator[Cluster]:
    made = Cluster(3)
    with earlier():
        made.__enter__()
    try:
        yield made
    finally:
        made.__exit__(None, None, None)


@pytest.fixture
def run(cluster: Cluster, capsys: pytest.CaptureFixture[str]) -> Callable[..., str]:
    """Return a function that runs a command and returns its exit status and output as one string."""

    def run_command(command: str, *arguments: str, node_id: int = 1) -> str:
        capsys.readouterr()
        status = cli.main([command, "--bootstrap-server", cluster.brokers[node_id].bootstrap_servers, *arguments])
        return " ".join(f"{status}: {''.join(capsys.readouterr())}".split())

    return run_command


def restart(cluster: Cluster, node_id: int) -> None:
    cluster.restart(node_id)
    cluster.wait_until_in_sync()


def transact(cluster: Cluster, value: str, end: str) -> None:
    """Write the value to every partition in one transaction of the producer "upgraded". `end` is "commit" or "abort"."""
    producers = Librdkafka(cluster.bootstrap_servers)
    producers.do("upgraded", "begin")
    for index in range(PARTITIONS):
        producers.do("upgraded", "send", ORDERS, index, value)
    producers.do("upgraded", end)


def test_rolling_upgrade_keeps_data_and_then_allows_raising_the_transaction_version(
    cluster: Cluster, run: Callable[..., str], earlier: Earlier
) -> None:
    for topic, partitions in ((TOPIC, chaos_load.PARTITIONS), (ORDERS, PARTITIONS)):
        assert run("topics", "--create", "--topic", topic, "--partitions", str(partitions)).startswith("0: ")
    assert "restart every node on this release first" in run(*UPGRADE)
    load = Load(cluster.bootstrap_servers)
    load.start()
    try:
        wait_until(lambda: min(load.committed) > 0, "clients write, and the group commits")
        # Upgrade one node. The sort puts the active controller last, so it still runs the old code and must refuse.
        first, *others = sorted(cluster.ids, key=cluster.controller_id().__eq__)
        restart(cluster, first)
        assert run(*UPGRADE, node_id=first).startswith("1: Could not upgrade transaction.version to 2. ")
        with Connections(cluster.brokers[first].bootstrap_servers, "early") as connections:
            request = FindCoordinatorRequest(key_type=1, coordinator_keys=["early"])
            (found,) = connections.any().ask(request, FindCoordinatorResponse).coordinators
        assert found.error_code == ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        assert "has no transactions" in cluster.brokers[first].log_path.read_text()
        for node_id in others:
            restart(cluster, node_id)
        assert "transaction.version SupportedMinVersion: 0 SupportedMaxVersion: 2 FinalizedVersionLevel: 0 " in run(
            "features", "describe"
        )

        # The level can be lowered again, because no transaction has been used yet.
        wait_until(lambda: run(*UPGRADE) == "0: transaction.version was upgraded to 2.", "all controllers have registered")
        # Disable the feature and take one node back to the old code, which blocks the upgrade again.
        printed = run("features", "disable", "--feature", "transaction.version")
        assert printed.startswith("0: transaction.version was disabled. Warning: transaction.version: at level 0,")
        with earlier():
            restart(cluster, first)
        assert f"Broker {first} does not support this feature." in run(*UPGRADE, node_id=others[0])
        restart(cluster, first)

        # With all nodes on today's code, transactions work both before and after the level is raised.
        transact(cluster, "at level 0", "commit")
        wait_until(lambda: run(*UPGRADE) == "0: transaction.version was upgraded to 2.", "all controllers have registered")
        transact(cluster, "aborted", "abort")
        transact(cluster, "at level 2", "commit")
        expected = [["at level 0", "at level 2"]] * PARTITIONS
        wait_until(lambda: visible(cluster.bootstrap_servers, ORDERS) == expected, "the committed records")
        settle(cluster, load)
    finally:
        load.end()


def test_a_voter_of_the_earlier_release_joins_a_new_cluster(earlier: Earlier, capsys: pytest.CaptureFixture[str]) -> None:
    cluster = Cluster(3)
    try:
        cluster.start(1, 2)
        with earlier():
            cluster.start(3)
        assert (
            cli.main(["features", "--bootstrap-server", cluster.brokers[cluster.controller_id()].bootstrap_servers, "describe"])
            == 0
        )
        assert "SupportedMaxVersion: 2 FinalizedVersionLevel: 0 " in " ".join(capsys.readouterr().out.split())
    finally:
        cluster.__exit__(None, None, None)
