"""Tests of `ClassicGroup`: state transitions, members, the leader, protocol selection, subscriptions and the stored record.

A classic group rebalances with JoinGroup and SyncGroup. A protocol is an assignor that a member offers, and a static member is
one with an instance id. A member's `join_reply` or `sync_reply` holds a callback while it waits for that response; the tests use
`print` as a dummy. `subscription(topics)` encodes the subscription bytes that a consumer sends.
"""

import pytest
from tinykraft.group.classic_group import ClassicGroup, GroupState, Member, Protocols, subscription_topics
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from .stage import subscription

NOW_MS = 1_700_000_000_000


def member(name: str, *protocols: str, instance: str | None = None, topics: str = "t", rebalance_ms: int = 1000) -> Member:
    """Return a member with a session timeout of 6000 ms, which offers these protocols in order of preference."""
    offered: Protocols = [(protocol, subscription(topics.split(","))) for protocol in protocols or ("range",)]
    return Member(name, instance, "client", "/127.0.0.1", rebalance_ms, 6000, offered)


def group_of(*members: Member) -> ClassicGroup:
    """A group whose members have joined."""
    group = ClassicGroup("g", protocol_type="consumer")
    group.move_to(GroupState.PREPARING_REBALANCE, NOW_MS)
    for joiner in members:
        group.add(joiner)
        joiner.join_reply = print
    return group


def test_only_kafkas_state_transitions_are_allowed() -> None:
    allowed = {
        ("Empty", "PreparingRebalance"),
        ("PreparingRebalance", "CompletingRebalance"),
        ("PreparingRebalance", "Empty"),
        ("CompletingRebalance", "Stable"),
        ("CompletingRebalance", "PreparingRebalance"),
        ("Stable", "PreparingRebalance"),
    }
    for source in GroupState:
        for target in GroupState:
            group = ClassicGroup("g", state=source)
            if (source.value, target.value) in allowed or target is GroupState.DEAD:
                group.move_to(target, NOW_MS)
                assert (group.state, group.previous_state, group.state_since_ms) == (target, source, NOW_MS)
            else:
                with pytest.raises(AssertionError):
                    group.move_to(target, NOW_MS)


def test_first_member_leads_and_the_oldest_remaining_one_succeeds_it() -> None:
    group = group_of(member("a"), member("b"), member("c"))
    assert group.leader_id == "a"
    group.remove("b")
    assert group.leader_id == "a"
    group.remove("a")
    assert group.leader_id == "c"
    group.remove("c")
    assert group.leader_id is None
    assert group.remove("c") is None


def test_a_leader_that_did_not_join_is_replaced() -> None:
    group = group_of(member("a", instance="i"), member("b"))
    group.members["a"].join_reply = None
    assert group.elect_joined_leader()
    assert group.leader_id == "b"
    group.members["b"].join_reply = None
    assert not group.elect_joined_leader()
    assert not ClassicGroup("g").elect_joined_leader()


def test_validate_member_checks_member_id_and_instance_id() -> None:
    group = group_of(member("a", instance="i"), member("b"))
    assert group.validate_member("a", "i").member_id == "a"
    assert group.validate_member("a", None).member_id == "a"
    for member_id, instance_id, code in [
        ("x", None, ErrorCode.UNKNOWN_MEMBER_ID),
        ("", None, ErrorCode.UNKNOWN_MEMBER_ID),
        ("b", "i", ErrorCode.FENCED_INSTANCE_ID),
        ("b", "j", ErrorCode.UNKNOWN_MEMBER_ID),
    ]:
        with pytest.raises(KafkaError) as refused:
            group.validate_member(member_id, instance_id)
        assert refused.value.code is code


def test_a_static_member_keeps_its_place_under_another_id() -> None:
    group = group_of(member("a", instance="i"), member("b"))
    group.replace_static(group.members["a"], "a2")
    assert list(group.members) == ["a2", "b"]
    assert (group.leader_id, group.static_members) == ("a2", {"i": "a2"})
    group.remove("a2")
    assert group.static_members == {}


def test_protocol_is_chosen_by_vote_among_those_all_members_support() -> None:
    group = group_of(member("a", "x", "y", "z"), member("b", "z", "y"), member("c", "w", "z", "y"))
    # a votes for y (x is not everybody's), b and c for z.
    assert group.select_protocol() == "z"
    assert group.supports_protocols("consumer", ["v", "y"])
    assert not group.supports_protocols("consumer", ["x"])
    assert not group.supports_protocols("connect", ["z"])
    assert not group.supports_protocols("consumer", [])


def test_empty_group_accepts_any_protocol_type() -> None:
    empty = ClassicGroup("g", protocol_type="consumer")
    assert empty.supports_protocols("connect", ["x"])
    assert not empty.supports_protocols("", ["x"])
    assert not empty.supports_protocols("consumer", [])
    # Everybody left during a rebalance: the type stays until the group is empty.
    leaving = group_of()
    assert leaving.supports_protocols("consumer", ["anything"])
    assert not leaving.supports_protocols("connect", ["anything"])


