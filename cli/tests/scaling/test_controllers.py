"""Tests of which brokers are restarted when the quorum's voters change, and in which order, with a mock cluster.

A broker becomes a voter of the metadata quorum by restarting with the controller role; `promote` does that. A running process
knows only the controllers of its start (`known_controllers`), so it may need a restart too.
"""

from pathlib import Path
from unittest.mock import Mock

import pytest
from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import Membership
from board_cli.deployment.state import ProcessState
from board_cli.scaling import controllers
from tinykraft_cluster.values import Cluster, Quorum, Voter


@pytest.mark.parametrize(
    ("known", "status", "restarted"),
    [
        pytest.param([1, 2, 3], "ready", [4, 1, 2, 3], id="the successor comes first"),
        pytest.param([1, 2, 3], "restarting", [4, 1, 3], id="the leaving voter is down"),
        pytest.param([1, 2, 3, 4], "ready", [4, 2], id="an earlier controller had the successor's id"),
    ],
)
def test_restarts_when_broker_4_replaces_voter_2(tmp_path: Path, known: list[int], status: str, restarted: list[int]) -> None:
    """`known` is the `known_controllers` of brokers 1 to 3, and `status` is the status of broker 2's process."""
    # The wanted state: initial count, broker ids, controller ids, and the base port of the quorum's addresses.
    Membership(3, (1, 2, 3, 4), (1, 2, 3, 4), 8000, removing=2).save(tmp_path)
    processes = {f"broker-{node}": ProcessState(f"broker-{node}", "ready", known_controllers=known) for node in (1, 2, 3, 4)}
    processes["broker-2"].status, processes["broker-4"].known_controllers = status, [1, 2, 3]
    cluster = Mock(layout=Layout(tmp_path), processes=lambda: processes)
    # The present quorum, with leader 1 and the voters 1 to 3.
    cluster.snapshot_with.return_value = Cluster(quorum=Quorum(1, 1, tuple(Voter(node, 0, 0) for node in (1, 2, 3))))
    controllers.promote(cluster, [4])
    assert [call.args[0] for call in cluster.restart.call_args_list] == [f"broker-{node}" for node in restarted]
