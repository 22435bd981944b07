"""Tests the SyncGroup handler of classic groups."""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.sync_group import SyncGroupRequest

from ..world import Node
from .members import join, sync
from .test_find_coordinator import ready

__all__ = ["ready"]


@pytest.mark.ci
@pytest.mark.parametrize("version", range(6))
def test_every_version_returns_the_assignment(ready: Node, version: int) -> None:
    response = sync(ready, join(ready), version=version, assignment=b"\0\1 mine")
    assert (response.error_code, response.assignment) == (0, b"\0\1 mine")
    named = (response.protocol_type, response.protocol_name)
    assert named == (("consumer", "range") if version >= 5 else (None, None))


@pytest.mark.parametrize("version", range(6))
def test_unknown_member_is_rejected(ready: Node, version: int) -> None:
    request = SyncGroupRequest(group_id="g", generation_id=1, member_id="stranger")
    if version >= 5:
        request.protocol_type, request.protocol_name = "consumer", "range"
    response = ready.ask(request, version)
    assert (response.error_code, response.assignment) == (ErrorCode.UNKNOWN_MEMBER_ID, b"")


def test_missing_offsets_topic_returns_not_coordinator(node: Node) -> None:
    request = SyncGroupRequest(group_id="g", generation_id=1, member_id="m", protocol_type="consumer", protocol_name="range")
    assert node.ask(request).error_code == ErrorCode.NOT_COORDINATOR
