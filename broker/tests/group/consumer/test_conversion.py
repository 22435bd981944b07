"""Tests of upgrading a classic group to the consumer protocol (KIP-848), and of downgrading it again.

They cover what cannot be compared with Apache Kafka: records, timers, policies, failovers and groups in mid-rebalance. What
clients normally see is in tests/conformance/test_conversion_raw.py.

`written(first_batch)` lists Kafka's record types in each batch of the log, negative for a tombstone: 2 = classic group, 3 = group
epoch, 4 = obsolete topic metadata, 5 = member, 6 = target assignment epoch, 7 = a member's target assignment, 8 = a member's
current assignment.
"""

import random
from typing import Any

import pytest
from tinykraft.coordinator.journal import NO_PRODUCER, Producer
from tinykraft_wire.client.consumer_protocol import decode_assignment, decode_subscription, encode_assignment, encode_subscription
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.heartbeat import HeartbeatRequest
from tinykraft_wire.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest, MemberIdentity
from tinykraft_wire.protocol.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment

from .scene import CLIENT, REBALANCE_MS, SESSION_MS, Scene, T, error, partitions

ALL = {0, 1, 2, 3}
# The session timeout of classic members. `SESSION_MS` is that of consumer-protocol members.
OWN_SESSION_MS = 20_000
REBALANCE = "REBALANCE_IN_PROGRESS"


def new_scene(**settings: str) -> Scene:
    return Scene(group_initial_rebalance_delay_ms="0", **settings)


class Classic:
    """A member that uses the classic protocol. `join` and `sync` return lists that receive the response."""

    def __init__(self, scene: Scene, instance_id: str | None = None) -> None:
        self.scene, self.member_id, self.generation = scene, "", -1
        self.assignors = ["range"]
        self.who = {"group_id": "g", "group_instance_id": instance_id}

    def join(self, owned: set[int] = frozenset(), metadata: bytes | None = None, version: int = 3) -> list[Any]:
        metadata = metadata or encode_subscription(["t"], [("t", index) for index in owned])
        request = JoinGroupRequest(
            **self.who,
            member_id=self.member_id,
            session_timeout_ms=OWN_SESSION_MS,
            rebalance_timeout_ms=REBALANCE_MS,
            protocol_type="consumer",
            protocols=[JoinGroupRequestProtocol(name=name, metadata=metadata) for name in self.assignors],
        )
        responses: list[Any] = []

        def joined(response: Any) -> None:
            responses.append(response)
            if error(response) == "NONE":
                self.member_id, self.generation = response.member_id, response.generation_id

        self.scene.manager.join_group(request, version, CLIENT, joined)
        self.scene.wait(0)
        return responses

    def sync(self, shares: dict[str, set[int]] | None = None) -> list[Any]:
        """Send SyncGroup. The group's leader passes `shares`, the partitions of each member."""
        request = SyncGroupRequest(**self.who, member_id=self.member_id, generation_id=self.generation)
        for member_id, share in (shares or {}).items():
            assignment = encode_assignment(("t", index) for index in share)
            request.assignments.append(SyncGroupRequestAssignment(member_id=member_id, assignment=assignment))
        responses: list[Any] = []
        self.scene.manager.sync_group(request, responses.append)
        return responses

    def rejoin(self, owned: set[int] = frozenset()) -> set[int]:
        """Join and sync, and return the assigned partitions."""
        self.join(owned)
        return partitions_in(self.sync()[0])

    def heartbeat(self) -> str:
        responses: list[Any] = []
        request = HeartbeatRequest(**self.who, member_id=self.member_id, generation_id=self.generation)
        self.scene.manager.heartbeat(request, responses.append)
        return error(responses[0])

    def leave(self) -> None:
        request = LeaveGroupRequest(group_id="g", members=[MemberIdentity(member_id=self.member_id)] * 2)
        self.scene.manager.leave_group(request, 3, lambda response: None)


def partitions_in(synced: Any) -> set[int]:
    assert error(synced) == "NONE", synced
    return {index for _, index in decode_assignment(synced.assignment)}


