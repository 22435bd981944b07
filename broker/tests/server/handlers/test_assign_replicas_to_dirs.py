"""Tests the AssignReplicasToDirs handler, with which a broker reports its log directories to the controller."""

from tinykraft_wire.protocol.messages.assign_replicas_to_dirs import AssignReplicasToDirsRequest

from ..world import Node, codes
from .brokers import enter


def test_only_the_current_broker_epoch_is_accepted(node: Node) -> None:
    epoch = enter(node, 2)
    asked = [AssignReplicasToDirsRequest(broker_id=2, broker_epoch=claimed) for claimed in (epoch, epoch + 1)]
    assert codes([node.ask(request, 0, listener="CONTROLLER") for request in asked]) == ["NONE", "STALE_BROKER_EPOCH"]
