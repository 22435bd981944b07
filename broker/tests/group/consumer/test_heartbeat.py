"""Tests of ConsumerGroupHeartbeat (KIP-848): members join, hand over partitions, time out and leave.

A member's target is what it should own. A response has an assignment only if it changed, or if the request had all fields.

Epoch -1 leaves the group, and -2 is the temporary leave of a static member. `log.hold` delays commits until `log.release()`.

`written(first_batch)` lists Kafka's record types in each batch of the log, negative for a tombstone: 3 = group epoch, 5 = member,
7 = a member's target assignment, 8 = a member's current assignment.
"""

import random
from dataclasses import replace
from typing import Any
from uuid import UUID

import pytest
from tinykraft.coordinator.journal import Producer
from tinykraft.group.consumer.heartbeat import WAITING_INTERVAL_MS
from tinykraft.group.modern.membership import REMOVAL_RETRY_MS, STEPS_AT_ONCE
from tinykraft.metadata.image import GROUP_RESOURCE
from tinykraft_wire.protocol.errors import ErrorCode

from .scene import REBALANCE_MS, SESSION_MS, Scene, T, U, error, partitions

ALL = {0, 1, 2, 3}


@pytest.fixture
def scene() -> Scene:
    return Scene()


def test_a_partition_moves_only_after_its_owner_has_given_it_up(scene: Scene) -> None:
    first = scene.join("a")
    assert (first.member_epoch, partitions(first), first.heartbeat_interval_ms) == (2, ALL, 5000)
    second = scene.join("b")
    assert (second.member_epoch, partitions(second), second.heartbeat_interval_ms) == (3, set(), WAITING_INTERVAL_MS)
    # "a" is told to give up two partitions. Until it confirms that, it stays in epoch 2 and "b" gets nothing.
    revoking = scene.beat("a", 2)
    kept = partitions(revoking)
    assert (revoking.member_epoch, len(kept), scene.group.state) == (2, 2, "Reconciling")
    assert scene.beat("a", 2, ALL).member_epoch == 2
    assert scene.beat("b", 3).assignment is None
    confirmed = scene.beat("a", 2, kept)
    assert (confirmed.member_epoch, confirmed.assignment) == (3, None)
    got = scene.beat("b", 3)
    assert (partitions(got), got.heartbeat_interval_ms, scene.group.state) == (ALL - kept, 5000, "Stable")


