"""Conformance tests of the consumer group protocol (KIP-848) with raw requests, against tinykraft and Apache Kafka.

`group` is a new group with a topic of four partitions (`ALL`); `group.listed()` returns its type and state.
`group.modern(instance_id)` makes a member with the consumer protocol, whose methods each send one heartbeat: `join` with epoch 0,
`confirm` with the assigned partitions reported as owned, and `beat` with no such report. The member keeps its latest partitions
in `assigned` and its epoch in `generation`. A heartbeat with epoch -1 leaves the group, and one with -2 is a static member's
temporary leave. `error(response)` is the error code's name.
"""

from collections.abc import Callable
from typing import Any
from uuid import uuid4

import pytest
from tinykraft_wire.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from tinykraft_wire.protocol.messages.consumer_group_heartbeat import TopicPartitions
from tinykraft_wire.protocol.messages.delete_groups import DeleteGroupsRequest
from tinykraft_wire.protocol.messages.describe_groups import DescribeGroupsRequest
from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest, MemberIdentity
from tinykraft_wire.protocol.messages.offset_commit import OffsetCommitRequestPartition, OffsetCommitRequestTopic
from tinykraft_wire.protocol.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
)
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup
from waiting import wait_until

from .consumer_members import ALL, Group, Modern, error, fresh_group  # noqa: F401 - the fixture group

MakeTopic = Callable[..., str]


def pair(group: Group) -> tuple[Modern, Modern]:
    """Two members with two partitions each."""
    first, second = group.modern(), group.modern()
    first.join()
    # The first member learns that it must give up two partitions, and confirms that. Only then does the second get them.
    second.join()
    first.confirm()
    first.confirm()
    second.confirm()
    assert (len(first.assigned), first.assigned | second.assigned) == (2, ALL)
    return first, second


def commit(member: Modern, partition: int, epoch: int) -> str:
    """Commit an offset of this partition with this member epoch, and return the name of the error code."""
    item = OffsetCommitRequestPartition(partition_index=partition, committed_offset=1)
    topics = [OffsetCommitRequestTopic(name=member.topic, partitions=[item])]
    return member.commit(member.topic, 1, topics=topics, generation_id_or_member_epoch=epoch)


def test_a_partition_moves_only_after_its_owner_has_given_it_up(group: Group) -> None:
    first, second = group.modern(), group.modern()
    assert first.join().heartbeat_interval_ms == 100
    assert (first.generation, first.assigned, group.listed()) == (2, ALL, ("consumer", "Stable"))
    assert first.confirm().assignment is None
    second.join()
    # The second member gets nothing yet. The first stays in epoch 2 until it reports that it has given up two partitions.
    assert (second.generation, second.assigned, group.listed()) == (3, set(), ("consumer", "Reconciling"))
    first.confirm()
    assert (first.generation, len(first.assigned)) == (2, 2)
    assert (first.beat().member_epoch, second.confirm().assignment) == (2, None)
    assert first.confirm().member_epoch == 3
    second.confirm()
    assert (second.assigned, group.listed()) == (ALL - first.assigned, ("consumer", "Stable"))
    left = second.beat(member_epoch=-1)
    assert (left.member_epoch, left.assignment, group.listed()) == (-1, None, ("consumer", "Assigning"))
    first.confirm()
    assert (first.generation, first.assigned) == (4, ALL)
    first.beat(member_epoch=-1)
    assert group.listed() == ("consumer", "Empty")


# Fields that make a joining heartbeat invalid, and the expected error.
INVALID: list[tuple[dict[str, Any], str]] = [
    ({"group_id": ""}, "INVALID_REQUEST"),
    ({"group_id": " "}, "INVALID_REQUEST"),
    ({"member_id": ""}, "INVALID_REQUEST"),
    ({"instance_id": ""}, "INVALID_REQUEST"),
    ({"rack_id": ""}, "INVALID_REQUEST"),
    ({"rebalance_timeout_ms": -1}, "INVALID_REQUEST"),
    ({"topic_partitions": None}, "INVALID_REQUEST"),
    ({"topic_partitions": [TopicPartitions(topic_id=uuid4(), partitions=[0])]}, "INVALID_REQUEST"),
    ({"subscribed_topic_names": None}, "INVALID_REQUEST"),
    ({"member_epoch": -2}, "INVALID_REQUEST"),
    ({"member_epoch": -3}, "INVALID_REQUEST"),
    ({"server_assignor": "sticky"}, "UNSUPPORTED_ASSIGNOR"),
    ({"subscribed_topic_regex": "["}, "INVALID_REGULAR_EXPRESSION"),
    ({"subscribed_topic_regex": "a(?=b)"}, "INVALID_REGULAR_EXPRESSION"),
    ({"subscribed_topic_regex": r"(a)\1"}, "INVALID_REGULAR_EXPRESSION"),
    ({"member_epoch": 1}, "GROUP_ID_NOT_FOUND"),
    ({"member_epoch": -1}, "GROUP_ID_NOT_FOUND"),
]


