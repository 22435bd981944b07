"""Conformance tests, with raw requests, of converting a running group between the classic and the consumer protocol (KIP-848).

Each test runs against tinykraft and Apache Kafka. An upgrade converts a group to the consumer protocol, and a downgrade back.
`group` is a new group with a topic of four partitions (`ALL`); `group.listed()` returns its type and state.
`group.modern(instance_id)` makes a member with the consumer protocol, whose methods each send one heartbeat: `join` with epoch 0,
`confirm` with the assigned partitions reported as owned, and `beat` with no such report. The member keeps its latest partitions
in `assigned` and its epoch in `generation`. A heartbeat with epoch -1 leaves the group, and one with -2 is a static member's
temporary leave. `error(response)` is the error code's name.

`group.classic(instance_id)` makes a member with the classic protocol. Its `lead` joins alone and takes all partitions,
`rejoin(owned)` joins, syncs and returns its partitions, and `heartbeat`, `commit` and `leave` return the error code's name.
"""

import pytest
from tinykraft_wire.protocol.messages.describe_groups import DescribeGroupsRequest
from tinykraft_wire.protocol.messages.join_group import JoinGroupRequestProtocol
from waiting import wait_until

from .consumer_members import ALL, Classic, Group, Modern, error, fresh_group  # noqa: F401 - the fixture group
from .test_groups_raw import SUBSCRIPTION, rebalances

REBALANCE = "REBALANCE_IN_PROGRESS"


def mixed(group: Group) -> tuple[Classic, Modern]:
    """An upgraded group whose two members have two partitions each."""
    classic, modern = group.classic(), group.modern()
    classic.lead()
    modern.join()
    kept = classic.rejoin()
    modern.confirm()
    assert (len(kept), modern.assigned) == (2, ALL - kept)
    return classic, modern


@pytest.mark.parametrize("cooperative", [False, True])
def test_a_new_member_upgrades_the_group_and_waits_for_the_classic_one(group: Group, cooperative: bool) -> None:
    classic, modern = group.classic(), group.modern()
    classic.lead()
    assert classic.commit(group.topic, 5) == "NONE"
    assert (modern.join().member_epoch, modern.assigned, group.listed()) == (2, set(), ("consumer", "Reconciling"))
    members = {member.member_id: (member.member_type, member.member_epoch) for member in group.describe().members}
    # Member type 0 is classic, and 1 is the consumer protocol.
    assert members == {classic.member_id: (0, 1), modern.member_id: (1, 2)}
    assert (classic.heartbeat(), error(classic.sync())) == (REBALANCE, REBALANCE)
    assert classic.commit(group.topic, 6, version=8) == "NONE"
    kept = classic.rejoin(ALL if cooperative else None)
    if cooperative:
        assert (classic.generation, classic.heartbeat(), modern.confirm().assignment) == (1, REBALANCE, None)
        assert classic.rejoin(kept) == kept
    modern.confirm()
    assert (len(kept), modern.assigned) == (2, ALL - kept)
    assert (classic.generation, classic.heartbeat(), group.listed()) == (2, "NONE", ("consumer", "Stable"))


def test_classic_member_is_asked_to_rejoin_when_its_partitions_are_free(group: Group) -> None:
    modern, classic = group.modern(), group.classic()
    modern.join()
    assert (classic.rejoin(), classic.heartbeat()) == (set(), "NONE")
    modern.confirm()
    assert classic.heartbeat() == "NONE"
    modern.confirm()
    assert classic.heartbeat() == REBALANCE
    assert (classic.rejoin(), classic.heartbeat()) == (ALL - modern.assigned, "NONE")
    assert classic.leave() == "NONE"
    modern.confirm()
    assert (modern.assigned, group.listed()) == (ALL, ("consumer", "Stable"))