def test_a_heartbeat_without_changes_writes_nothing_and_sets_no_timer(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    scene.pair()
    scene.wait(5000)
    written = len(scene.log.batches)
    monkeypatch.delattr(type(scene.clock), "call_at")  # Setting a timer would now raise.
    assert scene.beat("a", 3).assignment is None
    assert scene.written(written) == []


def test_a_full_request_gets_the_assignment_again(scene: Scene) -> None:
    kept, _ = scene.pair()
    assert partitions(scene.beat("a", 3, kept, rebalance_timeout_ms=REBALANCE_MS, subscribed_topic_names=["t"])) == kept


def test_previous_epoch_is_accepted_only_with_the_assigned_partitions(scene: Scene) -> None:
    assert scene.beat("a", 1).error_message == "Consumer group g not found."
    kept, _ = scene.pair()
    assert scene.beat("a", 2, kept).member_epoch == 3
    for epoch, owned in [(2, ALL), (2, None), (1, kept), (4, kept)]:
        assert error(scene.beat("a", epoch, owned)) == "FENCED_MEMBER_EPOCH"
    assert scene.beat("c", 3).error_message == "Member c is not a member of group g."
    assert partitions(scene.join("a")) == kept


def test_a_member_cannot_commit_a_partition_that_its_delayed_heartbeat_has_released(scene: Scene) -> None:
    scene.join("a")
    scene.join("b")
    # This heartbeat was sent before "a" had adopted its assignment, and "a" never sees the response.
    scene.beat("a", 2, set())
    taken = min(partitions(scene.beat("b", 3)))
    assert scene.commit("a", 2, taken) == "STALE_MEMBER_EPOCH"
    assert scene.commit("a", 2, taken, producer=Producer(1, 0)) == "ILLEGAL_GENERATION"
    assert error(scene.beat("a", 2)) == error(scene.beat("a", 2, ALL)) == "FENCED_MEMBER_EPOCH"


def test_a_member_without_an_id_gets_one(scene: Scene) -> None:
    assert list(scene.coordinator.shard.groups) == []
    assert [scene.join("").member_id] == list(scene.group.members) != [""]


def test_the_partitions_of_a_member_that_leaves_are_free_at_once(scene: Scene) -> None:
    scene.pair()
    assert scene.beat("a", -1).member_epoch == -1
    assert scene.written()[-1] == [-8, -7, -5, 3]
    assert partitions(scene.beat("b", 3)) == ALL
    assert error(scene.beat("a", -1)) == "UNKNOWN_MEMBER_ID"


def test_a_session_counts_from_the_last_heartbeat(scene: Scene) -> None:
    scene.pair()
    scene.wait(SESSION_MS - 1)
    scene.beat("b", 3)
    scene.wait(1)
    assert list(scene.group.members) == ["b"]
    scene.wait(SESSION_MS - 2)
    assert list(scene.group.members) == ["b"]
    scene.wait(1)
    assert scene.group.state == "Empty"


@pytest.mark.parametrize("failover", [False, True])
@pytest.mark.parametrize("confirms", [False, True])
def test_member_is_removed_unless_it_revokes_within_its_rebalance_timeout(scene: Scene, failover: bool, confirms: bool) -> None:
    scene.join("a")
    scene.join("b")
    kept = partitions(scene.beat("a", 2))
    if failover:
        scene.load()
    scene.wait(REBALANCE_MS - 1)
    scene.beat("a", 2, kept if confirms else ALL)
    scene.wait(1)
    assert ("a" in scene.group.members) == confirms


def test_a_removal_that_cannot_be_written_is_tried_again(scene: Scene) -> None:
    scene.join("a")
    scene.log.refuse = ErrorCode.NOT_ENOUGH_REPLICAS
    scene.wait(SESSION_MS)
    assert list(scene.group.members) == ["a"]
    scene.wait(REMOVAL_RETRY_MS)
    assert scene.group.members == {}


def test_no_member_is_removed_because_its_heartbeats_cannot_be_written(scene: Scene) -> None:
    scene.join("a")
    scene.join("b")
    kept = partitions(scene.beat("a", 2))
    scene.topic("t", T, 5)
    with scene.outage():
        for _ in range(SESSION_MS // 4000 + 1):
            assert error(scene.beat("a", 2, kept)) == error(scene.beat("b", 3)) == "COORDINATOR_NOT_AVAILABLE"
            scene.wait(4000)
    scene.wait(REMOVAL_RETRY_MS)
    assert error(scene.beat("a", 2, kept)) == error(scene.beat("b", 3)) == "NONE"


def test_topics_are_hashed_only_if_they_exist_and_may_have_changed(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    hashed: list[set[str]] = []
    monkeypatch.setattr(scene.coordinator.consumers, "metadata_hash", lambda topics: hashed.append(set(topics)) or 1)
    scene.join("a", subscribed_topic_names=["t", *map(str, range(100))])
    scene.image = replace(scene.image, offset=scene.image.offset + 1)
    scene.beat("a", 2)
    assert hashed == [{"t"}]


def test_many_different_subscriptions_are_read_in_steps(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    # A heartbeat computes `STEPS_AT_ONCE` steps of an assignment. With tiny steps, the rest continues in the background.
    monkeypatch.setattr("tinykraft.group.modern.target.WORK_PER_STEP", 1)
    for number in range(2 * STEPS_AT_ONCE):
        scene.join(f"m{number}", subscribed_topic_names=["t", f"own{number}"])
    assert scene.group.is_assigning
    scene.beat("m0", -1)
    for _ in range(2):
        scene.join("m1")
        scene.wait(1)
    assert sorted(index for target in scene.group.targets.values() for index in target.get(T, ())) == sorted(ALL)
    assert scene.group.assignment_epoch == scene.group.epoch


def test_response_waits_for_the_commit(scene: Scene) -> None:
    scene.log.hold = True
    responses = scene.send("a", 0, set(), rebalance_timeout_ms=1, subscribed_topic_names=["t"])
    assert responses == []
    scene.log.release(ErrorCode.REQUEST_TIMED_OUT)
    assert (error(responses[0]), responses[0].assignment) == ("COORDINATOR_NOT_AVAILABLE", None)
    scene.log.release()
    assert partitions(scene.join("a")) == ALL


def test_assignment_follows_created_grown_and_recreated_topics(scene: Scene) -> None:
    new, again = UUID(int=3), UUID(int=4)
    assert partitions(scene.join("a", subscribed_topic_names=["new"]), new) == set()
    scene.topic("other", UUID(int=9), 1)
    assert scene.beat("a", 2).member_epoch == 2
    scene.topic("new", new, 1)
    assert partitions(scene.beat("a", 2), new) == {0}
    scene.topic("new", new, 2)
    assert partitions(scene.beat("a", 3), new) == {0, 1}
    scene.topic("new", again, 2)
    assert scene.beat("a", 4).assignment.topic_partitions == []
    assert partitions(scene.beat("a", 4, set()), again) == {0, 1}


def test_unsubscribed_topic_is_revoked_without_waiting_for_the_assignment_interval() -> None:
    scene = Scene(group_consumer_assignment_interval_ms="1000")
    assert partitions(scene.join("a", subscribed_topic_names=["t", "u"]), U) == {0, 1}
    revoking = scene.beat("a", 2, subscribed_topic_names=["t"])
    assert (partitions(revoking), partitions(revoking, U), scene.group.state) == (ALL, set(), "Assigning")
    scene.wait(999)
    assert scene.beat("a", 2, ALL).member_epoch == 2
    scene.wait(1)
    assert scene.beat("a", 2).member_epoch == 3


def test_group_settings_override_heartbeat_interval_and_session_timeout(scene: Scene) -> None:
    own = {"consumer.heartbeat.interval.ms": "7000", "consumer.session.timeout.ms": "50000"}
    scene.image = replace(scene.image, configs={(GROUP_RESOURCE, "g"): own})
    assert scene.join("a").heartbeat_interval_ms == 7000
    scene.wait(49_999)
    assert scene.group.state == "Stable"
    scene.wait(1)
    assert scene.group.state == "Empty"


def test_assignor_is_chosen_by_the_majority_of_members(scene: Scene) -> None:
    scene.join("a")
    assert scene.group.preferred_assignor(["uniform", "range"]) == "uniform"
    for member_id in "bc":
        scene.join(member_id, server_assignor="range")
    assert [sorted(scene.group.targets[member_id][T]) for member_id in "abc"] == [[0, 1], [2], [3]]
    assert scene.group.preferred_assignor(["uniform", "range"]) == "range"
    assert scene.group.preferred_assignor(["uniform"]) == "uniform"


def test_static_member_rejoins_without_a_rebalance_even_in_a_full_group() -> None:
    scene = Scene(group_consumer_max_size="2")
    kept, _ = scene.pair(instance_id="i")
    assert error(scene.join("c")) == "GROUP_MAX_SIZE_REACHED"
    assert error(scene.join("a2", instance_id="i")) == "UNRELEASED_INSTANCE_ID"
    assert partitions(scene.join("a", instance_id="i")) == kept
    assert scene.beat("a", -2, instance_id="i").member_epoch == -2
    assert error(scene.join("b", instance_id="i")) == "INVALID_REQUEST"
    scene.wait(SESSION_MS - 1)
    assert scene.beat("b", 3).assignment is None
    back = scene.join("a2", instance_id="i")
    assert (back.member_epoch, partitions(back)) == (3, kept)
    scene.wait(1)
    assert (scene.group.epoch, scene.group.state) == (3, "Stable")
    assert error(scene.beat("a", 3, instance_id="i")) == "FENCED_INSTANCE_ID"
    assert scene.beat("b", 3, instance_id="j").error_message == "Instance id j is unknown."


@pytest.mark.parametrize("failover", [False, True])
def test_static_member_that_repeats_its_join_gets_its_place(scene: Scene, failover: bool) -> None:
    for member_id in ("first", "successor"):
        lost = scene.join(member_id, instance_id="i")
        if failover:
            scene.load()
        assert (scene.join(member_id, instance_id="i"), partitions(lost)) == (lost, ALL)
        assert error(scene.join("other", instance_id="i")) == "UNRELEASED_INSTANCE_ID"
        scene.beat(member_id, -2, instance_id="i")


def test_fenced_static_member_rejoins_and_releases_what_it_was_revoking(scene: Scene) -> None:
    scene.join("a", instance_id="i")
    scene.join("b")
    kept = partitions(scene.beat("a", 2, instance_id="i"))
    assert error(scene.beat("a", 9, instance_id="i")) == "FENCED_MEMBER_EPOCH"
    assert partitions(scene.join("a", instance_id="i")) == kept
    assert (partitions(scene.beat("b", 3)), scene.group.state) == (ALL - kept, "Stable")


def test_static_members_that_return_with_another_assignor_are_assigned_anew_once_they_are_the_majority(scene: Scene) -> None:
    topics = {"subscribed_topic_names": ["t", "u"]}
    for name in "cba":
        scene.join(name, instance_id=name, server_assignor="uniform", **topics)
    epochs = []
    for name in "abc":
        scene.beat(name, -2, instance_id=name)
        scene.join(f"{name}2", instance_id=name, server_assignor="range", **topics)
        epochs.append(scene.group.assignment_epoch)
    assert epochs == [4, 5, 5]
    assert scene.group.targets == {"a2": {T: {0, 1}, U: {0}}, "b2": {T: {2}, U: {1}}, "c2": {T: {3}}}


def test_naming_the_default_assignor_causes_no_rebalance(scene: Scene) -> None:
    scene.join("a")
    assert [scene.beat("a", 2, server_assignor=name).member_epoch for name in ("uniform", "range")] == [2, 3]


def test_static_member_that_does_not_return_is_removed_after_its_session(scene: Scene) -> None:
    scene.join("a", instance_id="i")
    scene.beat("a", -2, instance_id="i")
    scene.wait(SESSION_MS)
    assert (scene.group.members, scene.group.static_members) == ({}, {})


@pytest.mark.full
def test_a_large_assignment_goes_on_in_the_background_while_members_change(scene: Scene) -> None:
    scene.topic("t", T, 100_000)
    assert partitions(scene.join("a", instance_id="i")) == set()
    assert scene.group.is_assigning
    scene.beat("a", -2, instance_id="i")
    scene.join("a2", instance_id="i")
    scene.wait(1000)
    assert {member_id: len(target[T]) for member_id, target in scene.group.targets.items()} == {"a2": 100_000}
    assert scene.group.assignment_epoch == scene.group.epoch == 2


@pytest.mark.ci
@pytest.mark.parametrize("seed", range(10))
def test_no_partition_has_two_owners_despite_lost_responses_and_failovers(scene: Scene, seed: int) -> None:
    chance = random.Random(seed)
    scene.topic("t", T, 12)
    # What each client believes: its epoch and its partitions.
    clients: dict[str, tuple[int, set[int]]] = {name: (0, set()) for name in "abcde"}

    def beat(name: str, *, is_lost: bool = False) -> None:
        epoch, owned = clients[name]
        response: Any = scene.beat(name, epoch, owned, rebalance_timeout_ms=REBALANCE_MS, subscribed_topic_names=["t"])
        if not is_lost and error(response) != "COORDINATOR_NOT_AVAILABLE":
            clients[name] = (0, set()) if response.error_code else (response.member_epoch, partitions(response))
        held = [index for _, indexes in clients.values() for index in indexes]
        assert len(held) == len(set(held))

    for _ in range(150):
        # At random: a member leaves, a failover happens, a write fails, or a heartbeat is sent whose response may be lost.
        name, dice = chance.choice("abcde"), chance.random()
        if dice < 0.1:
            clients[name] = (0, set())
            scene.beat(name, -1)
        elif dice < 0.13:
            scene.load()
        elif dice < 0.2:
            scene.log.refuse = ErrorCode.NOT_ENOUGH_REPLICAS
        else:
            beat(name, is_lost=dice < 0.4)
    scene.log.refuse = None
    for name in "abcde" * 5:
        beat(name)
    assert scene.group.state == "Stable"
    assert sorted(len(owned) for _, owned in clients.values()) == [2, 2, 2, 3, 3]


def test_a_static_member_that_returns_during_an_assignment_gets_the_target_of_its_former_id(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tinykraft.group.modern.membership.STEPS_AT_ONCE", 1)
    monkeypatch.setattr("tinykraft.group.assignors.WORK_PER_STEP", 1)
    scene.join("old", instance_id="i")
    assert scene.group.is_assigning
    scene.beat("old", -2, instance_id="i")
    scene.join("new", instance_id="i")
    scene.wait(100)
    assert {member_id: set(target[T]) for member_id, target in scene.group.targets.items()} == {"new": set(ALL)}


def test_description_contains_all_fields_that_the_member_sent(scene: Scene) -> None:
    scene.join("a", instance_id="i", rack_id="north", subscribed_topic_names=["u", "t"], subscribed_topic_regex="t.*")
    (member,) = scene.described().members
    assert (member.member_id, member.instance_id, member.rack_id) == ("a", "i", "north")
    assert (member.subscribed_topic_names, member.subscribed_topic_regex) == (["t", "u"], "t.*")
    assert (member.client_id, member.client_host, member.member_epoch) == ("test", "/127.0.0.1", scene.group.epoch)
