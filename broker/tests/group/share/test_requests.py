"""Tests of share groups on one coordinator with a mocked state persister: validation, epochs, and initializing partitions.

A share group (KIP-932) consumes like a queue. The persister stores a state for each of its partitions, and a partition is
assigned only after that state is initialized. `scene.group.partitions` is (initializing, initialized, topics being deleted).

`beat(member, epoch)` sends a heartbeat and returns the response; epoch -1 leaves the group.
"""

from typing import Any
from unittest.mock import Mock

import pytest
from tinykraft.group.share.heartbeat import Heartbeat, check_heartbeat
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest

from ..consumer.scene import CLIENT, SESSION_MS, Scene, T, U, error, partitions

JOIN = {"group_id": "g", "member_id": "a", "subscribed_topic_names": ["t"]}
NONE, FENCED = ErrorCode.NONE, ErrorCode.FENCED_STATE_EPOCH


class ShareScene(Scene):
    """A `Scene` whose members send ShareGroupHeartbeat, and whose persister responds only when the test calls `respond`."""

    def __init__(self, **settings: str) -> None:
        super().__init__(**{"group_share_assignment_interval_ms": "0"} | settings)
        self.persister = Mock()
        self.coordinator._persister = lambda: self.persister
        self.shares = self.coordinator.shares

    def send(self, member_id: str, epoch: int, owned: None = None, **fields: Any) -> list[Any]:
        responses: list[Any] = []
        request = ShareGroupHeartbeatRequest(group_id="g", member_id=member_id, member_epoch=epoch, **fields)
        Heartbeat(self.shares, request, CLIENT, responses.append).handle()
        return responses

    def respond(self, operation: str, *codes: ErrorCode) -> None:
        """Complete the persister's last call of `operation`, with `codes` for its first partitions and NONE for the others."""
        *_, asked, done = getattr(self.persister, operation).call_args.args
        self.persister.reset_mock()
        done(dict.fromkeys(asked, NONE) | dict(zip(asked, codes, strict=False)))

    def join(self, member_id: str, *topics: str) -> Any:
        """Join the group, complete the initialization if the response waits for it, and return the response."""
        responses = self.send(member_id, 0, subscribed_topic_names=topics or ["t"])
        if not responses:
            self.respond("initialize")
        return responses[0]


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"member_id": " "}, "MemberId must have 1 to 36 characters."),
        ({"member_id": "x" * 37}, "MemberId must have 1 to 36 characters."),
        ({"group_id": " "}, "GroupId can't be empty."),
        ({"rack_id": " "}, "RackId can't be empty."),
        ({"subscribed_topic_names": []}, "SubscribedTopicNames must be set in first request."),
        ({"member_epoch": -2}, "MemberEpoch is invalid."),
    ],
)
def test_malformed_heartbeat_is_rejected(fields: dict[str, Any], message: str) -> None:
    check_heartbeat(ShareGroupHeartbeatRequest(group_id="g", member_id="x" * 36, rack_id="r", member_epoch=-1))
    with pytest.raises(KafkaError) as refusal:
        check_heartbeat(ShareGroupHeartbeatRequest(**JOIN | fields))
    assert (refusal.value.code, refusal.value.message) == (ErrorCode.INVALID_REQUEST, message)


def test_a_member_is_fenced_in_any_epoch_but_its_last_two() -> None:
    scene = ShareScene()
    assert (error(scene.beat("a", 1)), scene.group) == ("GROUP_ID_NOT_FOUND", None)
    epoch = scene.join("a").member_epoch
    written = len(scene.log.batches)
    assert (scene.beat("a", epoch).assignment, len(scene.log.batches)) == (None, written)
    for sent, how in ((epoch + 1, "greater"), (epoch - 1, "smaller")):
        response = scene.beat("a", sent)
        assert (error(response), f"has a {how} member epoch" in response.error_message) == ("FENCED_MEMBER_EPOCH", True)
    assert scene.beat("a", epoch, rack_id="r").member_epoch == epoch
    assert scene.beat("a", epoch, subscribed_topic_names=["t", "missing"]).member_epoch == epoch + 1


