"""Conformance tests of the classic group protocol with raw requests, against tinykraft and Apache Kafka.

`send` and `receive` do the two halves separately, and `is_answered(seconds)` says whether a response arrives in that time.
"""

import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.delete_groups import DeleteGroupsRequest
from tinykraft_wire.protocol.messages.describe_groups import DescribeGroupsRequest
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.heartbeat import HeartbeatRequest
from tinykraft_wire.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest, MemberIdentity
from tinykraft_wire.protocol.messages.list_groups import ListGroupsRequest
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from tinykraft_wire.protocol.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
)
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup
from tinykraft_wire.protocol.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment
from waiting import wait_until

from .conftest import SESSION_TIMEOUT_MS, SHORT_SESSION_MS, Target
from .raw import TIMEOUT_SECONDS, Raw

MakeTopic = Callable[..., str]
# An encoded consumer subscription: version 0, the single topic "t", and no user data.
SUBSCRIPTION = b"\0\0\0\0\0\1\0\1t\xff\xff\xff\xff"


class Member:
    """A group member with its own connection, because a pending JoinGroup blocks the connection.

    `instance` makes it a static member, and `options` override request fields. `heartbeat`, `commit` and `leave` return the name
    of the error code.
    """

    def __init__(self, target: Target, group: str, *, instance: str | None = None, protocols: str = "range") -> None:
        self.raw = Raw(target)
        self.group, self.instance, self.protocols = group, instance, protocols
        self.member_id, self.generation = "", -1

    def request(self, **options: Any) -> JoinGroupRequest:
        values: dict[str, Any] = {
            "group_id": self.group,
            "session_timeout_ms": SESSION_TIMEOUT_MS,
            "rebalance_timeout_ms": 20_000,
            "member_id": self.member_id,
            "group_instance_id": self.instance,
            "protocol_type": "consumer",
            "protocols": [JoinGroupRequestProtocol(name=name, metadata=SUBSCRIPTION) for name in self.protocols.split(",")],
        }
        return JoinGroupRequest(**{**values, **options})

    def ask_to_join(self, **options: Any) -> None:
        """Get a member id if needed, then send JoinGroup. `joined` reads the response."""
        if not self.member_id and self.instance is None:
            first = self.raw.ask(self.request(**options))
            assert first.error_code == ErrorCode.MEMBER_ID_REQUIRED, first
            self.member_id = first.member_id
        self.raw.send(self.request(**options))

    def joined(self) -> Any:
        response = self.raw.receive()
        if response.error_code == ErrorCode.NONE:
            self.member_id, self.generation = response.member_id, response.generation_id
        return response

    def join(self, **options: Any) -> Any:
        self.ask_to_join(**options)
        return self.joined()

    def ask_to_sync(self, assignments: "dict[Member, bytes] | None" = None, **options: Any) -> None:
        shares = [
            SyncGroupRequestAssignment(member_id=member.member_id, assignment=what)
            for member, what in (assignments or {}).items()
        ]
        values: dict[str, Any] = {
            "group_id": self.group,
            "generation_id": self.generation,
            "member_id": self.member_id,
            "group_instance_id": self.instance,
            "protocol_type": "consumer",
            "protocol_name": "range",
            "assignments": shares,
        }
        self.raw.send(SyncGroupRequest(**{**values, **options}))

    def sync(self, assignments: "dict[Member, bytes] | None" = None, **options: Any) -> Any:
        self.ask_to_sync(assignments, **options)
        return self.raw.receive()

    def heartbeat(self, **options: Any) -> str:
        values: dict[str, Any] = {"group_id": self.group, "generation_id": self.generation, "member_id": self.member_id}
        request = HeartbeatRequest(**{**values, "group_instance_id": self.instance, **options})
        return ErrorCode(self.raw.ask(request).error_code).name

    def commit(self, topic: str, offset: int, *, version: int = 9, metadata: str = "", **options: Any) -> str:
        item = OffsetCommitRequestPartition(partition_index=0, committed_offset=offset, committed_metadata=metadata)
        values: dict[str, Any] = {
            "group_id": self.group,
            "generation_id_or_member_epoch": self.generation,
            "member_id": self.member_id,
            "group_instance_id": self.instance,
            "topics": [OffsetCommitRequestTopic(name=topic, partitions=[item])],
        }
        response = self.raw.ask(OffsetCommitRequest(**{**values, **options}), version)
        return ErrorCode(response.topics[0].partitions[0].error_code).name

    def leave(self) -> str:
        members = [MemberIdentity(member_id=self.member_id, group_instance_id=self.instance)]
        return ErrorCode(self.raw.ask(LeaveGroupRequest(group_id=self.group, members=members)).members[0].error_code).name


