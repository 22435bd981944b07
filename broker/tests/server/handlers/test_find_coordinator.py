"""Tests the FindCoordinator handler, which names a group's coordinator and creates the offsets topic on first use."""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest

from ..world import Node, codes

TOPIC = "__consumer_offsets"


@pytest.fixture
def ready(node: Node) -> Node:
    """A broker that already has the offsets topic, and so coordinates every group."""
    node.services.groups.ensure_topic()
    node.until(lambda: TOPIC in node.services.metadata.image.topics)
    return node


def test_first_request_creates_the_offsets_topic(node: Node) -> None:
    for _ in range(2):
        response = node.ask(FindCoordinatorRequest(key="g"), 3)
        assert (response.error_code, response.node_id) == (ErrorCode.COORDINATOR_NOT_AVAILABLE, -1)
    node.until(lambda: TOPIC in node.services.metadata.image.topics)
    response = node.ask(FindCoordinatorRequest(key="g"), 3)
    assert (response.error_code, response.node_id, response.host, response.port) == (0, 1, "broker.example", 9092)
    topic = node.services.metadata.image.topics[TOPIC]
    assert len(topic.partitions) == 5  # the test broker's `offsets.topic.num.partitions`
    assert node.services.replicas.topic_configs[TOPIC].cleanup_policy == "compact"


@pytest.mark.ci
@pytest.mark.parametrize("version", range(7))
def test_every_version_returns_the_coordinator(ready: Node, version: int) -> None:
    if version >= 4:
        response = ready.ask(FindCoordinatorRequest(coordinator_keys=["g", "h", ""]), version)
        found = [(result.key, result.error_code, result.node_id, result.host, result.port) for result in response.coordinators]
        assert found == [(key, 0, 1, "broker.example", 9092) for key in ("g", "h", "")]
    else:
        response = ready.ask(FindCoordinatorRequest(key="g"), version)
        assert (response.error_code, response.node_id, response.host) == (0, 1, "broker.example")


# Key type 2 is for share partitions, for which these keys are malformed. Key type 9 does not exist.
@pytest.mark.parametrize("kind", [2, 9])
def test_unsupported_key_type_is_rejected(ready: Node, kind: int) -> None:
    single = ready.ask(FindCoordinatorRequest(key="x", key_type=kind), 3)
    assert (single.error_code, single.node_id, single.port) == (ErrorCode.INVALID_REQUEST, -1, -1)
    many = ready.ask(FindCoordinatorRequest(coordinator_keys=["x", "y"], key_type=kind), 6)
    assert codes(many.coordinators) == ["INVALID_REQUEST"] * 2
