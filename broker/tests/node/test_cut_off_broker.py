"""Tests that a broker that is cut off from the other nodes does not keep its clients from finding them.

An isolated broker closes the connection on FindCoordinator (`RequestFailed`), so that the client asks another broker.
"""

import pytest
from tinykraft_wire.client.exchange import RequestFailed
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic

from .machines import Machines

pytestmark = pytest.mark.ci
FIND = FindCoordinatorRequest(coordinator_keys=["readers"])
SESSION_MS = 9000  # broker.session.timeout.ms


def cut_off(machines: Machines, node_id: int, *others: int) -> None:
    """Drop all traffic from a node to the others, and let a whole broker session pass."""
    for other in others:
        machines.wires.part(machines[node_id].host, machines[other].host)
    machines.run(SESSION_MS)


def test_isolated_broker_disconnects_find_coordinator_until_it_is_back(machines: Machines) -> None:
    cut_off(machines, 1, 2, 3)
    assert isinstance(machines.ask(1, FIND), RequestFailed)
    assert isinstance(machines.ask(2, FIND), FindCoordinatorResponse)
    machines.wires.heal()  # End the network partition.
    machines.run(SESSION_MS)
    assert isinstance(machines.ask(1, FIND), FindCoordinatorResponse)


def test_isolated_broker_keeps_naming_leaders_that_it_cannot_reach(machines: Machines) -> None:
    machines.create("led-by-2", replicas=(2, 3, 1))
    cut_off(machines, 1, 2, 3)
    for _ in range(20):
        request = MetadataRequest(topics=[MetadataRequestTopic(name="led-by-2")])
        assert machines.ask(1, request).topics[0].partitions[0].leader_id == 2
        machines.run(500)


@pytest.mark.full
def test_a_broker_that_reaches_one_other_node_names_coordinators(machines: Machines) -> None:
    cut_off(machines, 1, 2)
    assert isinstance(machines.ask(1, FIND), FindCoordinatorResponse)


def test_a_broker_whose_peers_refuse_connections_names_coordinators(machines: Machines) -> None:
    machines[2].kill()
    machines[3].kill()
    machines.run(SESSION_MS)
    assert isinstance(machines.ask(1, FIND), FindCoordinatorResponse)