def sole_classic_member(scene: Scene, instance_id: str | None = None) -> Classic:
    """Build a stable classic group of one member that owns all partitions, and return that member."""
    member = Classic(scene, instance_id)
    member.join()
    member.sync({member.member_id: ALL})
    return member


def mixed_group(scene: Scene) -> Classic:
    """Build a group of one classic member and the consumer-protocol member "a", stable in epoch 2; returns the former."""
    classic = sole_classic_member(scene)
    scene.join("a")
    assert classic.rejoin() | partitions(scene.beat("a", 2)) == ALL
    return classic


def test_each_conversion_is_one_batch_in_kafkas_order() -> None:
    scene = new_scene()
    mixed_group(scene)
    assert scene.written()[1] == [-2, 5, 3, 7, 6, 8]
    scene.beat("a", -1)
    assert scene.written()[-1] == [-8, -7, -5, -8, -7, -5, -6, -4, -3, 2]


def test_upgrade_continues_after_a_failover() -> None:
    scene = new_scene()
    classic = sole_classic_member(scene)
    scene.join("a")
    scene.load()
    assert (classic.heartbeat(), scene.beat("a", 2).assignment) == (REBALANCE, None)
    assert classic.rejoin() | partitions(scene.beat("a", 2)) == ALL
    scene.load()
    scene.wait(OWN_SESSION_MS)
    assert list(scene.group.members) == ["a"]


def test_downgraded_group_still_rebalances_after_a_failover() -> None:
    scene = new_scene()
    classic = mixed_group(scene)
    scene.beat("a", -1)
    scene.load()
    assert (scene.group.type, classic.heartbeat()) == ("classic", REBALANCE)
    classic.join()
    classic.sync({classic.member_id: ALL})
    scene.load()
    assert classic.heartbeat() == "NONE"