NewMember = Callable[..., Member]


def is_loaded(raw: Raw, group: str) -> bool:
    """Whether the coordinator is known and has loaded all of `__consumer_offsets`, which 50 made-up group ids cover."""
    if raw.ask(FindCoordinatorRequest(coordinator_keys=[group])).coordinators[0].error_code:
        return False
    everywhere = DescribeGroupsRequest(groups=[f"somewhere-{number}" for number in range(50)])
    return {described.error_code for described in raw.ask(everywhere, 5).groups} == {ErrorCode.NONE}


def commit_offsets(target: Target, group: str, topic: str, offsets: list[int], *, version: int = 9, **options: Any) -> None:
    """Commit one offset for each partition, with the leader epoch 0, as a client that is no member of the group."""
    partitions = [
        OffsetCommitRequestPartition(partition_index=index, committed_offset=offset, committed_leader_epoch=0)
        for index, offset in enumerate(offsets)
    ]
    request = OffsetCommitRequest(group_id=group, topics=[OffsetCommitRequestTopic(name=topic, partitions=partitions)], **options)
    with Raw(target) as raw:
        wait_until(lambda: is_loaded(raw, group), "the group coordinator")
        results = raw.ask(request, version).topics[0].partitions
    assert [result.error_code for result in results] == [ErrorCode.NONE] * len(offsets)


@pytest.fixture
def member(target: Target) -> Iterator[NewMember]:
    """A function that makes members of one fresh group, when the coordinator has every partition of the offsets topic."""
    group = target.fresh("raw")
    made: list[Member] = []
    with Raw(target) as raw:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not is_loaded(raw, group):
            assert time.monotonic() < deadline
            time.sleep(0.05)

    def make(**options: Any) -> Member:
        made.append(Member(target, options.pop("group", group), **options))
        return made[-1]

    yield make
    for created in made:
        created.raw.__exit__(None, None, None)


def rebalances(member: Member) -> None:
    """Send heartbeats until one reports the rebalance, which a request on another connection may not have started yet."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while (answer := member.heartbeat()) != "REBALANCE_IN_PROGRESS":
        assert answer == "NONE"
        assert time.monotonic() < deadline
        time.sleep(0.02)


def make_stable(*members: Member) -> None:
    """Bring the group to the Stable state. The first member leads, and each member's assignment is its index."""
    first, *others = members
    first.join()
    if others:
        assert first.sync({first: b"alone"}).error_code == 0
        for other in others:
            other.ask_to_join()
        rebalances(first)
        first.ask_to_join()
        for joining in members:
            assert joining.joined().error_code == 0
    shares = {joining: b"%d" % number for number, joining in enumerate(members)}
    for other in others:
        other.ask_to_sync()
    assert first.sync(shares).assignment == b"0"
    for number, other in enumerate(others, 1):
        assert other.raw.receive().assignment == b"%d" % number