def test_generation_increases_and_wraps_around() -> None:
    group = group_of(member("a"))
    group.next_generation(NOW_MS)
    assert (group.generation, group.state, group.protocol_name) == (1, GroupState.COMPLETING_REBALANCE, "range")
    group.move_to(GroupState.PREPARING_REBALANCE, NOW_MS)
    group.remove("a")
    group.next_generation(NOW_MS)
    assert (group.generation, group.state, group.protocol_name) == (2, GroupState.EMPTY, None)
    group.generation = 2**31 - 1
    group.move_to(GroupState.PREPARING_REBALANCE, NOW_MS)
    group.next_generation(NOW_MS)
    assert group.generation == 1


def test_subscribed_topics_are_the_union_of_the_members_subscriptions() -> None:
    group = group_of(member("a", topics="t,u"), member("b", topics="v"))
    # Not known yet: a consumer group counts as subscribed to everything.
    assert group.is_subscribed_to("anything")
    group.next_generation(NOW_MS)
    assert group.subscribed_topics == {"t", "u", "v"}
    assert group.is_subscribed_to("v")
    assert not group.is_subscribed_to("w")
    for name in ("a", "b"):
        group.remove(name)
    group.move_to(GroupState.PREPARING_REBALANCE, NOW_MS)
    group.next_generation(NOW_MS)
    assert not group.is_subscribed_to("t")
    assert not ClassicGroup("simple").is_subscribed_to("t")


def test_unreadable_subscriptions_count_as_all_topics() -> None:
    broken = member("a")
    broken.protocols = [("range", b"\0\0\0\0\0\x09")]  # Claims nine topics, and has none.
    group = group_of(broken)
    group.next_generation(NOW_MS)
    assert group.subscribed_topics is None
    assert group.is_subscribed_to("t")
    other = group_of(member("a"))
    other.protocol_type = "connect"
    other.next_generation(NOW_MS)
    assert not other.is_subscribed_to("t")


@pytest.mark.parametrize(
    # The format is an int16 version, an int32 count, and topics with int16 lengths. Each case is cut short or negative.
    "metadata",
    [b"", b"\0\0", b"\0\0\0\0\0\1", b"\0\0\0\0\0\1\0\5ab", b"\0\0\xff\xff\xff\xff", b"\0\0\0\0\0\1\xff\xff"],
)
def test_damaged_subscriptions_are_refused(metadata: bytes) -> None:
    import struct

    with pytest.raises((struct.error, ValueError)):
        subscription_topics(metadata)


def test_group_uses_the_largest_rebalance_timeout_of_its_members() -> None:
    assert ClassicGroup("g").rebalance_timeout_ms == 0
    assert group_of(member("a", rebalance_ms=10), member("b", rebalance_ms=30)).rebalance_timeout_ms == 30


def test_group_is_restored_from_its_record() -> None:
    group = group_of(member("a", "range", "sticky", instance="i", rebalance_ms=7000), member("b", topics="u"))
    group.next_generation(NOW_MS)
    group.members["a"].assignment = b"all"
    group.move_to(GroupState.STABLE, NOW_MS)
    back = ClassicGroup.from_value("g", group.to_value())
    assert (back.state, back.generation, back.protocol_type, back.protocol_name) == (GroupState.STABLE, 1, "consumer", "range")
    assert (back.leader_id, back.static_members, back.state_since_ms) == ("a", {"i": "a"}, NOW_MS)
    assert back.subscribed_topics == {"t", "u"}
    restored = back.members["a"]
    assert (restored.assignment, restored.rebalance_timeout_ms, restored.session_timeout_ms) == (b"all", 7000, 6000)
    # Only the metadata of the chosen protocol is stored.
    assert restored.protocols == [("range", subscription(["t"]))]
    assert back.to_value() == group.to_value()


def test_empty_group_is_restored_from_its_record() -> None:
    group = group_of()
    group.next_generation(NOW_MS)
    back = ClassicGroup.from_value("g", group.to_value())
    assert (back.state, back.generation, back.leader_id, back.protocol_name) == (GroupState.EMPTY, 1, None, None)
    assert back.subscribed_topics == frozenset()


def test_missing_rebalance_timeout_defaults_to_the_session_timeout() -> None:
    group = group_of(member("a"))
    group.next_generation(NOW_MS)
    value = group.to_value()
    value.members[0].rebalance_timeout = -1
    assert ClassicGroup.from_value("g", value).members["a"].rebalance_timeout_ms == 6000


def test_member_is_waiting_during_sync_and_during_a_join_unless_it_is_new() -> None:
    joiner = member("a")
    assert not joiner.is_waiting
    joiner.join_reply = print
    assert joiner.is_waiting
    # A new member has five minutes for its first response, then it is timed out even though it waits.
    joiner.is_new = True
    assert not joiner.is_waiting
    joiner.join_reply, joiner.sync_reply = None, print
    assert joiner.is_waiting


@pytest.mark.parametrize(("is_strict", "successors"), [(False, ["c", "b"]), (True, ["a", "b"])])
def test_the_next_leader_is_the_oldest_member_unless_hashes_decide(is_strict: bool, successors: list[str]) -> None:
    group = group_of(*map(member, "dcba"))
    group.remove("d", is_strict=is_strict)
    assert group.leader_id == successors[0]
    group.members[group.leader_id].join_reply = None
    assert group.elect_joined_leader(is_strict=is_strict)
    assert group.leader_id == successors[1]