def test_group_is_downgraded_when_its_last_consumer_protocol_member_times_out() -> None:
    scene = new_scene()
    classic = mixed_group(scene)
    for _ in range(3):
        assert (scene.group.type, classic.heartbeat()) == ("consumer", "NONE")
        scene.wait(SESSION_MS // 3)
    assert (scene.group.type, classic.heartbeat()) == ("classic", REBALANCE)


def test_classic_member_that_sends_heartbeats_but_does_not_rejoin_is_removed() -> None:
    scene = new_scene()
    classic = sole_classic_member(scene)
    scene.join("a")
    for _ in range(2):
        assert classic.heartbeat() == REBALANCE
        scene.wait(REBALANCE_MS // 2)
    assert (classic.heartbeat(), partitions(scene.beat("a", 2))) == ("UNKNOWN_MEMBER_ID", ALL)


@pytest.mark.parametrize("policy", ["disabled", "downgrade"])
def test_migration_policy_can_forbid_the_upgrade(policy: str) -> None:
    scene = new_scene(group_consumer_migration_policy=policy)
    classic = sole_classic_member(scene)
    refused = scene.join("a")
    assert (error(refused), classic.heartbeat()) == ("GROUP_ID_NOT_FOUND", "NONE")
    assert "online upgrade is disabled" in refused.error_message
    classic.leave()
    assert partitions(scene.join("a")) == ALL
    assert error(Classic(scene).join()[0]) == ("INCONSISTENT_GROUP_PROTOCOL" if policy == "disabled" else "NONE")


def test_group_of_only_classic_members_works_when_downgrade_is_forbidden() -> None:
    scene = new_scene(group_consumer_migration_policy="upgrade")
    classic = mixed_group(scene)
    scene.beat("a", -1)
    assert (classic.heartbeat(), classic.rejoin(), scene.group.type) == (REBALANCE, ALL, "consumer")
    scene.topic("t", scene.image.topics["t"].topic_id, 5)
    assert (classic.heartbeat(), classic.rejoin()) == (REBALANCE, ALL | {4})


def test_conversion_respects_the_size_limits_of_both_group_types() -> None:
    scene = new_scene(group_consumer_max_size="1")
    sole_classic_member(scene)
    assert (error(scene.join("a")), scene.group.type) == ("GROUP_MAX_SIZE_REACHED", "classic")
    scene = new_scene(group_max_size="1")
    classic = mixed_group(scene)
    Classic(scene).join()
    scene.beat("a", -1)
    assert scene.group.type == "consumer"
    classic.leave()
    assert scene.group.type == "classic"


def test_a_refused_write_converts_nothing() -> None:
    scene = new_scene()
    classic = sole_classic_member(scene)
    scene.log.refuse = ErrorCode.NOT_ENOUGH_REPLICAS
    assert (error(scene.join("a")), classic.heartbeat(), scene.group.type) == ("COORDINATOR_NOT_AVAILABLE", "NONE", "classic")


def test_a_member_leaves_even_if_the_downgrade_cannot_be_written() -> None:
    scene = new_scene()
    classic = mixed_group(scene)
    scene.log.refuse = ErrorCode.MESSAGE_TOO_LARGE
    assert (error(scene.beat("a", -1)), scene.group.type) == ("NONE", "consumer")
    assert (classic.heartbeat(), classic.rejoin(), scene.group.type) == (REBALANCE, ALL, "classic")


def test_partitions_still_being_revoked_by_a_cooperative_member_are_not_assigned() -> None:
    scene = new_scene()
    classic = sole_classic_member(scene)
    classic.join(ALL)
    assert partitions_in(classic.sync({classic.member_id: {0, 1}})[0]) == {0, 1}
    assert partitions(scene.join("a")) == set()
    assert classic.rejoin({0, 1}) == {0, 1}
    assert partitions(scene.beat("a", 3)) == {2, 3}


def test_static_member_that_upgrades_in_mid_rebalance_gets_unowned_partitions() -> None:
    scene = new_scene()
    first, second = sole_classic_member(scene, "one"), Classic(scene)
    second.join()
    first.join()
    first.sync({first.member_id: {0, 1}, second.member_id: {2, 3}})
    second.leave()
    assert partitions(scene.join("a", instance_id="one")) == ALL


def test_a_static_member_that_downgrades_in_mid_reconciliation_starts_a_rebalance() -> None:
    scene = new_scene()
    classic = sole_classic_member(scene)
    scene.join("a", instance_id="one")
    back = Classic(scene, "one")
    back.join()
    assert (scene.group.type, error(back.sync()[0]), classic.heartbeat()) == ("classic", REBALANCE, "ILLEGAL_GENERATION")


def test_a_static_member_that_downgrades_is_told_the_assignor_that_its_sync_must_name() -> None:
    scene = new_scene()
    scene.join("a", instance_id="one")
    for member in (Classic(scene), Classic(scene)):
        member.assignors = ["range", "sticky"]
        member.join()
    back = Classic(scene, "one")
    back.assignors = ["sticky", "range"]
    assert (back.join()[0].protocol_name, scene.group.protocol_name) == ("range", "range")


def test_a_classic_member_is_not_removed_because_its_joins_cannot_be_written() -> None:
    scene = new_scene()
    classic = sole_classic_member(scene)
    scene.join("a")
    assert classic.heartbeat() == REBALANCE
    with scene.outage():
        for _ in range(OWN_SESSION_MS // 4000 + 1):
            assert error(classic.join()[0]) == "COORDINATOR_NOT_AVAILABLE"
            scene.wait(4000)
    scene.wait(1000)
    assert classic.heartbeat() == REBALANCE


def test_a_group_is_upgraded_before_its_first_generation() -> None:
    scene = Scene()
    waiting = Classic(scene).join()
    assert len(partitions(scene.join("a"))) == 2
    assert error(waiting[0]) == REBALANCE


def test_a_subscription_is_answered_in_its_version_or_refused() -> None:
    scene = new_scene()
    scene.join("a")
    old = Classic(scene)
    assert error(old.join(metadata=b"\0")[0]) == "INCONSISTENT_GROUP_PROTOCOL"
    # A subscription of version 0, to the one topic "t", with null user data. The assignment must have version 0 too.
    old.join(metadata=b"\0\0" + b"\0\0\0\1\0\1t" + b"\xff\xff\xff\xff")
    assert old.sync()[0].assignment[:2] == b"\0\0"


class Cooperative(Classic):
    """A cooperative classic consumer; `step` does its next action. As the leader it revokes first, and assigns a round later."""

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        self.reads: set[int] = set()  # The partitions that it consumes now.
        # `joining` and `syncing` are None without a request, empty while one is pending, and then hold its response.
        self.must_join, self.joining, self.syncing = True, None, None

    def step(self) -> None:
        if self.syncing:
            synced, self.syncing = self.syncing[0], None
            if self._is_fine(error(synced)):
                self.must_join, self.reads = bool(self.reads - partitions_in(synced)), partitions_in(synced)
        elif self.joining:
            joined, self.joining = self.joining[0], None
            if self._is_fine(error(joined)):
                self.syncing = self.sync(self._shares(joined.members))
        elif self.joining is None and self.syncing is None and self.must_join:
            self.must_join, self.joining = False, self.join(self.reads, version=4) if self.member_id else self._first_join()
        elif self.joining is None and self.syncing is None:
            self._is_fine(self.heartbeat())

    def _first_join(self) -> list[Any]:
        self.member_id = self.join(version=4)[0].member_id
        return self.join(version=4)

    def _is_fine(self, code: str) -> bool:
        """Return whether a response succeeded. After an error the member must rejoin, and if it was fenced it stops reading."""
        if code not in ("NONE", REBALANCE):
            self.reads, self.member_id = set(), "" if code == "UNKNOWN_MEMBER_ID" else self.member_id
        self.must_join = code != "NONE"
        return code == "NONE"

    @staticmethod
    def _shares(members: list[Any]) -> dict[str, set[int]]:
        """Assign partitions round-robin, but leave out those that another member still owns."""
        owned = {member.member_id: decode_subscription(member.metadata).owned_partitions for member in members}
        owners = {index: member_id for member_id, topics in owned.items() for topic in topics for index in topic.partitions}
        return {
            member_id: {index for index in ALL if index % len(owned) == number and owners.get(index, member_id) == member_id}
            for number, member_id in enumerate(sorted(owned))
        }


class ConsumerProtocolMember:
    """A member that uses the consumer protocol; `step` sends one heartbeat."""

    def __init__(self, scene: Scene, member_id: str) -> None:
        self.scene, self.member_id, self.epoch = scene, member_id, 0
        self.reads: set[int] = set()

    def step(self) -> None:
        response = self.scene.beat(self.member_id, self.epoch, self.reads) if self.epoch else self.scene.join(self.member_id)
        self.epoch = response.member_epoch
        self.reads = set() if response.error_code else self.reads if response.assignment is None else partitions(response)

    def leave(self) -> None:
        self.scene.beat(self.member_id, -1)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(10))
def test_partitions_never_have_two_readers_and_end_up_assigned_as_members_change(seed: int) -> None:
    scene, chance = new_scene(), random.Random(seed)
    members: list[Any] = [Cooperative(scene)]

    def step() -> None:
        chance.choice(members).step()
        read = [index for member in members for index in member.reads]
        assert len(read) == len(set(read)), [member.reads for member in members]

    for number in range(300):
        if chance.random() < 0.05 and len(members) < 4:
            members.append(Cooperative(scene) if chance.random() < 0.5 else ConsumerProtocolMember(scene, f"m{number}"))
        elif chance.random() < 0.05 and len(members) > 1:
            members.pop(chance.randrange(len(members))).leave()
        step()
    for _ in range(300):
        step()
    assert set().union(*(member.reads for member in members)) == ALL
    assert all(member.reads for member in members)


def timers(scene: Scene) -> int:
    """Return the number of the coordinator's running timers."""
    return len(scene.coordinator.shard.journal._timers)


def join_as(scene: Scene, version: int = 3, **fields: Any) -> Any:
    """Send one classic JoinGroup with these fields, and return its immediate response."""
    protocols = [JoinGroupRequestProtocol(name=fields.pop("assignor", "range"), metadata=encode_subscription(["t"], []))]
    usual = {"group_id": "g", "session_timeout_ms": OWN_SESSION_MS, "protocol_type": "consumer", "protocols": protocols}
    responses: list[Any] = []
    scene.manager.join_group(JoinGroupRequest(**usual | fields), version, CLIENT, responses.append)
    (response,) = responses
    return response


@pytest.mark.parametrize(
    ("version", "fields", "expected"),
    [
        (3, {"session_timeout_ms": 1}, "INVALID_SESSION_TIMEOUT"),
        (3, {"protocol_type": "connect"}, "INCONSISTENT_GROUP_PROTOCOL"),
        (3, {"assignor": "roundrobin"}, "INCONSISTENT_GROUP_PROTOCOL"),
        (4, {}, "MEMBER_ID_REQUIRED"),
        (5, {"member_id": "x", "group_instance_id": "i"}, "UNKNOWN_MEMBER_ID"),
        (5, {"member_id": "x"}, "NONE"),
        (5, {"group_instance_id": "i"}, "NONE"),
    ],
)
def test_classic_join_to_a_consumer_group_is_validated(version: int, fields: dict[str, Any], expected: str) -> None:
    scene = new_scene(group_consumer_max_size="3")
    mixed_group(scene)
    response = join_as(scene, version, **fields)
    assert (error(response), len(scene.group.members)) == (expected, 3 if expected == "NONE" else 2)
    assert bool(response.member_id) or expected != "MEMBER_ID_REQUIRED"
    assert error(join_as(scene)) == ("GROUP_MAX_SIZE_REACHED" if expected == "NONE" else "NONE")


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"protocol_type": "consumer", "protocol_name": "range"}, "NONE"),
        ({"protocol_type": "connect"}, "INCONSISTENT_GROUP_PROTOCOL"),
        ({"protocol_name": "roundrobin"}, "INCONSISTENT_GROUP_PROTOCOL"),
        ({"generation_id": 1}, "ILLEGAL_GENERATION"),
        ({"member_id": "a"}, "UNKNOWN_MEMBER_ID"),
    ],
)
def test_only_a_valid_sync_of_a_classic_member_renews_its_session(fields: dict[str, Any], expected: str) -> None:
    scene = new_scene()
    classic, responses = mixed_group(scene), []
    scene.wait(1)
    usual = {"group_id": "g", "member_id": classic.member_id, "generation_id": 2}
    scene.manager.sync_group(SyncGroupRequest(**usual | fields), responses.append)
    scene.wait(OWN_SESSION_MS - 1)
    assert (error(*responses), classic.member_id in scene.group.members) == (expected, expected == "NONE")


