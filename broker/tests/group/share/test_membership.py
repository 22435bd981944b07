"""Tests of share groups on a whole broker with a simulated clock: timeouts, share coordinator failures and failovers.

Behaviour that can be compared with Apache Kafka is in tests/conformance/test_share_groups_raw.py.

A share group (KIP-932) consumes like a queue. The group coordinator manages its members. A separate share coordinator stores a
state for each partition, with the start offset (-1 until it is set), and is reached through the `persister`. A partition is
assigned only after its state is initialized.

`Node` is a broker in this process. `ask(request)` returns the response, `send(request)` returns an object whose `answers`
receives it later, and `until` and `pass_time` advance the clock. `codes` returns the error names of responses, and `configure`
sets the `share.*` settings of the group "g".
"""

from collections.abc import Callable
from typing import Any

import pytest
from tinykraft.group.share.heartbeat import JOIN_WAIT_MS, WAITING_INTERVAL_MS
from tinykraft.server.handler_support import share_admin
from tinykraft.share.ports import UNSET, SharePartitionKey, ShareState
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages import alter_share_group_offsets as alter
from tinykraft_wire.protocol.messages import describe_share_group_offsets as describe
from tinykraft_wire.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from tinykraft_wire.protocol.messages.delete_groups import DeleteGroupsRequest
from tinykraft_wire.protocol.messages.delete_share_group_offsets import (
    DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsRequestTopic,
)
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.share_group_describe import ShareGroupDescribeRequest
from tinykraft_wire.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from tinykraft_wire.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest

from ...server.handlers.sharing import ACCEPT, Member, acquired, configure
from ...server.world import Node, codes

DELETE = DeleteGroupsRequest(groups_names=["g"])
DESCRIBE = ShareGroupDescribeRequest(group_ids=["g"])
OFFSETS = describe.DescribeShareGroupOffsetsRequest(
    groups=[describe.DescribeShareGroupOffsetsRequestGroup(group_id="g", topics=None)]
)


def make_node(**settings: str) -> Node:
    """Return a broker with the topic "t" of two partitions, and a loaded group coordinator."""
    node = Node(offsets_topic_num_partitions="1", share_coordinator_state_topic_num_partitions="2", **settings)
    node.topic("t", 2)
    node.ask(FindCoordinatorRequest(coordinator_keys=["g"]))
    node.until(lambda: bool(node.services.groups.runtime.machines))
    return node


@pytest.fixture
def node() -> Node:
    return make_node()


def beat(member: str = "a", epoch: int = 0, topics: list[str] | None = None) -> ShareGroupHeartbeatRequest:
    """Build a heartbeat. Epoch 0 joins the group and subscribes to "t", and -1 leaves it."""
    names = ["t"] if epoch == 0 else topics
    return ShareGroupHeartbeatRequest(group_id="g", member_id=member, member_epoch=epoch, subscribed_topic_names=names)


def set_start_offset(offset: int) -> alter.AlterShareGroupOffsetsRequest:
    """Build a request that sets the group's start offset of t-0."""
    partitions = [alter.AlterShareGroupOffsetsRequestPartition(partition_index=0, start_offset=offset)]
    topic = alter.AlterShareGroupOffsetsRequestTopic(topic_name="t", partitions=partitions)
    return alter.AlterShareGroupOffsetsRequest(group_id="g", topics=[topic])


def assigned(answer: Any) -> list[int]:
    assert codes([answer]) == ["NONE"], answer
    return [index for topic in answer.assignment.topic_partitions for index in topic.partitions]


def starts(node: Node) -> list[int]:
    """Return the group's start offset of each partition."""
    return [partition.start_offset for topic in node.ask(OFFSETS).groups[0].topics for partition in topic.partitions]


def reload(node: Node) -> None:
    """Reload the group coordinator from its log, as after a failover."""
    node.services.groups.on_elected(0)
    node.until(lambda: bool(node.services.groups.runtime.machines))


