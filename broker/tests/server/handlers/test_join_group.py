"""Tests the JoinGroup handler of classic groups."""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_groups import DescribeGroupsRequest

from ..world import Node
from .members import SUBSCRIPTION, join, join_request, stable, waiting
from .test_find_coordinator import ready

__all__ = ["ready"]


@pytest.mark.ci
@pytest.mark.parametrize("version", range(10))
def test_every_version_joins_a_group(ready: Node, version: int) -> None:
    first = ready.ask(join_request(version=version), version)
    if version >= 4:
        assert first.error_code == ErrorCode.MEMBER_ID_REQUIRED
        # Before version 7 the protocol name cannot be null.
        assert first.protocol_name == (None if version >= 7 else "")
        first = ready.ask(join_request(first.member_id, version=version), version)
    assert (first.error_code, first.generation_id, first.protocol_name) == (0, 1, "range")
    assert first.leader == first.member_id
    assert [(member.member_id, member.metadata) for member in first.members] == [(first.member_id, SUBSCRIPTION)]
    assert first.protocol_type == ("consumer" if version >= 7 else None)


def test_the_member_is_named_after_its_client(ready: Node) -> None:
    joined = join(ready)
    assert joined.member_id.startswith("test-")
    (group,) = ready.ask(DescribeGroupsRequest(groups=["g"])).groups
    assert (group.members[0].client_id, group.members[0].client_host) == ("test", "/127.0.0.1")
    assert join(ready, group="h", instance="i1").member_id.startswith("i1-")


def test_a_protocol_that_is_listed_twice_is_not_offered(ready: Node) -> None:
    request = join_request(version=3)
    request.protocols *= 2
    assert ready.ask(request, 3).error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL


def test_an_empty_protocol_name_is_returned_as_null(ready: Node) -> None:
    request = join_request(version=9)
    request.group_instance_id, request.protocols[0].name = "i", ""
    response = ready.ask(request, 9)
    assert (response.error_code, response.protocol_name) == (0, None)


def test_a_join_waits_for_the_others(ready: Node) -> None:
    leader = stable(ready)
    asked = waiting(ready)
    again = ready.send(join_request(leader.member_id, version=9), 9)
    ready.pass_time(0)
    assert [len(pending.answers) for pending in (asked, again)] == [1, 1]
    assert len(again.answers[0].members) == 2  # type: ignore[attr-defined]


def test_disconnected_member_stays_until_its_session_expires(ready: Node) -> None:
    """As in Kafka, the coordinator does not notice that the client disconnected during its join."""
    leader = stable(ready)
    asked = waiting(ready)
    assert asked.context.abandon is None  # the handler has set no callback for a disconnect
    again = ready.send(join_request(leader.member_id, version=9), 9)
    ready.pass_time(0)
    assert len(again.answers[0].members) == 2  # type: ignore[attr-defined]
    ready.pass_time(61_000)
    (group,) = ready.ask(DescribeGroupsRequest(groups=["g"])).groups
    assert (group.group_state, group.members) == ("Empty", [])


def test_missing_offsets_topic_returns_not_coordinator(node: Node) -> None:
    response = node.ask(join_request(version=9), 9)
    assert (response.error_code, response.member_id) == (ErrorCode.NOT_COORDINATOR, "")
