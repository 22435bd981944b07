"""Tests of a consumer group (KIP-848): loading it from its records, its offsets, and listing and deleting it.

`commit(member, epoch, partition)` commits an offset and returns the error's name. A commit with a `Producer` is transactional,
and one with the member "" and epoch -1 comes from outside the group.

`written(first_batch)` lists Kafka's record types in each batch of the log, negative for a tombstone: 1 = offset commit, 2 =
classic group, 3 = group epoch, 4 = obsolete topic metadata, 5 = member, 6 = target assignment epoch, 7 = a member's target
assignment, 8 = a member's current assignment, 16 = resolved regex.
"""

import random
from dataclasses import replace
from typing import Any

import pytest
from tinykraft.coordinator.journal import Producer
from tinykraft.group.consumer.group import LEGACY_TOPICS, ResolvedRegex
from tinykraft_wire.protocol.messages.delete_groups import DeleteGroupsRequest
from tinykraft_wire.protocol.messages.describe_groups import DescribeGroupsRequest
from tinykraft_wire.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from tinykraft_wire.protocol.messages.list_groups import ListGroupsRequest
from tinykraft_wire.protocol.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
)
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequestGroup

from .scene import CLIENT, Scene, T, error, partitions

WEEK_MS = 7 * 24 * 3_600_000


@pytest.fixture
def scene() -> Scene:
    return Scene()


def fetched(scene: Scene, **member: Any) -> Any:
    """Return the OffsetFetch response for all offsets of the group."""
    return scene.manager.offset_fetch(OffsetFetchRequestGroup(group_id="g", topics=None, **member))


def join_classic(scene: Scene) -> None:
    """Send a first classic JoinGroup, and never use the member id that it returns."""
    protocols = [JoinGroupRequestProtocol(name="range")]
    request = JoinGroupRequest(group_id="g", session_timeout_ms=10_000, protocol_type="consumer", protocols=protocols)
    scene.manager.join_group(request, 9, CLIENT, lambda response: None)


@pytest.mark.parametrize("seed", range(5))
def test_group_loads_from_the_last_record_of_each_key_in_any_order(scene: Scene, seed: int) -> None:
    scene.commit("", -1, 0)
    scene.pair(instance_id="i", rack_id="r")
    scene.join("gone")
    scene.beat("gone", -1)
    scene.join("c")
    scene.join("d")
    scene.beat("a", 3)
    before, members = scene.described(), scene.group.members
    assert members["a"].revoking
    # Keep only the last value of each key, as compaction does.
    records = list({key: value for batch in scene.log.batches for key, value in batch}.items())
    random.Random(seed).shuffle(records)
    other = Scene()
    other.log.add(records)
    other.load()
    assert (other.described(), other.group.members, other.group.static_members) == (before, members, {"i": "a"})
    assert [other.group.owner_of(T, index) for index in range(4)] == [scene.group.owner_of(T, index) for index in range(4)]


def test_records_of_kafka_4_0_are_loaded_and_topic_metadata_is_replaced_by_a_hash(scene: Scene) -> None:
    scene.join("a")
    group = scene.group
    current = group.members["a"].current_value()
    current.assigned_partitions[0].assignment_epochs = None
    legacy = group.record(LEGACY_TOPICS, LEGACY_TOPICS.value())
    scene.log.add([legacy, group.epoch_record(2, 0), group.record(group.SCHEMAS.current, current, member_id="a")])
    scene.load()
    assert scene.group.members["a"].assigned == {T: dict.fromkeys(range(4), 2)}
    written = len(scene.log.batches)
    assert scene.beat("a", 2).member_epoch == 3
    assert scene.written(written)[0] == [-4, 3]


def test_a_member_in_a_state_of_a_later_release_must_join_again(scene: Scene) -> None:
    scene.join("a")
    # A member state that this release does not know.
    scene.log.add([scene.group.current_record(replace(scene.group.members["a"], state=9))])
    scene.load()
    assert error(scene.beat("a", 2)) == "FENCED_MEMBER_EPOCH"
    assert len(partitions(scene.join("a"))) == 4


def test_a_pattern_is_forgotten_with_its_last_member(scene: Scene) -> None:
    scene.join("a")
    member = replace(scene.group.members["a"], subscribed_topic_regex="u.*")
    scene.log.add([scene.group.member_record(member), scene.group.regex_record("u.*", ResolvedRegex(frozenset("u"), 1, 1))])
    scene.load()
    assert scene.group.subscribed_topics == {"t", "u"}
    scene.beat("a", -1)
    assert (scene.written()[-1], scene.group.subscribed_topics) == ([-8, -7, -5, -16, 3], set())


