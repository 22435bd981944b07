"""Tests of how a classic group reads its stored record and the subscription bytes of its members.

A classic group is one that rebalances with JoinGroup and SyncGroup. `from_value` restores it from its record in
`__consumer_offsets`, which it keeps as `stored`.
"""

import pytest
from tinykraft.group.classic_group import ClassicGroup, subscription_topics
from tinykraft_wire.protocol.messages.group_records import GroupMetadataValue, MemberMetadata, OffsetCommitValue


def test_a_loaded_group_has_its_leader_and_timeouts_and_stores_a_static_members_new_id() -> None:
    members = [
        MemberMetadata(member_id="a", session_timeout=9, rebalance_timeout=-1),
        MemberMetadata(member_id="b", session_timeout=9, rebalance_timeout=0, group_instance_id="i"),
    ]
    group = ClassicGroup.from_value("g", GroupMetadataValue(leader="b", members=members))
    # A rebalance timeout of -1 means that the record has none, so the session timeout applies.
    assert (group.leader_id, [member.rebalance_timeout_ms for member in group.members.values()]) == ("b", [9, 0])
    # A copy of the record in which the static member with instance id "i" has the new member id "c".
    stored = group.stored_with("i", "c")
    assert (stored.leader, [member.member_id for member in stored.members]) == ("c", ["a", "c"])
    assert (group.stored.leader, group.stored_with("other", "c"), group.was_loaded_unbalanced) == ("b", None, False)


@pytest.mark.parametrize(("empty_since_ms", "expected"), [(-1, 7), (0, 0)])
def test_the_retention_counts_from_the_commit_only_if_the_record_has_no_time(empty_since_ms: int, expected: int) -> None:
    """Offsets normally expire counting from when the group became empty. A time of -1 means that the record lacks it."""
    group = ClassicGroup.from_value("g", GroupMetadataValue(protocol_type="consumer", current_state_timestamp=empty_since_ms))
    assert group.retention_start_ms("t", OffsetCommitValue(commit_timestamp=7)) == expected


def test_a_subscription_may_be_empty_and_may_end_with_its_last_topic() -> None:
    # The format is an int16 version, an int32 count, and topics with int16 lengths. 0x74 is "t".
    assert subscription_topics(bytes(6)) == []
    assert subscription_topics(bytes.fromhex("0000 00000002 0000 0001 74")) == ["", "t"]
    for broken in ("0000 ffffffff", "0000 00000001 ffff", "0000 00000001 0002 74"):  # A negative count or length; too few bytes.
        with pytest.raises(ValueError, match="claims"):
            subscription_topics(bytes.fromhex(broken))
