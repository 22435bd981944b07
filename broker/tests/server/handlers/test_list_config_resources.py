"""Tests the ListConfigResources handler, which lists the topics (type 2), brokers (4) and broker loggers (8) with settings."""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.list_config_resources import ListConfigResourcesRequest

from ..world import Node


@pytest.mark.parametrize(
    # Types 16 (client metrics) and 32 (groups) have no resources here. Version 0 lists only client metrics.
    ("version", "types", "listed"),
    [(1, [], [(8, "1"), (4, "1"), (2, "t")]), (1, [2, 2], [(2, "t")]), (1, [16, 32], []), (0, [], [])],
)
def test_resources_are_filtered_by_type(node: Node, version: int, types: list[int], listed: list[tuple[int, str]]) -> None:
    node.topic("t")
    response = node.ask(ListConfigResourcesRequest(resource_types=types), version)
    assert response.error_code == ErrorCode.NONE
    assert [(resource.resource_type, resource.resource_name) for resource in response.config_resources] == listed


def test_an_unknown_type_is_refused(node: Node) -> None:
    assert node.ask(ListConfigResourcesRequest(resource_types=[2, 3])).error_code == ErrorCode.UNSUPPORTED_VERSION
