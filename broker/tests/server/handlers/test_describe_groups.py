"""Tests the DescribeGroups handler for classic groups."""

import pytest
from tinykraft.authorizer.port import SUPPORTED
from tinykraft.server.security.authorized_operations import NOT_ASKED
from tinykraft_wire.protocol.acls import ResourceType
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_groups import DescribeGroupsRequest

from ..world import Node
from .members import SUBSCRIPTION, stable, waiting
from .test_find_coordinator import ready

__all__ = ["ready"]


@pytest.mark.parametrize("version", range(7))
def test_every_version_describes_stable_and_missing_groups(ready: Node, version: int) -> None:
    joined = stable(ready)
    group, missing = ready.ask(DescribeGroupsRequest(groups=["g", "none"]), version).groups
    assert (group.group_id, group.group_state, group.protocol_type, group.protocol_data) == ("g", "Stable", "consumer", "range")
    (member,) = group.members
    assert (member.member_id, member.client_id, member.client_host) == (joined.member_id, "test", "/127.0.0.1")
    assert (member.member_metadata, member.member_assignment) == (SUBSCRIPTION, b"all")
    # A group that does not exist is reported as Dead, and from version 6 on also with an error.
    assert (missing.group_state, missing.members) == ("Dead", [])
    assert missing.error_code == (ErrorCode.GROUP_ID_NOT_FOUND if version >= 6 else 0)
    assert missing.error_message == ("Group none not found." if version >= 6 else None)


def test_longest_group_id_is_shortened_in_the_error_message(ready: Node) -> None:
    (missing,) = ready.ask(DescribeGroupsRequest(groups=["g" * 32_767])).groups
    assert len(missing.group_id) == 32_767
    assert missing.error_message == f"Group {'g' * 1000} not found."


def test_a_group_that_is_not_stable_shows_no_metadata(ready: Node) -> None:
    stable(ready)
    waiting(ready)
    (group,) = ready.ask(DescribeGroupsRequest(groups=["g"])).groups
    assert (group.group_state, group.protocol_type, group.protocol_data) == ("PreparingRebalance", "consumer", "")
    assert [member.member_metadata for member in group.members] == [b"", b""]


@pytest.mark.parametrize("version", [3, 6])
def test_authorized_operations_are_included_only_on_request(ready: Node, version: int) -> None:
    stable(ready)
    for wanted, expected in [(False, NOT_ASKED), (True, SUPPORTED[ResourceType.GROUP])]:
        request = DescribeGroupsRequest(groups=["g"], include_authorized_operations=wanted)
        assert ready.ask(request, version).groups[0].authorized_operations == expected


def test_missing_offsets_topic_returns_not_coordinator(node: Node) -> None:
    (group,) = node.ask(DescribeGroupsRequest(groups=["g"])).groups
    assert group.error_code == ErrorCode.NOT_COORDINATOR