def test_group_keeps_its_offsets_when_its_type_changes(scene: Scene) -> None:
    scene.commit("", -1, 0)
    for _ in range(2):
        scene.join("a")
        scene.load()
        assert (scene.group.type, scene.group.epoch, len(fetched(scene).topics)) == ("consumer", 2, 1)
        scene.beat("a", -1)
        join_classic(scene)
        assert (scene.group.type, scene.written()[-1]) == ("classic", [-6, -4, -3, 2])
        scene.load()
        assert (scene.group.type, len(fetched(scene).topics)) == ("classic", 1)


def test_offset_commit_is_validated_against_member_and_epoch(scene: Scene) -> None:
    (kept, _), (moved, _) = scene.pair()
    assert scene.commit("a", 3, kept) == scene.commit("a", 2, kept) == scene.commit("b", 3, moved) == "NONE"
    for member_id, epoch, index in [("a", 4, kept), ("a", 1, kept), ("a", 2, moved), ("b", 2, moved)]:
        assert scene.commit(member_id, epoch, index) == "STALE_MEMBER_EPOCH"
        assert scene.commit(member_id, epoch, index, 3, Producer(1, 0)) == "ILLEGAL_GENERATION"
    assert scene.commit("a", 3, kept, version=8) == "UNSUPPORTED_VERSION"
    assert scene.commit("c", 3, kept) == scene.commit("", -1, kept) == "UNKNOWN_MEMBER_ID"
    assert scene.commit("", -1, kept, 3, Producer(1, 0)) == scene.commit("a", 3, kept, 3, Producer(1, 0)) == "NONE"


def test_offset_fetch_is_validated_against_member_and_epoch(scene: Scene) -> None:
    scene.pair()
    assert error(fetched(scene)) == error(fetched(scene, member_id="a", member_epoch=3)) == "NONE"
    assert error(fetched(scene, member_id="a", member_epoch=2)) == "STALE_MEMBER_EPOCH"
    responses: list[Any] = []
    scene.manager.offset_fetch_stable(OffsetFetchRequestGroup(group_id="g", member_id="c", member_epoch=3), responses.append)
    assert [error(response) for response in responses] == ["UNKNOWN_MEMBER_ID"]


def test_offsets_of_subscribed_topics_neither_expire_nor_can_be_deleted(scene: Scene) -> None:
    scene.commit("", -1, 0)
    scene.wait(WEEK_MS)
    scene.join("a")
    scene.coordinator.offsets.expire()
    topics = [OffsetDeleteRequestTopic(name=name, partitions=[OffsetDeleteRequestPartition()]) for name in "tu"]
    responses: list[Any] = []
    scene.manager.offset_delete(OffsetDeleteRequest(group_id="g", topics=topics), responses.append)
    assert [error(topic.partitions[0]) for topic in responses[0].topics] == ["GROUP_SUBSCRIBED_TO_TOPIC", "NONE"]
    assert len(fetched(scene).topics) == 1
    scene.beat("a", -1)
    scene.coordinator.offsets.expire()
    assert (scene.group, scene.written()[-1]) == (None, [-1, -6, -4, -3])


def test_only_an_empty_group_is_deleted(scene: Scene) -> None:
    scene.join("a")
    scene.commit("a", 2, 0)
    responses: list[Any] = []
    scene.manager.delete_groups(DeleteGroupsRequest(groups_names=["g"]), responses.append)
    scene.beat("a", -1)
    scene.manager.delete_groups(DeleteGroupsRequest(groups_names=["g"]), responses.append)
    assert [error(response.results[0]) for response in responses] == ["NON_EMPTY_GROUP", "NONE"]
    scene.load()
    assert (scene.group, fetched(scene).topics) == (None, [])


def test_consumer_group_is_listed_with_its_type_and_not_described_as_classic(scene: Scene) -> None:
    scene.join("a")
    (listed,) = scene.manager.list_groups(ListGroupsRequest(types_filter=["Consumer"], states_filter=["STABLE"])).groups
    assert (listed.group_type, listed.protocol_type, listed.group_state) == ("consumer", "consumer", "Stable")
    assert scene.manager.list_groups(ListGroupsRequest(types_filter=["classic"])).groups == []
    (group,) = scene.manager.describe_groups(DescribeGroupsRequest(groups=["g"]), 6).groups
    assert (error(group), group.error_message) == ("GROUP_ID_NOT_FOUND", "Group g is not a classic group.")