def hold(node: Node, operation: str) -> Callable[..., None]:
    """Delay the next call of this persister method; returns a function that lets it run, or fail with a code."""
    persister, calls = node.services.persister, []

    def held(*arguments: Any) -> None:
        delattr(persister, operation)
        calls.append(arguments)

    def release(code: ErrorCode | None = None) -> None:
        *arguments, done = calls.pop()
        if code is None:
            getattr(persister, operation)(*arguments, done)
        else:
            done(dict.fromkeys(arguments[-1], code))
        node.pass_time(100)

    setattr(persister, operation, held)
    return release


def test_first_heartbeat_response_has_the_assignment(node: Node) -> None:
    began = node.clock.now_ms
    first, second = node.send(beat("a")), node.send(beat("b"))
    node.until(lambda: bool(first.answers and second.answers))
    assert node.clock.now_ms - began < 200
    assert (assigned(first.answers[0]), assigned(second.answers[0])) == ([0], [1])
    assert first.answers[0].heartbeat_interval_ms == 5000


def test_a_member_that_must_wait_for_the_next_assignment_asks_again_soon(node: Node) -> None:
    first, second = node.ask(beat("a")), node.ask(beat("b"))
    assert (assigned(second), second.heartbeat_interval_ms) == ([], WAITING_INTERVAL_MS)
    node.pass_time(1000)
    second = node.ask(beat("b", second.member_epoch))
    assert (assigned(second), second.heartbeat_interval_ms) == ([1], 5000)
    # The response is lost, and the member asks again in its old epoch.
    assert [assigned(node.ask(beat("a", first.member_epoch))) for _ in range(2)] == [[0], [0]]


def test_a_strict_broker_repeats_an_assignment_only_to_a_member_that_names_its_topics() -> None:
    node = make_node(request_strict_enable="true")
    first, second = node.ask(beat("a")), node.ask(beat("b"))
    node.pass_time(1000)
    node.ask(beat("b", second.member_epoch))
    assert assigned(node.ask(beat("a", first.member_epoch))) == [0]
    assert node.ask(beat("a", first.member_epoch)).assignment is None
    assert assigned(node.ask(beat("a", first.member_epoch, ["t"]))) == [0]


def test_unsubscribed_topic_is_removed_before_the_next_assignment(node: Node) -> None:
    epoch = node.ask(beat()).member_epoch
    response = node.ask(beat("a", epoch, ["other"]))
    assert (response.member_epoch, assigned(response)) == (epoch, [])


# `rest_ms` is the backoff before the initialization is retried after that error.
@pytest.mark.parametrize(("code", "rest_ms"), [(ErrorCode.COORDINATOR_NOT_AVAILABLE, 0), (ErrorCode.INVALID_REQUEST, 30_000)])
def test_partitions_are_assigned_only_once_they_are_initialized(node: Node, code: ErrorCode, rest_ms: int) -> None:
    release, began = hold(node, "initialize"), node.clock.now_ms
    response = node.ask(beat())
    assert (assigned(response), node.clock.now_ms - began) == ([], JOIN_WAIT_MS)
    release(code)
    began = node.clock.now_ms
    while response.assignment is None or not assigned(response):
        node.pass_time(1000)
        response = node.ask(beat("a", response.member_epoch))
    assert assigned(response) == [0, 1]
    assert rest_ms <= node.clock.now_ms - began <= rest_ms + 2000


def test_a_new_coordinator_finishes_the_initialization(node: Node) -> None:
    release = hold(node, "initialize")
    waiting = node.send(beat())
    reload(node)
    assert assigned(node.ask(beat())) == [0, 1]
    node.ask(beat("a", -1))
    node.ask(set_start_offset(5))
    release()
    assert codes(waiting.answers) == ["NOT_COORDINATOR"]
    assert starts(node) == [5, -1]