def test_a_refused_heartbeat_makes_no_group(group: Group) -> None:
    member = group.modern()
    assert [(fields, error(member.join(**fields))) for fields, _ in INVALID] == INVALID
    assert error(group.describe()) == "GROUP_ID_NOT_FOUND"


def test_in_version_0_the_coordinator_makes_the_member_id(group: Group) -> None:
    member = group.modern()
    assert member.join(version=0, member_id="").member_id
    assert error(member.beat(version=0, member_id="")) == "INVALID_REQUEST"
    assert error(member.confirm(version=0)) == "NONE"


def test_wrong_member_epoch_is_fenced_unless_a_response_was_lost(group: Group) -> None:
    first, _ = pair(group)
    epoch, (topic_id,) = first.generation, first.by_topic
    everything = [TopicPartitions(topic_id=topic_id, partitions=sorted(ALL))]
    assert error(first.confirm(member_epoch=epoch + 1)) == "FENCED_MEMBER_EPOCH"
    assert error(first.confirm(member_epoch=epoch - 2)) == "FENCED_MEMBER_EPOCH"
    assert error(first.beat(member_epoch=epoch - 1)) == "FENCED_MEMBER_EPOCH"
    assert error(first.beat(member_epoch=epoch - 1, topic_partitions=everything)) == "FENCED_MEMBER_EPOCH"
    # The previous epoch is accepted if the member owns no more than it should: it may have missed a response.
    assert first.confirm(member_epoch=epoch - 1).member_epoch == epoch
    assert error(first.confirm(member_id="nobody")) == "UNKNOWN_MEMBER_ID"
    assert error(first.beat(member_id="nobody", member_epoch=-1)) == "UNKNOWN_MEMBER_ID"
    kept = first.assigned
    assert (first.join().member_epoch, first.assigned) == (epoch, kept)


def test_member_that_does_not_revoke_in_time_is_removed(group: Group) -> None:
    first, second = group.modern(), group.modern()
    first.join(rebalance_timeout_ms=100)
    second.join()
    first.beat()
    wait_until(lambda: second.confirm() and second.assigned == ALL, "the first member to be removed")
    assert error(first.beat()) == "UNKNOWN_MEMBER_ID"


def test_a_static_member_keeps_its_partitions_while_it_is_away(group: Group) -> None:
    old, new = group.modern("one"), group.modern("one")
    epoch = old.join().member_epoch
    assert error(new.join()) == "UNRELEASED_INSTANCE_ID"
    assert error(new.beat(member_epoch=epoch)) == "FENCED_INSTANCE_ID"
    assert error(old.beat(instance_id="other")) == "UNKNOWN_MEMBER_ID"
    assert old.beat(member_epoch=-2).member_epoch == -2
    assert [member.member_epoch for member in group.describe().members] == [-2]
    assert (new.join().member_epoch, new.assigned) == (epoch, ALL)
    assert error(old.beat(member_epoch=epoch)) == "FENCED_INSTANCE_ID"
    removed = group.raw.ask(LeaveGroupRequest(group_id=group.id, members=[MemberIdentity(group_instance_id="one")]))
    assert (error(removed.members[0]), group.listed()) == ("NONE", ("consumer", "Empty"))


def test_a_static_member_repeats_its_join(group: Group) -> None:
    member = group.modern("one")
    lost, repeated = member.join(), member.join()
    if group.target.name == "ours":  # A known difference; see docs/broker.md.
        assert repeated == lost
    else:
        assert error(repeated) == "UNRELEASED_INSTANCE_ID"


def test_a_static_member_returns_with_another_assignor(group: Group) -> None:
    epochs = []
    for assignor in ("uniform", "range", None):
        member = group.modern("one")
        epochs.append(member.join(server_assignor=assignor).member_epoch)
        member.beat(member_epoch=-2)
    assert group.describe().assignor_name == "range"  # A member that names none keeps its predecessor's.
    assert epochs == ([2, 3, 3] if group.target.name == "ours" else [2, 2, 2])  # A known difference; see docs/broker.md.