def test_members_join_sync_and_leave_through_successive_generations(member: NewMember) -> None:
    alice, bob = member(), member()
    alone = alice.join()
    assert (alone.generation_id, alone.protocol_type, alone.protocol_name) == (1, "consumer", "range")
    assert alone.leader == alone.member_id == alice.member_id
    assert [(found.member_id, found.metadata) for found in alone.members] == [(alice.member_id, SUBSCRIPTION)]
    synced = alice.sync({alice: b"alone"})
    assert (synced.assignment, synced.protocol_type, synced.protocol_name) == (b"alone", "consumer", "range")
    bob.ask_to_join()
    assert not bob.raw.is_answered(0.3)
    assert alice.heartbeat() == "REBALANCE_IN_PROGRESS"
    alice.ask_to_join()
    leader, follower = alice.joined(), bob.joined()
    assert (leader.generation_id, follower.generation_id) == (2, 2)
    assert {found.member_id for found in leader.members} == {alice.member_id, bob.member_id}
    assert (follower.members, follower.leader) == ([], alice.member_id)
    bob.ask_to_sync()
    assert not bob.raw.is_answered(0.3)
    assert alice.sync({alice: b"first"}).assignment == b"first"
    assert bob.raw.receive().assignment == b""
    assert (alice.heartbeat(), bob.heartbeat()) == ("NONE", "NONE")
    # A repeated join of a follower gets the same response, whereas that of the leader starts a rebalance.
    assert bob.join().generation_id == 2
    assert bob.sync().assignment == b""
    alice.ask_to_join()
    rebalances(bob)
    assert bob.leave() == "NONE"
    assert [found.member_id for found in alice.joined().members] == [alice.member_id]


def test_unknown_members_and_stale_generations_are_rejected(member: NewMember, make_topic: MakeTopic) -> None:
    topic = make_topic()
    alice = member()
    make_stable(alice)
    assert alice.heartbeat(generation_id=5) == "ILLEGAL_GENERATION"
    assert alice.heartbeat(member_id="stranger") == "UNKNOWN_MEMBER_ID"
    assert alice.heartbeat(group_id="no-such-group") == "UNKNOWN_MEMBER_ID"
    assert alice.heartbeat(group_id="") == "INVALID_GROUP_ID"
    assert alice.heartbeat(group_instance_id="i") == "UNKNOWN_MEMBER_ID"
    assert alice.sync(generation_id=0).error_code == ErrorCode.ILLEGAL_GENERATION
    assert alice.sync(member_id="stranger").error_code == ErrorCode.UNKNOWN_MEMBER_ID
    assert alice.sync(protocol_name="other").error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    assert alice.sync(protocol_type="other").error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    assert alice.commit(topic, 1) == "NONE"
    assert alice.commit(topic, 1, generation_id_or_member_epoch=9) == "ILLEGAL_GENERATION"
    assert alice.commit(topic, 1, generation_id_or_member_epoch=-1) == "ILLEGAL_GENERATION"
    assert alice.commit(topic, 1, member_id="stranger") == "UNKNOWN_MEMBER_ID"
    assert alice.commit(topic, 1, member_id="", generation_id_or_member_epoch=-1) == "UNKNOWN_MEMBER_ID"
    assert alice.commit(topic, 1, group_id="no-such-group") == "GROUP_ID_NOT_FOUND"
    assert alice.commit(topic, 1, group_id="no-such-group", version=8) == "ILLEGAL_GENERATION"
    assert alice.commit("no-such-topic", 1) == "UNKNOWN_TOPIC_OR_PARTITION"


def test_commit_is_rejected_until_the_group_has_synced(member: NewMember, make_topic: MakeTopic) -> None:
    topic = make_topic()
    alice = member()
    alice.join()
    assert alice.commit(topic, 1) == "REBALANCE_IN_PROGRESS"
    # Joining again with the same metadata keeps the generation.
    generation = alice.generation
    assert alice.join().generation_id == generation
    alice.sync({alice: b""})
    assert alice.commit(topic, 1) == "NONE"


def test_offset_metadata_is_limited_to_4096_utf16_units(member: NewMember, make_topic: MakeTopic) -> None:
    topic, alice = make_topic(), member()
    make_stable(alice)
    assert alice.commit(topic, 1, metadata="글" * 4096) == "NONE"  # Three bytes in UTF-8, but one UTF-16 unit.
    assert alice.commit(topic, 1, metadata="x" * 4097) == "OFFSET_METADATA_TOO_LARGE"
    assert alice.commit(topic, 1, metadata="😀" * 2049) == "OFFSET_METADATA_TOO_LARGE"  # An emoji is two UTF-16 units.
    assert alice.commit(topic, 1, metadata="😀" * 2048) == "NONE"


