"""Tests the BrokerHeartbeat handler: fencing, unfencing and shutting down a broker, and rejecting unknown ones."""

from typing import Any

import pytest
from tinykraft_wire.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest

from ..world import Node, codes
from .brokers import enter, heartbeat, register


def flags(response: Any) -> tuple[bool, bool, bool]:
    return response.is_caught_up, response.is_fenced, response.should_shut_down


@pytest.mark.parametrize("version", range(3))
def test_every_version_fences_unfences_and_shuts_down(node: Node, version: int) -> None:
    epoch = register(node, 2)
    assert flags(heartbeat(node, 2, epoch, version, current_metadata_offset=0)) == (False, True, False)
    assert flags(heartbeat(node, 2, epoch, version, want_fence=True)) == (True, True, False)
    assert flags(heartbeat(node, 2, epoch, version)) == (True, False, False)
    assert not node.services.metadata.image.brokers[2].fenced
    assert flags(heartbeat(node, 2, epoch, version, want_shut_down=True)) == (True, True, True), (
        "without partitions it may stop at once"
    )
    assert node.services.metadata.image.brokers[2].fenced


def test_heartbeat_without_changes_does_not_wait_for_the_disk(node: Node) -> None:
    epoch = enter(node, 2)
    node.send(BrokerHeartbeatRequest(broker_id=2, broker_epoch=epoch, want_fence=True), listener="CONTROLLER")
    request = BrokerHeartbeatRequest(broker_id=2, broker_epoch=epoch, current_metadata_offset=0, want_fence=True)
    assert len(node.send(request, listener="CONTROLLER").answers) == 1


@pytest.mark.parametrize(("broker_id", "difference"), [(2, -1), (2, 1), (3, 0)])
def test_stale_or_unknown_broker_is_rejected(node: Node, broker_id: int, difference: int) -> None:
    epoch = enter(node, 2)
    response = heartbeat(node, broker_id, epoch + difference)
    assert (codes([response]), response.is_fenced) == (["STALE_BROKER_EPOCH"], True)
    assert not node.services.metadata.image.brokers[2].fenced


def test_inactive_controller_returns_not_controller(node: Node) -> None:
    epoch = enter(node, 2)
    node.broker.controller.stop()
    assert codes([heartbeat(node, 2, epoch)]) == ["NOT_CONTROLLER"]


def test_heartbeat_marks_the_connection_as_a_peer(node: Node) -> None:
    """A peer is another node of the cluster. The failure detector is alerted when a peer's connection closes."""
    peers: list[int] = []
    request = BrokerHeartbeatRequest(broker_id=2, broker_epoch=enter(node, 2))
    node.send(request, listener="CONTROLLER", peers=peers)
    assert peers == [2]