def test_a_classic_member_that_joins_and_does_not_sync_is_removed() -> None:
    scene = new_scene()
    classic = mixed_group(scene)
    classic.join()
    scene.wait(REBALANCE_MS)
    assert (list(scene.group.members), timers(scene)) == (["a"], 1)


def test_sync_after_a_newer_assignment_makes_the_member_rejoin() -> None:
    scene = new_scene()
    classic = mixed_group(scene)
    classic.join()
    scene.join("b")
    assert error(*classic.sync()) == REBALANCE


def test_classic_member_is_asked_to_rejoin_once_all_its_new_partitions_are_free() -> None:
    scene, answers = new_scene(), []
    scene.pair()
    scene.topic("t", T, 6)
    owned = {"a": partitions(scene.beat("a", 3)), "b": partitions(scene.beat("b", 3))}
    classic = Classic(scene)
    assert classic.rejoin() == set()
    for member_id in owned:
        answers.append(classic.heartbeat())
        scene.beat(member_id, 4, partitions(scene.beat(member_id, 4)))
    assert [*answers, classic.heartbeat()] == ["NONE", "NONE", REBALANCE]


def test_an_administrator_removes_a_member_by_its_instance_id() -> None:
    scene, responses = new_scene(), []
    scene.pair(instance_id="i")
    members = [MemberIdentity(group_instance_id="i"), MemberIdentity(member_id="nobody")]
    scene.manager.leave_group(LeaveGroupRequest(group_id="g", members=members), 3, responses.append)
    scene.manager.leave_group(LeaveGroupRequest(group_id="g", member_id="nobody"), 2, responses.append)
    assert [error(result) for result in (*responses[0].members, responses[1])] == ["NONE", *["UNKNOWN_MEMBER_ID"] * 2]
    assert list(scene.group.members) == ["b"]


