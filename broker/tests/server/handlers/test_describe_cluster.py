"""Tests the DescribeCluster handler, which lists brokers on a broker listener and controllers on a controller listener."""

import uuid
from dataclasses import replace

import pytest
from tinykraft.authorizer.port import SUPPORTED
from tinykraft.metadata.image import ControllerImage, EndpointImage
from tinykraft.server.security.authorized_operations import NOT_ASKED
from tinykraft_wire.protocol.acls import ResourceType
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_cluster import DescribeClusterRequest

from ..world import Node

BROKERS, CONTROLLERS = 1, 2  # endpoint types
MISMATCH = "The request was sent to an endpoint of type {}, but we wanted an endpoint of type {}"


@pytest.mark.parametrize("version", [0, 1, 2])
def test_broker_listener_lists_the_brokers(node: Node, version: int) -> None:
    response = node.ask(DescribeClusterRequest(), version)
    assert (response.error_code, response.cluster_id, response.controller_id) == (0, node.broker.cluster_id, 1)
    assert [(broker.broker_id, broker.host, broker.port, broker.is_fenced) for broker in response.brokers] == [
        (1, "broker.example", 9092, False)
    ]
    assert (response.endpoint_type, response.cluster_authorized_operations) == (BROKERS, NOT_ASKED)
    asked = node.ask(DescribeClusterRequest(include_cluster_authorized_operations=True), version)
    assert asked.cluster_authorized_operations == SUPPORTED[ResourceType.CLUSTER]


def test_controller_listener_lists_the_controllers(node: Node) -> None:
    response = node.ask(DescribeClusterRequest(endpoint_type=CONTROLLERS), listener="CONTROLLER")
    assert (response.error_code, response.controller_id, response.endpoint_type) == (0, 1, CONTROLLERS)
    assert [(broker.broker_id, broker.host, broker.port) for broker in response.brokers] == [(1, "127.0.0.1", 9093)]


def with_controllers(node: Node, *controllers: ControllerImage) -> None:
    """Replace the registered controllers in the node's metadata."""
    image = node.services.metadata.image
    node.services.metadata.image = replace(
        image, controllers={controller.controller_id: controller for controller in controllers}
    )


def test_only_controllers_with_the_same_listener_are_listed(node: Node) -> None:
    here = EndpointImage("CONTROLLER", "c3", 19093)
    with_controllers(
        node,
        ControllerImage(3, uuid.UUID(int=3), (here,)),
        ControllerImage(4, uuid.UUID(int=4), (EndpointImage("OTHER", "c4", 9093),)),
    )
    response = node.ask(DescribeClusterRequest(endpoint_type=CONTROLLERS), listener="CONTROLLER")
    assert [(broker.broker_id, broker.host, broker.port) for broker in response.brokers] == [(3, "c3", 19093)]
    assert response.controller_id == -1, "the active controller is not registered, so no client could reach it"


def test_a_controller_names_the_active_one(node: Node) -> None:
    """Kafka's tools connect to that controller next. If each controller named itself, they would ask the same one forever."""
    here = (EndpointImage("CONTROLLER", "c", 9093),)
    with_controllers(node, ControllerImage(1, uuid.UUID(int=1), here), ControllerImage(3, uuid.UUID(int=3), here))
    core = node.broker.driver.core
    core.election = replace(core.election, leader_id=3)
    assert node.ask(DescribeClusterRequest(endpoint_type=CONTROLLERS), listener="CONTROLLER").controller_id == 3


@pytest.mark.parametrize(
    ("listener", "wanted", "code", "text"),
    [
        ("PLAINTEXT", CONTROLLERS, ErrorCode.MISMATCHED_ENDPOINT_TYPE, MISMATCH.format("BROKER", "CONTROLLER")),
        ("CONTROLLER", BROKERS, ErrorCode.MISMATCHED_ENDPOINT_TYPE, MISMATCH.format("CONTROLLER", "BROKER")),
        ("PLAINTEXT", 9, ErrorCode.UNSUPPORTED_ENDPOINT_TYPE, "Unsupported endpoint type 9"),
    ],
)
def test_wrong_endpoint_type_is_rejected(node: Node, listener: str, wanted: int, code: ErrorCode, text: str) -> None:
    response = node.ask(DescribeClusterRequest(endpoint_type=wanted), 1, listener=listener)
    assert (response.error_code, response.brokers) == (code, [])
    assert response.error_message == text


def test_version_0_cannot_ask_a_controllers_listener(node: Node) -> None:
    assert node.ask(DescribeClusterRequest(), 0, listener="CONTROLLER").error_code == ErrorCode.INVALID_REQUEST


def test_fenced_brokers_are_listed_only_on_request(node: Node) -> None:
    image = node.services.metadata.image
    node.services.metadata.image = replace(image, brokers={1: replace(image.brokers[1], fenced=True)})
    hidden = node.ask(DescribeClusterRequest())
    assert (hidden.brokers, hidden.controller_id) == ([], -1)
    shown = node.ask(DescribeClusterRequest(include_fenced_brokers=True))
    assert [broker.is_fenced for broker in shown.brokers] == [True]
