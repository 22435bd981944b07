"""Tests the AlterConfigs handler, whose settings replace all earlier ones of a resource."""

import pytest
from tinykraft.controller.manager import is_undecided, refuse
from tinykraft.metadata.image import TOPIC_RESOURCE
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.alter_configs import (
    AlterableConfig,
    AlterConfigsRequest,
    AlterConfigsResource,
    AlterConfigsResponse,
)

from ..world import Node, codes


def request(retention_ms: str, *, validate_only: bool = False) -> AlterConfigsRequest:
    configs = [AlterableConfig(name="retention.ms", value=retention_ms)]
    resource = AlterConfigsResource(resource_type=TOPIC_RESOURCE, resource_name="t", configs=configs)
    return AlterConfigsRequest(resources=[resource], validate_only=validate_only)


@pytest.mark.parametrize("version", range(3))
def test_every_version_replaces_all_settings(node: Node, version: int) -> None:
    node.topic("t", segment_ms="7", retention_ms="8")
    assert codes(node.ask(request("5"), version).responses) == ["NONE"]
    assert node.services.metadata.image.config(TOPIC_RESOURCE, "t") == {"retention.ms": "5"}


def test_invalid_or_validate_only_request_changes_nothing(node: Node) -> None:
    node.topic("t", segment_ms="7")
    assert codes(node.ask(request("soon")).responses) == ["INVALID_CONFIG"]
    assert codes(node.ask(request("5", validate_only=True)).responses) == ["NONE"]
    assert node.services.metadata.image.config(TOPIC_RESOURCE, "t") == {"segment.ms": "7"}


def test_not_controller_response_counts_as_undecided() -> None:
    """`refuse` builds an error response. If that `is_undecided`, a broker sends the request to the controller again."""
    response = refuse(request("5"), ErrorCode.NOT_CONTROLLER)
    assert isinstance(response, AlterConfigsResponse)
    assert is_undecided(response)