def test_a_share_group_has_no_committed_offsets_and_is_altered_only_while_empty() -> None:
    scene, done = ShareScene(), Mock()
    scene.shares.alter_offsets("g", {}, done)
    assert (done.call_args.args, scene.group) == ((NONE, {}), None)
    assert scene.commit("a", scene.join("a").member_epoch, 0) == "GROUP_ID_NOT_FOUND"
    with pytest.raises(KafkaError, match="not a consumer group"):
        scene.group.check_offset_delete()
    with pytest.raises(KafkaError, match="The group is not empty"):
        scene.shares.alter_offsets("g", {}, done)


def test_a_join_waits_for_half_a_session_at_most_and_its_session_begins_with_the_response() -> None:
    scene = ShareScene(
        group_share_min_heartbeat_interval_ms="1000",
        group_share_heartbeat_interval_ms="1000",
        group_share_min_session_timeout_ms="4000",
        group_share_session_timeout_ms="4000",
    )
    responses = scene.send("a", 0, subscribed_topic_names=["t"])
    scene.wait(1999)
    assert responses == []
    scene.wait(1)
    scene.respond("initialize")
    (response,) = responses
    assert (partitions(response), response.heartbeat_interval_ms) == (set(), 250)
    scene.wait(3999)
    assert partitions(scene.beat("a", response.member_epoch)) == {0, 1, 2, 3}


def test_waiting_join_gets_not_coordinator_when_the_coordinator_resigns() -> None:
    scene = ShareScene()
    responses = scene.send("a", 0, subscribed_topic_names=["t"])
    scene.manager.on_resigned(0)
    scene.respond("initialize")
    scene.wait(SESSION_MS)
    assert error(*responses) == "NOT_COORDINATOR"


@pytest.mark.parametrize(
    ("code", "waits"), [(ErrorCode.COORDINATOR_NOT_AVAILABLE, False), (ErrorCode.UNKNOWN_SERVER_ERROR, True)]
)
def test_initialization_backs_off_only_after_a_non_retriable_error(
    code: ErrorCode, waits: bool, caplog: pytest.LogCaptureFixture
) -> None:
    scene = ShareScene()
    responses = scene.send("a", 0, subscribed_topic_names=["t"])
    scene.respond("initialize", FENCED, code)
    assert (partitions(*responses), scene.persister.initialize.called) == ({0}, not waits)
    # FENCED means that partition 0 already has a newer state, so only partition 1 is still to be initialized.
    assert scene.group.partitions == ({T: {1}}, {T: {0, 2, 3}}, set())
    assert caplog.messages == [f"failed to initialize partitions of share group 'g', will retry: {code.name}"]


def test_a_topic_that_grows_is_initialized_and_assigned_and_then_nothing_is_written() -> None:
    scene = ShareScene()
    epoch = scene.join("a", "t", "u").member_epoch
    scene.beat("a", epoch)
    scene.topic("u", U, 3)
    response = scene.beat("a", epoch)
    assert (response.member_epoch, response.heartbeat_interval_ms) == (epoch + 1, 5000)
    scene.respond("initialize")
    assert scene.beat("a", epoch + 1).assignment is None, "the partition is assigned before it has its start offset"
    scene.respond("start_at_zero")
    assert partitions(scene.beat("a", epoch + 1), U) == {0, 1, 2}
    assert [scene.beat("a", epoch + 2).member_epoch for _ in range(2)] == [epoch + 2] * 2


def test_topic_stays_marked_as_deleting_until_its_states_are_gone() -> None:
    scene, done = ShareScene(), Mock()
    scene.beat(scene.join("a", "t", "u").member_id, -1)
    for code, deleting in ((ErrorCode.COORDINATOR_NOT_AVAILABLE, {U}), (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, set())):
        scene.shares.delete_offsets(scene.group, frozenset({U}), done)
        scene.respond("delete", code)
        assert scene.group.partitions == ({}, {T: {0, 1, 2, 3}}, deleting)
    scene.shares.alter_offsets("g", {(T, 0): 5, (U, 0): 5}, done)
    assert scene.group.partitions.initializing == {U: {0, 1}}
    scene.respond("initialize", FENCED)
    done.assert_called_with(NONE, {(T, 0): FENCED, (U, 0): NONE})
