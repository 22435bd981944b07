"""Tests of the Helm hook that empties surplus brokers before an upgrade, with a fake cluster. tests/kubernetes uses real ones.

A broker's id is its pod's ordinal. A cordoned broker gets no new replicas, and `decommission` moves its replicas away. A fenced
broker is down, and an empty `Cluster()` snapshot means that no broker responds.
"""

from pathlib import Path

import pytest
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.kubernetes import brokers
from board_cli.scaling.running import RunningCluster
from tinykraft_cluster.values import Broker, Cluster


def commands_to_keep_three(monkeypatch: pytest.MonkeyPatch, cluster: Cluster, pods: int) -> list[str]:
    """Scale down to brokers 0 to 2 while `pods` pods exist, and return the admin commands that would have run."""
    commands: list[str] = []
    monkeypatch.setattr(RunningCluster, "snapshot", lambda self: cluster)
    monkeypatch.setattr(RunningCluster, "_run", lambda self, *words, is_quiet: commands.append(" ".join(words)))
    monkeypatch.setattr(brokers, "_has_pod", lambda broker_id: broker_id < pods)
    brokers.empty_surplus(Layout(Path("/data")), 3, None)
    return commands


def test_surplus_brokers_are_cordoned_first_and_emptied_even_if_they_are_down(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster(brokers={node: Broker(node, "broker", 9092, fenced=node == 3) for node in range(5)})
    assert commands_to_keep_three(monkeypatch, cluster, pods=5) == [
        "configs --alter --entity-type=brokers --entity-name=4 --add-config=cordoned.log.dirs=*",
        "decommission 3",
        "decommission 4",
    ]


def test_a_cluster_that_is_down_can_be_upgraded_but_not_shrunk(monkeypatch: pytest.MonkeyPatch) -> None:
    assert commands_to_keep_three(monkeypatch, Cluster(), pods=3) == []
    with pytest.raises(CliError, match="broker 3 cannot be emptied"):
        commands_to_keep_three(monkeypatch, Cluster(), pods=4)