def test_invalid_join_requests_are_rejected(member: NewMember) -> None:
    alice, bob = member(), member()
    make_stable(alice)
    for options, code in [
        ({"protocol_type": "connect"}, ErrorCode.INCONSISTENT_GROUP_PROTOCOL),
        ({"protocols": []}, ErrorCode.INCONSISTENT_GROUP_PROTOCOL),
        ({"protocols": [JoinGroupRequestProtocol(name="other", metadata=b"")]}, ErrorCode.INCONSISTENT_GROUP_PROTOCOL),
        ({"session_timeout_ms": SHORT_SESSION_MS - 1}, ErrorCode.INVALID_SESSION_TIMEOUT),
        ({"session_timeout_ms": 1_800_001}, ErrorCode.INVALID_SESSION_TIMEOUT),
        ({"group_id": ""}, ErrorCode.INVALID_GROUP_ID),
        ({"member_id": "made-up"}, ErrorCode.UNKNOWN_MEMBER_ID),
        ({"member_id": "made-up", "group_id": "no-such-group"}, ErrorCode.UNKNOWN_MEMBER_ID),
        ({"member_id": "made-up", "group_instance_id": "i"}, ErrorCode.UNKNOWN_MEMBER_ID),
    ]:
        response = bob.raw.ask(bob.request(**options))
        assert ErrorCode(response.error_code) is code, options


def test_rejoining_static_member_fences_its_predecessor(member: NewMember, make_topic: MakeTopic) -> None:
    topic = make_topic()
    alice, bob = member(instance="one"), member(instance="two")
    make_stable(alice, bob)
    again = member(instance="two")
    back = again.join()
    assert (back.generation_id, back.leader, back.members, back.skip_assignment) == (2, alice.member_id, [], False)
    assert again.member_id != bob.member_id
    assert again.sync().assignment == b"1"
    assert alice.heartbeat() == again.heartbeat() == "NONE"
    assert bob.heartbeat() == "FENCED_INSTANCE_ID"
    assert bob.commit(topic, 1) == "FENCED_INSTANCE_ID"
    assert bob.leave() == "FENCED_INSTANCE_ID"
    assert bob.sync().error_code == ErrorCode.FENCED_INSTANCE_ID
    assert bob.join().error_code == ErrorCode.FENCED_INSTANCE_ID
    # A returning static leader is told to skip the assignment. Version 8 lacks that flag, so its response names the previous
    # member id as the leader instead.
    leader = member(instance="one")
    old = leader.raw.ask(leader.request(), 8)
    assert (old.generation_id, old.leader, old.members) == (2, alice.member_id, [])
    new = leader.join()
    assert (new.generation_id, new.leader, new.skip_assignment) == (2, new.member_id, True)
    assert {found.group_instance_id for found in new.members} == {"one", "two"}
    assert leader.sync().assignment == b"0"


def test_pending_join_of_a_replaced_static_member_is_fenced(member: NewMember) -> None:
    alice, bob = member(instance="one"), member(instance="two")
    make_stable(alice)
    bob.ask_to_join()
    assert not bob.raw.is_answered(0.3)
    other = member(instance="two")
    other.ask_to_join()
    assert bob.joined().error_code == ErrorCode.FENCED_INSTANCE_ID
    alice.ask_to_join()
    assert alice.joined().generation_id == other.joined().generation_id == 2


def test_protocol_with_the_most_votes_is_chosen(member: NewMember) -> None:
    alice, bob, carol = (member(protocols=names) for names in ("a,b", "c,b,a", "b,a"))
    alice.join()
    assert alice.sync({alice: b""}, protocol_name="a").error_code == 0
    bob.ask_to_join()
    carol.ask_to_join()
    alice.ask_to_join()
    assert {found.joined().protocol_name for found in (alice, bob, carol)} == {"b"}


