"""Tests of the validation of ConsumerGroupHeartbeat, and edge cases of member epochs. Messages match Apache Kafka's.

Epoch -1 leaves the group, and -2 is the temporary leave of a static member. `commit(member, epoch, partition)` commits an offset
and returns the error's name.

`written(first_batch)` lists Kafka's record types in each batch of the log, negative for a tombstone: 3 = group epoch, 5 = member,
6 = target assignment epoch, 7 = a member's target assignment, 8 = a member's current assignment.
"""

from typing import Any

import pytest
from tinykraft.clock import simulated
from tinykraft.clock.grace_period import GRACE_MS, PAUSE_MS
from tinykraft.group.consumer.heartbeat import check_heartbeat
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, TopicPartitions
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)

from .scene import REBALANCE_MS, SESSION_MS, Scene, T, U, error, partitions

# The fields of a valid first heartbeat.
JOIN = {"group_id": "g", "member_id": "a", "rebalance_timeout_ms": 1, "topic_partitions": [], "subscribed_topic_names": []}
NO_ID, NOT_EMPTY = "MemberId can't be empty.", "TopicPartitions must be empty when (re-)joining."


@pytest.mark.parametrize(
    ("version", "fields", "message"),
    [
        (0, {"member_id": ""}, None),
        (1, {"member_id": " "}, NO_ID),
        (0, {"member_id": "", "member_epoch": 1}, NO_ID),
        (0, {"member_id": "", "member_epoch": -1}, NO_ID),
        (0, {"member_id": "", "member_epoch": -2, "instance_id": "i"}, None),
        (1, {"group_id": ""}, "GroupId can't be empty."),
        (1, {"instance_id": ""}, "InstanceId can't be empty."),
        (1, {"rack_id": ""}, "RackId can't be empty."),
        (1, {"rebalance_timeout_ms": -1}, "RebalanceTimeoutMs must be provided in first request."),
        (1, {"topic_partitions": None}, NOT_EMPTY),
        (1, {"topic_partitions": [TopicPartitions()]}, NOT_EMPTY),
        (1, {"subscribed_topic_names": None, "subscribed_topic_regex": "t", "server_assignor": "range"}, None),
        (1, {"subscribed_topic_names": None}, "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null"),
        (1, {"member_epoch": -2}, "InstanceId can't be null."),
        (1, {"member_epoch": -3}, "MemberEpoch is invalid."),
        (1, {"server_assignor": "x"}, "ServerAssignor x is not supported. Supported assignors: uniform, range."),
        (1, {"subscribed_topic_regex": "("}, "SubscribedTopicRegex `(` is not a valid regular expression"),
        (1, {"subscribed_topic_regex": "(", "member_epoch": -1}, None),
    ],
)
def test_malformed_heartbeat_is_rejected(version: int, fields: dict[str, Any], message: str | None) -> None:
    """`message` is the start of the expected error message, or None if the request is valid."""
    try:
        check_heartbeat(ConsumerGroupHeartbeatRequest(**JOIN | fields), version, ["uniform", "range"])
    except KafkaError as refusal:
        codes = {"server_assignor": "UNSUPPORTED_ASSIGNOR", "subscribed_topic_regex": "INVALID_REGULAR_EXPRESSION"}
        found = (refusal.code.name, refusal.message[: len(message or "")])
        assert found == (codes.get(next(iter(fields)), "INVALID_REQUEST"), message)
    else:
        assert message is None


def test_previous_epoch_is_fenced_if_the_member_claims_unassigned_partitions() -> None:
    scene = Scene()
    kept, _ = scene.pair()
    claimed = [TopicPartitions(topic_id=T, partitions=sorted(kept)), TopicPartitions(topic_id=U, partitions=[0])]
    assert "has a smaller member epoch (2)" in scene.beat("a", 2, topic_partitions=claimed).error_message
    assert "has a greater member epoch (4)" in scene.beat("a", 4).error_message