@pytest.mark.parametrize(
    ("protocol_type", "assignor", "assignment", "reason"),
    [
        # The bytes are a member's assignment. In the last two cases it has no partitions, and the user data "x".
        ("connect", "range", b"", "the group does not use the consumer embedded protocol"),
        ("consumer", "range", b"\0\0\xff", "the embedded consumer protocol is malformed"),
        ("consumer", "custom", bytes(6) + b"\0\0\0\1x", "an unsupported custom assignor is in use"),
        ("consumer", "cooperative-sticky", bytes(6) + b"\0\0\0\1x", None),
    ],
)
def test_a_group_is_not_upgraded_if_something_would_be_lost(
    protocol_type: str, assignor: str, assignment: bytes, reason: str | None
) -> None:
    scene = new_scene()
    member = sole_classic_member(scene)
    scene.group.protocol_type, scene.group.protocol_name = protocol_type, assignor
    scene.group.members[member.member_id].assignment = assignment
    response = scene.join("a")
    assert error(response) == ("GROUP_ID_NOT_FOUND" if reason else "NONE")
    assert not reason or response.error_message.startswith(f"Cannot upgrade classic group g to consumer group because {reason}")


def test_upgrade_needs_a_join_and_a_group_within_the_size_limit() -> None:
    scene = new_scene(group_consumer_max_size="1")
    sole_classic_member(scene)
    Classic(scene).join()
    assert scene.beat("a", 1).error_message == "Group g is not a consumer group."
    assert "exceeds the consumer group maximum size" in scene.join("a").error_message