def test_leave_group_returns_an_error_code_for_each_member(member: NewMember, target: Target) -> None:
    alice, bob = member(instance="one"), member()
    make_stable(alice, bob)
    identities = [
        MemberIdentity(member_id="stranger"),
        MemberIdentity(member_id="", group_instance_id="nobody"),
        MemberIdentity(member_id="", group_instance_id="one"),
        MemberIdentity(member_id=bob.member_id),
    ]
    with Raw(target) as admin:
        response = admin.ask(LeaveGroupRequest(group_id=alice.group, members=identities))
        assert response.error_code == 0
        assert [ErrorCode(found.error_code).name for found in response.members] == [
            "UNKNOWN_MEMBER_ID",
            "UNKNOWN_MEMBER_ID",
            "NONE",
            "NONE",
        ]
        gone = admin.ask(LeaveGroupRequest(group_id=alice.group, members=identities[3:]))
        assert gone.members[0].error_code == ErrorCode.UNKNOWN_MEMBER_ID
        for version in (0, 1, 2):
            old = admin.ask(LeaveGroupRequest(group_id="no-such-group", member_id="m"), version)
            assert old.error_code == ErrorCode.UNKNOWN_MEMBER_ID
        assert admin.ask(LeaveGroupRequest(group_id="", members=[])).error_code == ErrorCode.INVALID_GROUP_ID
        (described,) = admin.ask(DescribeGroupsRequest(groups=[alice.group])).groups
        assert (described.group_state, described.members) == ("Empty", [])


def test_pending_member_can_leave_before_it_has_joined(member: NewMember, target: Target) -> None:
    alice = member()
    first = alice.raw.ask(alice.request())
    alice.member_id = first.member_id
    assert alice.leave() == "NONE"
    assert alice.leave() == "UNKNOWN_MEMBER_ID"
    assert alice.raw.ask(alice.request()).error_code == ErrorCode.UNKNOWN_MEMBER_ID


@pytest.mark.full
def test_silent_member_is_removed_after_its_session_timeout(member: NewMember) -> None:
    alice, bob = member(), member()
    make_stable(alice, bob)
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while alice.heartbeat() == "NONE":
        assert time.monotonic() < deadline
        time.sleep(0.2)
    assert alice.heartbeat() == "REBALANCE_IN_PROGRESS"
    assert bob.heartbeat() == "UNKNOWN_MEMBER_ID"
    assert [found.member_id for found in alice.join().members] == [alice.member_id]


@pytest.mark.full
def test_member_that_does_not_rejoin_is_removed_after_the_rebalance_timeout(member: NewMember) -> None:
    alice, bob = member(), member()
    make_stable(alice, bob)
    # Bob rejoins with a timeout of 3 s. His metadata is unchanged, so nothing rebalances and his 20 s stay in force.
    bob.ask_to_join(rebalance_timeout_ms=3000)
    assert bob.joined().generation_id == alice.generation
    alice.ask_to_join(rebalance_timeout_ms=3000)
    # The leader's rejoin starts a rebalance, which waits for the largest timeout of all members: Bob's 20 s.
    assert not alice.raw.is_answered(4)
    bob.ask_to_join(rebalance_timeout_ms=3000)
    assert alice.joined().generation_id == bob.joined().generation_id == 3
    # Both timeouts are 3 s now. Bob misses the next rebalance and is removed.
    assert alice.sync({alice: b"", bob: b""}).error_code == 0
    alice.ask_to_join(rebalance_timeout_ms=3000)
    assert [found.member_id for found in alice.joined().members] == [alice.member_id]
    assert bob.heartbeat() == "UNKNOWN_MEMBER_ID"


def test_group_without_members_stores_offsets(target: Target, member: NewMember, make_topic: MakeTopic) -> None:
    topic = make_topic()
    simple = member()
    assert simple.commit(topic, 7, metadata="note") == "NONE"
    with Raw(target) as admin:
        groups = [OffsetFetchRequestGroup(group_id=name, topics=None) for name in (simple.group, "no-such-group")]
        known, unknown = admin.ask(OffsetFetchRequest(groups=groups, require_stable=True), 9).groups
        (found,) = known.topics
        assert (found.name, found.partitions[0].committed_offset, found.partitions[0].metadata) == (topic, 7, "note")
        assert (unknown.error_code, unknown.topics) == (0, [])
        listed = {group.group_id: group for group in admin.ask(ListGroupsRequest(types_filter=["Classic"])).groups}[simple.group]
        assert (listed.protocol_type, listed.group_state, listed.group_type) == ("", "Empty", "classic")
        (described,) = admin.ask(DescribeGroupsRequest(groups=[simple.group])).groups
        assert (described.group_state, described.protocol_type, described.protocol_data) == ("Empty", "", "")