def grow(node: Node, count: int) -> None:
    """Add partitions to "t" until it has `count`."""
    topics = [CreatePartitionsTopic(name="t", count=count, assignments=None)]
    assert codes(node.ask(CreatePartitionsRequest(topics=topics, timeout_ms=1000)).results) == ["NONE"]
    node.until(lambda: len(node.services.metadata.image.topics["t"].partitions) == count)


@pytest.mark.parametrize("is_empty", [False, True])
def test_added_partitions_start_at_zero(node: Node, is_empty: bool) -> None:
    node.ask(beat())
    for count in (3, 5):
        if is_empty:
            node.ask(beat("a", -1))
            reload(node)
        grow(node, count)
        node.ask(beat())
    assert starts(node) == [-1, -1, 0, 0, 0]


@pytest.mark.parametrize("operation", ["initialize", "start_at_zero"])
@pytest.mark.parametrize("failover", [False, True])
def test_an_added_partition_starts_at_zero_after_a_failed_attempt(node: Node, operation: str, failover: bool) -> None:
    node.ask(beat())
    grow(node, 3)
    release = hold(node, operation)
    node.ask(beat())
    if failover:
        reload(node)
    release(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    node.pass_time(1000)
    assert (assigned(node.ask(beat())), starts(node)) == ([0, 1, 2], [-1, -1, 0])


def test_only_a_partition_added_during_the_first_initialization_starts_at_zero(node: Node) -> None:
    hold(node, "initialize")
    node.ask(beat())
    grow(node, 3)
    reload(node)
    node.ask(beat())
    assert starts(node) == [-1, -1, 0]


def test_partitions_that_a_reset_leaves_out_do_not_count_as_added(node: Node) -> None:
    node.ask(set_start_offset(5))
    grow(node, 3)
    reload(node)
    node.ask(beat())
    assert starts(node) == [5, -1, 0]


@pytest.mark.parametrize("deleted", ["offsets", "topic"])
def test_a_topic_that_the_group_has_forgotten_has_no_added_partitions(node: Node, deleted: str) -> None:
    node.ask(beat())
    node.ask(beat("a", -1))
    grow(node, 3)
    if deleted == "offsets":
        node.ask(DeleteShareGroupOffsetsRequest(group_id="g", topics=[DeleteShareGroupOffsetsRequestTopic(topic_name="t")]))
    else:
        node.ask(DeleteTopicsRequest(topic_names=["t"], timeout_ms=1000), 5)
        node.topic("t", 3)
    node.ask(beat())
    assert starts(node) == [-1, -1, -1]


@pytest.mark.parametrize("operation", ["initialize", "start_at_zero"])
def test_a_former_coordinator_cannot_undo_progress_in_an_added_partition(node: Node, operation: str) -> None:
    node.ask(beat())
    grow(node, 3)
    release = hold(node, operation)
    node.ask(beat())
    reload(node)
    node.ask(beat())
    key = SharePartitionKey("g", node.topic_id("t"), 2)
    node.services.persister.write(key, ShareState(UNSET, 0, 7, 0, ()), lambda code: None)
    release()
    assert starts(node) == [-1, -1, 7]


def test_a_new_coordinator_knows_the_members_and_ends_their_sessions(node: Node) -> None:
    configure(node, session_timeout_ms=60_000, assignment_interval_ms=0)
    node.ask(beat("a"))
    epoch = node.ask(beat("b")).member_epoch
    before = node.ask(DESCRIBE)
    reload(node)
    assert node.ask(DESCRIBE) == before
    node.pass_time(59_000)
    assert node.ask(beat("b", epoch)).assignment is None
    node.pass_time(2000)
    assert assigned(node.ask(beat("b", epoch))) == [0, 1]
    assert codes([node.ask(beat("a", epoch))]) == ["UNKNOWN_MEMBER_ID"]


def test_full_group_rejects_new_members_but_accepts_a_rejoin() -> None:
    node = make_node(group_share_max_size="1")
    assert codes([node.ask(beat(member)) for member in "aba"]) == ["NONE", "GROUP_MAX_SIZE_REACHED", "NONE"]


def test_an_empty_group_never_expires() -> None:
    node = make_node(offsets_retention_minutes="1", offsets_retention_check_interval_ms="10000")
    node.ask(set_start_offset(5))
    node.pass_time(80_000)
    assert starts(node) == [5]


def test_each_alteration_has_a_higher_state_epoch(node: Node) -> None:
    epochs = []
    for offset in (5, 5, -1):
        node.ask(set_start_offset(offset))
        (shard,) = (machine for machine in node.services.persister.coordinator.runtime.machines.values() if machine.states)
        epochs += [stored.state.state_epoch for stored in shard.states.values()]
        assert starts(node) == [offset]
    assert epochs == sorted(set(epochs))
    assert (codes(node.ask(set_start_offset(-2)).responses[0].partitions), starts(node)) == (["NONE"], [-2])
    node.ask(set_start_offset(-(2**63)))
    assert node.ask(OFFSETS).groups[0].topics[0].partitions[0].lag == 2**63 - 1


def test_repeated_and_empty_entries_of_admin_requests(node: Node) -> None:
    empty = alter.AlterShareGroupOffsetsRequestTopic(topic_name="t")
    node.ask(alter.AlterShareGroupOffsetsRequest(group_id="g", topics=[empty]))
    assert codes([*node.ask(DELETE).results]) == ["NONE"]
    request = set_start_offset(5)
    request.topics = [*request.topics * 2, alter.AlterShareGroupOffsetsRequestTopic(topic_name="absent")]
    assert [codes(topic.partitions) for topic in node.ask(request).responses] == [["NONE", "NONE"]]
    # The deleted group had the epoch 1.
    assert [group.group_epoch for group in node.ask(ShareGroupDescribeRequest(group_ids=["g"] * 9)).groups] == [2] * 3
    assert len(node.ask(describe.DescribeShareGroupOffsetsRequest(groups=OFFSETS.groups * 9)).groups) == 3
    topics = [describe.DescribeShareGroupOffsetsRequestTopic(topic_name="t")]
    groups = [describe.DescribeShareGroupOffsetsRequestGroup(group_id="g", topics=topics)]
    assert codes(node.ask(describe.DescribeShareGroupOffsetsRequest(groups=groups)).groups) == ["INVALID_REQUEST"]


def test_other_requests_must_retry_while_offsets_are_being_altered(node: Node) -> None:
    release = hold(node, "initialize")
    altering = node.send(set_start_offset(5))
    responses = [node.ask(beat()), node.ask(set_start_offset(6)), *node.ask(DELETE).results]
    assert codes(responses) == ["COORDINATOR_LOAD_IN_PROGRESS"] * 3
    release()
    assert codes(altering.answers[0].responses[0].partitions) == ["NONE"]
    assert (assigned(node.ask(beat())), starts(node)) == ([0, 1], [5, -1])


def test_group_is_deleted_only_after_its_share_states(node: Node) -> None:
    node.ask(set_start_offset(5))
    shards = node.services.persister.coordinator.runtime.machines.values()
    release = hold(node, "delete")
    deleting = node.send(DELETE)
    release(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    assert codes(deleting.answers[0].results) == ["COORDINATOR_NOT_AVAILABLE"]
    reload(node)
    assert any(shard.states for shard in shards)
    assert codes(node.ask(DELETE).results) == ["NONE"]
    assert not any(shard.states for shard in shards)
    reload(node)
    assert codes(node.ask(DESCRIBE).groups) == ["GROUP_ID_NOT_FOUND"]


def test_group_whose_records_were_lost_keeps_its_start_offsets(node: Node) -> None:
    responded: list[object] = []
    node.services.persister.initialize("g", 9, {(node.topic_id("t"), 0): 5}, responded.append)
    node.until(lambda: bool(responded))
    assert (assigned(node.ask(beat())), starts(node)) == ([0, 1], [5, -1])


def test_a_new_coordinator_restores_only_the_states_that_were_lost(node: Node) -> None:
    node.ask(set_start_offset(5))
    node.ask(beat())
    persister, lost = node.services.persister, SharePartitionKey("g", node.topic_id("t"), 1)
    outcomes: list[object] = []
    persister.delete("g", [lost[1:]], outcomes.append)
    release = hold(node, "find_missing")
    reload(node)
    release(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    for _ in range(2):
        persister.read(lost, 0, lambda code, _: outcomes.append(code))
        node.pass_time(6000)
    assert (outcomes[1:], starts(node)) == ([ErrorCode.INVALID_REQUEST, ErrorCode.NONE], [5, -1])


def refusals(node: Node) -> list[str]:
    """Send the four administrative requests of share groups, and return their error names."""
    responses = [node.ask(set_start_offset(0)), *node.ask(DESCRIBE).groups, *node.ask(OFFSETS).groups]
    return codes([*responses, node.ask(DeleteShareGroupOffsetsRequest(group_id="g"))])


def test_at_share_version_0_requests_fail_and_no_state_topic_is_created(node: Node) -> None:
    lowered = FeatureUpdateKey(feature="share.version", max_version_level=0, upgrade_type=2)
    assert codes([node.ask(UpdateFeaturesRequest(feature_updates=[lowered]))]) == ["NONE"]
    assert [*refusals(node), *codes([node.ask(beat())])] == ["UNSUPPORTED_VERSION"] * 5
    # Key type 2 asks for the share coordinator of group:topic id:partition, which would normally create its topic.
    node.ask(FindCoordinatorRequest(key_type=2, coordinator_keys=[f"g:{'A' * 22}:0"]))
    node.pass_time(1000)
    assert "__share_group_state" not in node.services.metadata.image.topics


def test_request_above_the_size_limit_is_rejected(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(share_admin, "NAMED_MAX", -1)
    assert refusals(node) == ["INVALID_REQUEST"] * 4


def test_a_heartbeat_that_cannot_be_written_still_renews_the_session(node: Node) -> None:
    epoch = node.ask(beat()).member_epoch
    node.clock.run_until(node.clock.now_ms + 30_000)
    too_large = beat(epoch=epoch, topics=[f"{number:0>30000}" for number in range(40)])
    assert codes([node.ask(too_large)]) == ["UNKNOWN_SERVER_ERROR"]
    node.clock.run_until(node.clock.now_ms + 30_000)
    assert codes([node.ask(beat(epoch=epoch))]) == ["NONE"]


@pytest.mark.parametrize("fails_over", [False, True])
@pytest.mark.parametrize("creation", [beat("b"), set_start_offset(0)], ids=["a join", "a reset"])
def test_an_old_consumer_cannot_move_a_recreated_group(node: Node, creation: Any, fails_over: bool) -> None:
    configure(node, auto_offset_reset="earliest")
    node.produce("t", b"0", b"1", b"2")
    node.ask(beat())
    old = Member(node)
    assert acquired(old.fetch()) == [(0, 2, 1)]
    assert old.acknowledge((0, 1, ACCEPT)) == "NONE"
    node.ask(beat(epoch=-1))
    assert codes(node.ask(DELETE).results) == ["NONE"]
    if fails_over:
        reload(node)
    node.ask(creation)
    outcome = old.acknowledge((2, 2, ACCEPT))
    assert acquired(Member(node, "b").fetch()) == [(0, 2, 1)]
    assert outcome == "NOT_LEADER_OR_FOLLOWER"


def test_only_the_epochs_of_the_latest_deleted_groups_are_kept(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tinykraft.group.shard.DELETED_EPOCHS_MAX", 2)
    for group_id in "abac":
        request = set_start_offset(0)
        request.group_id = group_id
        node.ask(request)
        node.ask(DeleteGroupsRequest(groups_names=[group_id]))
    assert list(node.services.groups.runtime.machine_at(0).shard.deleted_epochs) == ["a", "c"]
