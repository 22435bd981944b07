"""Helpers that register fake brokers with a test node's controller, and send their heartbeats."""

from typing import Any

from tinykraft.metadata.records import SUPPORTED_FEATURES
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from tinykraft_wire.protocol.messages.broker_registration import BrokerRegistrationRequest, Feature, Listener
from tinykraft_wire.protocol.types import UUID

from ..world import Node

FEATURES = {name: highest for name, (_, highest) in SUPPORTED_FEATURES.items()}


def registration(node: Node, broker_id: int, **changes: Any) -> BrokerRegistrationRequest:
    """Build a valid registration request."""
    fields: dict[str, Any] = {
        "broker_id": broker_id,
        "cluster_id": node.services.cluster_id,
        "incarnation_id": UUID(int=broker_id),
        "listeners": [Listener(name="PLAINTEXT", host=f"b{broker_id}", port=9092)],
        "features": [Feature(name=name, max_supported_version=level) for name, level in FEATURES.items()],
        "log_dirs": [UUID(int=1000 + broker_id)],
    }
    return BrokerRegistrationRequest(**fields | changes)


def register(node: Node, broker_id: int, version: int = 4) -> int:
    """Register a broker and return its epoch."""
    response = node.ask(registration(node, broker_id), version, listener="CONTROLLER")
    assert response.error_code == ErrorCode.NONE, response
    return int(response.broker_epoch)


def heartbeat(node: Node, broker_id: int, epoch: int, version: int = 2, **overrides: Any) -> Any:
    """Send a heartbeat of a broker that has caught up with the metadata, and return the response."""
    fields = {"current_metadata_offset": node.services.metadata.image.offset} | overrides
    request = BrokerHeartbeatRequest(broker_id=broker_id, broker_epoch=epoch, **fields)
    return node.ask(request, version, listener="CONTROLLER")


def enter(node: Node, broker_id: int) -> int:
    """Register and unfence a broker, and return its epoch."""
    epoch = register(node, broker_id)
    assert not heartbeat(node, broker_id, epoch).is_fenced
    return epoch