def test_offsets_and_groups_are_deleted_only_when_unused(target: Target, member: NewMember) -> None:
    alice = member()
    topics = {name: ensure_topic(target, name) for name in ("t", "u")}
    make_stable(alice)
    for topic in topics.values():
        assert alice.commit(topic, 3) == "NONE"

    def delete_offset(topic: str, group: str = alice.group, index: int = 0) -> Any:
        item = OffsetDeleteRequestPartition(partition_index=index)
        request = OffsetDeleteRequest(group_id=group, topics=[OffsetDeleteRequestTopic(name=topic, partitions=[item])])
        return admin.ask(request)

    with Raw(target) as admin:
        subscribed = delete_offset("t")
        assert (subscribed.error_code, subscribed.topics[0].partitions[0].error_code) == (0, ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC)
        assert delete_offset("u").topics[0].partitions[0].error_code == 0
        for absent in (delete_offset("t", index=99), delete_offset("u", index=-1), delete_offset("never-made")):
            assert (absent.error_code, absent.topics[0].partitions[0].error_code) == (0, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        assert delete_offset("never-made", "no-such-group").error_code == ErrorCode.GROUP_ID_NOT_FOUND
        assert delete_offset("u", "no-such-group").error_code == ErrorCode.GROUP_ID_NOT_FOUND
        assert delete_offset("u", "").error_code == ErrorCode.INVALID_GROUP_ID
        names = [alice.group, "no-such-group"]
        results = admin.ask(DeleteGroupsRequest(groups_names=names)).results
        codes = {found.group_id: ErrorCode(found.error_code).name for found in results}
        assert codes == {alice.group: "NON_EMPTY_GROUP", "no-such-group": "GROUP_ID_NOT_FOUND"}
        assert alice.leave() == "NONE"
        assert admin.ask(DeleteGroupsRequest(groups_names=[alice.group])).results[0].error_code == 0
        (described,) = admin.ask(DescribeGroupsRequest(groups=[alice.group])).groups
        assert (described.group_state, described.error_code) == ("Dead", ErrorCode.GROUP_ID_NOT_FOUND)
        assert described.error_message == f"Group {alice.group} not found."
        (older,) = admin.ask(DescribeGroupsRequest(groups=[alice.group]), 5).groups
        assert (older.group_state, older.error_code) == ("Dead", 0)


def ensure_topic(target: Target, name: str) -> str:
    """Create the topic of exactly this name unless it exists, and return the name."""
    from confluent_kafka.admin import AdminClient, NewTopic

    admin = AdminClient({"bootstrap.servers": target.bootstrap_servers})
    if name not in admin.list_topics(timeout=TIMEOUT_SECONDS).topics:
        admin.create_topics([NewTopic(name, 1, 1)])[name].result(TIMEOUT_SECONDS)
    return name


def test_describe_groups_shows_member_metadata_only_in_a_stable_group(target: Target, member: NewMember) -> None:
    alice = member(instance="one")
    make_stable(alice)
    with Raw(target) as admin:
        request = DescribeGroupsRequest(groups=[alice.group], include_authorized_operations=True)
        (group,) = admin.ask(request).groups
        assert (group.group_state, group.protocol_type, group.protocol_data) == ("Stable", "consumer", "range")
        # 3400 is the bit mask of READ, DELETE, DESCRIBE, DESCRIBE_CONFIGS and ALTER_CONFIGS.
        assert group.authorized_operations == 3400
        (found,) = group.members
        assert (found.member_id, found.group_instance_id) == (alice.member_id, "one")
        assert (found.client_id, found.client_host) == ("raw", "/127.0.0.1")
        assert (found.member_metadata, found.member_assignment) == (SUBSCRIPTION, b"0")
        # Rejoining with other metadata (an empty subscription) starts a rebalance.
        alice.raw.ask(alice.request(protocols=[JoinGroupRequestProtocol(name="range", metadata=b"\0\0\0\0\0\0\0\0\0\0")]))
        (group,) = admin.ask(DescribeGroupsRequest(groups=[alice.group])).groups
        assert (group.group_state, group.protocol_data) == ("CompletingRebalance", "")
        assert [found.member_metadata for found in group.members] == [b""]