def test_old_epoch_commits_only_owned_partitions_and_non_members_need_an_empty_group() -> None:
    scene = Scene()
    kept, lost = scene.pair()
    assert scene.commit("a", 3, min(lost)) == "NONE"
    both = [OffsetCommitRequestPartition(partition_index=min(owned)) for owned in (kept, lost)]
    topic = OffsetCommitRequestTopic(topic_id=T, partitions=both)
    request = OffsetCommitRequest(member_id="a", generation_id_or_member_epoch=2, topics=[topic])
    with pytest.raises(KafkaError, match="STALE_MEMBER_EPOCH"):
        scene.group.check_commit(request, 9, transactional=False)
    both[1].committed_metadata, request.group_id, responses = "m" * 5000, "g", []
    scene.manager.offset_commit(request, 9, responses.append)
    scene.wait(0)
    assert [item.error_code for item in responses[0].topics[0].partitions] == [0, ErrorCode.OFFSET_METADATA_TOO_LARGE]
    for member_id, epoch in ((None, 0), ("a", -1)):
        with pytest.raises(KafkaError):
            scene.group.check_fetch(member_id, epoch)
    for member_id in "ab":
        scene.beat(member_id, -1)
    assert [scene.commit("", epoch, 0) for epoch in (-1, 0)] == ["NONE", "UNKNOWN_MEMBER_ID"]
    assert (scene.manager.rebalances, scene.coordinator.shard.journal._timers) == ({"consumer": 4}, {})


def test_group_is_reconciling_until_every_member_has_reconciled() -> None:
    scene = Scene()
    scene.join("a")
    scene.join("b")
    scene.beat("a", 2, partitions(scene.beat("a", 2)))
    assert scene.group.state == "Reconciling"
    scene.wait(REBALANCE_MS)
    scene.beat("b", 3)
    assert (scene.group.state, len(scene.group.members)) == ("Stable", 2)


def test_static_member_that_leaves_while_revoking_keeps_its_partitions_for_a_session() -> None:
    scene = Scene()
    scene.join("a", instance_id="i")
    scene.join("b")
    kept = partitions(scene.beat("a", 2))
    assert error(scene.beat("a", -2, instance_id="i")) == "NONE"
    scene.wait(SESSION_MS - 1)
    # `assigned` maps each partition to the epoch in which it was assigned.
    assert scene.group.members["a"].assigned == {T: dict.fromkeys(kept, 0)}
    assert partitions(scene.join("c", instance_id="i")) == kept
    assert len(scene.coordinator.shard.journal._timers) == 2


def test_a_member_has_not_revoked_while_it_keeps_a_partition_of_any_topic() -> None:
    scene = Scene()
    scene.join("a", subscribed_topic_names=["t", "u"])
    scene.join("b", subscribed_topic_names=["t", "u"])
    scene.beat("a", 2)
    assert scene.beat("a", 2, {0, 1, 2, 3}).member_epoch == 2


def test_the_next_assignment_waits_for_the_interval_also_after_a_failover() -> None:
    scene = Scene(group_consumer_assignment_interval_ms="1000")
    scene.join("a")
    scene.load()
    for waited_ms, epoch in ((0, 2), (999, 2), (1, 3)):
        scene.wait(waited_ms)
        scene.join("b")
        assert scene.group.assignment_epoch == epoch
    scene.wait(SESSION_MS)
    assert scene.group.is_empty


def test_only_the_targets_that_change_are_written() -> None:
    scene = Scene()
    scene.join("a")
    since = len(scene.log.batches)
    scene.join("b", subscribed_topic_names=["u"])
    assert scene.written(since) == [[5, 3], [7, 6], [8]]


@pytest.mark.parametrize("refused", [2, 3])
def test_records_that_are_too_large_are_named_as_the_cause(refused: int, caplog: pytest.LogCaptureFixture) -> None:
    """A first join writes three batches: the group, the member and the assignment. `refused` is the one that fails, from 1."""
    scene = Scene()
    append = scene.log.append

    def refuse_one(*arguments: Any) -> int:
        scene.log.refuse = ErrorCode.MESSAGE_TOO_LARGE if len(scene.log.batches) == refused - 1 else None
        return append(*arguments)

    scene.log.append = refuse_one
    assert scene.join("a").error_message == "The records of the group exceed max.message.bytes of __consumer_offsets."
    assert ("assignment of group 'g' exceeds max.message.bytes" in caplog.text) == (refused == 3)


def test_offsets_outlast_a_long_sleep_until_members_have_had_time_to_rejoin(monkeypatch: pytest.MonkeyPatch) -> None:
    scene = Scene(offsets_retention_check_interval_ms="60000")
    scene.manager.start()
    assert scene.commit("a", scene.join("a").member_epoch, 0) == "NONE"
    monkeypatch.setattr(simulated, "WALL_START_MS", simulated.WALL_START_MS + 30 * PAUSE_MS)
    scene.wait(GRACE_MS)
    assert not scene.group.members
    assert scene.coordinator.shard.offsets["g"]
    scene.wait(60_000)
    assert scene.group is None