def test_invalid_classic_requests_to_a_consumer_group_are_rejected(group: Group) -> None:
    classic, modern = mixed(group)
    assert classic.heartbeat(generation_id=9) == error(classic.sync(generation_id=9)) == "ILLEGAL_GENERATION"
    assert classic.commit(group.topic, 1, generation_id_or_member_epoch=9) == "ILLEGAL_GENERATION"
    assert classic.heartbeat(member_id="nobody") == classic.heartbeat(group_instance_id="nobody") == "UNKNOWN_MEMBER_ID"
    assert modern.heartbeat() == error(modern.sync()) == "UNKNOWN_MEMBER_ID"
    assert error(classic.sync(protocol_name="other")) == error(classic.sync(protocol_type="x")) == "INCONSISTENT_GROUP_PROTOCOL"
    for options in (
        {"protocol_type": "connect"},
        {"protocols": []},
        {"protocols": [JoinGroupRequestProtocol(name="other", metadata=SUBSCRIPTION)]},
    ):
        assert error(classic.join(**options)) == "INCONSISTENT_GROUP_PROTOCOL", options
    assert error(classic.join(session_timeout_ms=1)) == "INVALID_SESSION_TIMEOUT"
    assert (group.classic().leave(), classic.heartbeat()) == ("UNKNOWN_MEMBER_ID", "NONE")


def test_a_classic_member_that_does_not_sync_is_removed(group: Group) -> None:
    modern, classic = group.modern(), group.classic()
    modern.join()
    classic.join(rebalance_timeout_ms=100)
    wait_until(lambda: classic.heartbeat() == "UNKNOWN_MEMBER_ID", "the member that never synced to be removed")
    assert [member.member_id for member in group.describe().members] == [modern.member_id]


def test_group_is_downgraded_when_its_last_consumer_protocol_member_leaves(group: Group) -> None:
    classic, modern = mixed(group)
    modern.beat(member_epoch=-1)
    assert (group.listed(), error(group.describe())) == (("classic", "PreparingRebalance"), "GROUP_ID_NOT_FOUND")
    assert (classic.heartbeat(), classic.commit(group.topic, 1)) == (REBALANCE, "NONE")
    assert error(modern.beat(member_epoch=2)) == "GROUP_ID_NOT_FOUND"
    classic.lead()
    assert (classic.generation, classic.assignment(), group.listed()) == (3, ALL, ("classic", "Stable"))


def test_a_static_member_changes_its_protocol_both_ways_without_a_rebalance(group: Group) -> None:
    old, modern, back = group.classic("one"), group.modern("one"), group.classic("one")
    old.lead()
    assert (modern.join().member_epoch, modern.assigned, group.listed()) == (1, ALL, ("consumer", "Stable"))
    assert old.heartbeat() == "FENCED_INSTANCE_ID"
    modern.beat(member_epoch=-2)
    assert (back.rejoin(), back.generation, back.heartbeat(), group.listed()) == (ALL, 1, "NONE", ("classic", "Stable"))
    (member,) = group.raw.ask(DescribeGroupsRequest(groups=[group.id])).groups[0].members
    assert (member.member_id, member.group_instance_id) == (back.member_id, "one")


def test_members_that_wait_in_a_join_are_told_to_join_again(group: Group) -> None:
    first, second, modern = group.classic(), group.classic(), group.modern()
    first.lead()
    second.ask_to_join()  # Sends JoinGroup without waiting. `joined` reads the response.
    rebalances(first)  # Waits until the rebalance has begun.
    modern.join()
    assert error(second.joined()) == REBALANCE
    assert (modern.assigned, second.rejoin(), len(first.rejoin())) == (set(), set(), 2)


@pytest.mark.parametrize(
    ("protocol_type", "assignment"),
    # The last assignment is version 0 with no partitions and one byte of user data, as a custom assignor would write.
    [("connect", b""), ("consumer", b"\0"), ("consumer", b"\0\0" + b"\0\0\0\0" + b"\0\0\0\1x")],
    ids=["no consumers", "malformed", "user data"],
)
def test_group_with_a_custom_protocol_or_assignment_is_not_upgraded(group: Group, protocol_type: str, assignment: bytes) -> None:
    classic = group.classic()
    classic.join(protocol_type=protocol_type)
    classic.sync({classic: assignment}, protocol_type=protocol_type)
    refused = group.modern().join()
    assert (error(refused), "upgrade" in refused.error_message) == ("GROUP_ID_NOT_FOUND", True)
    assert (classic.heartbeat(), group.listed()) == ("NONE", ("classic", "Stable"))


def test_a_group_without_members_takes_the_type_of_the_next_one(group: Group) -> None:
    classic, modern = group.classic(), group.modern()
    classic.lead()
    classic.leave()
    assert (modern.join().member_epoch, modern.assigned, group.listed()) == (2, ALL, ("consumer", "Stable"))
    modern.beat(member_epoch=-1)
    group.classic().lead()
    assert group.listed() == ("classic", "Stable")
