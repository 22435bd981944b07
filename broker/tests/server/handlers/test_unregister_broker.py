"""Tests the UnregisterBroker handler on both listeners: known and unknown brokers, and the timeout without a controller."""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.unregister_broker import UnregisterBrokerRequest

from ..world import Node
from .brokers import register


@pytest.mark.parametrize("listener", ["PLAINTEXT", "CONTROLLER"])
def test_broker_is_unregistered_and_the_response_waits_for_the_commit(node: Node, listener: str) -> None:
    register(node, 2)
    asked = node.send(UnregisterBrokerRequest(broker_id=2), listener=listener)
    assert asked.answers == [], "the response waits for the commit"
    node.until(lambda: bool(asked.answers))
    assert asked.answers[0].error_code == ErrorCode.NONE  # type: ignore[attr-defined]
    assert list(node.services.metadata.image.brokers) == [1]


@pytest.mark.parametrize("broker_id", [2, -1])
def test_unknown_broker_is_rejected(node: Node, broker_id: int) -> None:
    response = node.ask(UnregisterBrokerRequest(broker_id=broker_id))
    assert response.error_code == ErrorCode.BROKER_ID_NOT_REGISTERED
    assert response.error_message == f"Broker ID {broker_id} is not currently registered"


def test_request_times_out_without_an_active_controller(node: Node) -> None:
    node.broker.controller.stop()
    asked = node.send(UnregisterBrokerRequest(broker_id=1))
    node.pass_time(29_000)
    assert asked.answers == []
    node.pass_time(1100)
    assert asked.answers[0].error_code == ErrorCode.REQUEST_TIMED_OUT  # type: ignore[attr-defined]
    assert list(node.services.metadata.image.brokers) == [1]