def test_a_conversion_leaves_one_session_for_each_member_and_no_other_timer() -> None:
    scene = new_scene()
    classic = sole_classic_member(scene)
    Classic(scene).join(version=4)
    scene.join("a")
    assert timers(scene) == 2
    scene.beat("a", -1)
    classic.join()
    classic.sync({classic.member_id: ALL})
    assert timers(scene) == 1


def test_a_static_member_that_upgrades_a_settled_group_changes_no_epoch() -> None:
    scene = new_scene()
    sole_classic_member(scene, "i")
    joined = scene.join("a", instance_id="i")
    assert (joined.member_epoch, partitions(joined), timers(scene)) == (1, ALL, 1)


def test_a_static_member_cannot_commit_after_one_of_the_other_protocol_has_replaced_it() -> None:
    scene = new_scene()
    classic = sole_classic_member(scene, "i")
    epoch = scene.join("a", instance_id="i").member_epoch
    assert classic.heartbeat() == "FENCED_INSTANCE_ID"
    for producer in (NO_PRODUCER, Producer(1, 0)):
        assert scene.commit(classic.member_id, classic.generation, 0, producer=producer) == "UNKNOWN_MEMBER_ID"
    assert Classic(scene, "i").rejoin() == ALL
    assert error(scene.beat("a", epoch, instance_id="i")) == "GROUP_ID_NOT_FOUND"
    for producer in (NO_PRODUCER, Producer(1, 0)):
        assert scene.commit("a", epoch, 0, producer=producer) == "UNKNOWN_MEMBER_ID"


def test_an_empty_consumer_group_stays_if_it_cannot_be_replaced() -> None:
    scene = new_scene()
    scene.beat(scene.join("a").member_id, -1)
    with scene.outage():
        assert error(join_as(scene)) == "COORDINATOR_NOT_AVAILABLE"
    assert scene.group.type == "consumer"