def test_a_commit_is_stale_only_for_partitions_that_have_moved(group: Group) -> None:
    first, second = pair(group)
    epoch, kept, moved = first.generation, min(first.assigned), min(second.assigned)
    assert commit(first, kept, epoch) == commit(first, moved, epoch) == commit(first, kept, epoch - 1) == "NONE"
    assert commit(first, moved, epoch - 1) == commit(second, moved, epoch - 1) == "STALE_MEMBER_EPOCH"
    assert commit(first, kept, epoch + 1) == "STALE_MEMBER_EPOCH"
    assert first.commit(group.topic, 1, version=8) == "UNSUPPORTED_VERSION"
    assert first.commit(group.topic, 1, member_id="", generation_id_or_member_epoch=-1) == "UNKNOWN_MEMBER_ID"

    def fetch(member_id: str | None, epoch: int) -> str:
        asked = OffsetFetchRequestGroup(group_id=group.id, member_id=member_id, member_epoch=epoch, topics=None)
        return error(group.raw.ask(OffsetFetchRequest(groups=[asked]), 9).groups[0])

    assert fetch(None, -1) == fetch(first.member_id, epoch) == "NONE"
    assert (fetch(first.member_id, epoch - 1), fetch("nobody", epoch)) == ("STALE_MEMBER_EPOCH", "UNKNOWN_MEMBER_ID")


def test_describe_reports_members_assignments_and_unknown_groups(group: Group) -> None:
    first, second = group.modern("one"), group.modern()
    first.join(rack_id="rack", server_assignor="range")
    second.join()
    found = group.describe()
    assert (found.group_state, found.group_epoch, found.assignment_epoch, found.assignor_name) == ("Reconciling", 3, 3, "range")
    (described,) = [member for member in found.members if member.member_id == first.member_id]
    assert (described.instance_id, described.rack_id, described.member_epoch, described.member_type) == ("one", "rack", 2, 1)
    assert (described.client_id, described.client_host, described.subscribed_topic_names) == ("raw", "/127.0.0.1", [group.topic])
    assert not described.subscribed_topic_regex
    (has,), (will_have,) = described.assignment.topic_partitions, described.target_assignment.topic_partitions
    assert (has.topic_name, set(has.partitions), set(will_have.partitions)) == (group.topic, ALL, {0, 1})
    others = group.raw.ask(ConsumerGroupDescribeRequest(group_ids=["", "absent"]), 1).groups
    assert {other.group_id: error(other) for other in others} == {"": "INVALID_GROUP_ID", "absent": "GROUP_ID_NOT_FOUND"}
    old, new = (group.raw.ask(DescribeGroupsRequest(groups=[group.id]), version).groups[0] for version in (5, 6))
    assert (error(old), old.group_state, error(new)) == ("NONE", "Dead", "GROUP_ID_NOT_FOUND")


def test_group_and_offsets_cannot_be_deleted_while_it_has_members(group: Group) -> None:
    member = group.modern()
    member.join()
    assert member.commit(group.topic, 1) == "NONE"
    topics = [OffsetDeleteRequestTopic(name=group.topic, partitions=[OffsetDeleteRequestPartition(partition_index=0)])]

    def delete() -> tuple[str, str]:
        offsets = group.raw.ask(OffsetDeleteRequest(group_id=group.id, topics=topics)).topics[0].partitions[0]
        return error(offsets), error(group.raw.ask(DeleteGroupsRequest(groups_names=[group.id])).results[0])

    assert delete() == ("GROUP_SUBSCRIBED_TO_TOPIC", "NON_EMPTY_GROUP")
    member.beat(member_epoch=-1)
    assert delete() == ("NONE", "NONE")
    assert error(group.describe()) == "GROUP_ID_NOT_FOUND"


def test_a_pattern_matches_whole_names_and_adds_to_the_named_topics(group: Group, make_topic: MakeTopic) -> None:
    matched = make_topic()
    member = group.modern()
    # "topic" is only a prefix of topic names. The last alternative would stall a backtracking matcher.
    member.join(subscribed_topic_regex=f"{matched}|topic|(x+x+)+y")
    wait_until(lambda: member.confirm() and len(member.by_topic) == 2, "the pattern to be resolved")
    (described,) = group.describe().members
    assert {topic.topic_name for topic in described.assignment.topic_partitions} == {group.topic, matched}
    assert described.subscribed_topic_names == [group.topic]
    assert error(member.confirm(subscribed_topic_regex="(")) == "INVALID_REGULAR_EXPRESSION"
    member.confirm(subscribed_topic_regex="")
    assert list(member.by_topic.values()) == [sorted(ALL)]


@pytest.mark.parametrize("assignor", ["uniform", "range"])
def test_members_get_only_what_they_subscribe_to(group: Group, make_topic: MakeTopic, assignor: str) -> None:
    other = make_topic(2)
    first, second = group.modern(), group.modern()
    first.join(subscribed_topic_names=[group.topic, "absent"], server_assignor=assignor)
    second.join(subscribed_topic_names=[other], server_assignor=assignor)
    wait_until(lambda: second.confirm() and second.assigned == {0, 1}, "the other topic to be assigned")
    first.confirm()
    assert (first.assigned, first.by_topic.keys() & second.by_topic.keys()) == (ALL, set())
