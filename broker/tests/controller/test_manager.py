"""Tests of `ControllerManager` on a simulated Raft quorum.

Each decision sees the earlier ones at once, responses wait for the commit, and after a failover the next controller continues
from the committed state. Fencing, periodic elections and idle records are covered too.

`Controller` is one simulated node with its `manager`, disk (`storage`) and Raft `driver`; `Controllers` is a quorum of three.
`lead()` makes a single node the leader, and `begin(*broker_ids)` also registers these brokers. `enter(id)` registers and unfences
a broker, and `hear(id)` sends its heartbeat. `submit` sends a request whose response arrives in `responses`, while `ask` waits
for it. `settle(ms)` lets time pass, and `live(ms, *broker_ids)` does so while these brokers send heartbeats.
`make(name, *replicas)` creates a topic with one partition. `crash()` and `kill()` end the process, and `open()` prepares its
restart. A node's `active` counts its activations since then. `metadata.image` is the committed metadata, and `manager._image`
includes uncommitted changes.
"""

import errno

import pytest
from tinykraft.controller.manager import DECISIONS, SESSION_CHECK_MS, refuse
from tinykraft.metadata.image import BROKER_RESOURCE, NO_LEADER, TOPIC_RESOURCE
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.alter_partition import AlterPartitionRequest, BrokerState, PartitionData, TopicData
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)

from .cluster import codes, create, topic
from .controllers import FEATURES, SESSION_MS, Controller, Controllers, registration


def setting(name: str, value: str, topic_name: str) -> IncrementalAlterConfigsRequest:
    change = AlterableConfig(name=name, config_operation=0, value=value)
    resource = AlterConfigsResource(resource_type=TOPIC_RESOURCE, resource_name=topic_name, configs=[change])
    return IncrementalAlterConfigsRequest(resources=[resource])


UNCLEAN = setting("unclean.leader.election.enable", "true", "t")


@pytest.fixture
def controller() -> Controller:
    """A single active controller, with broker 1 registered and unfenced."""
    node = Controller()
    node.begin()
    return node


def names(controller: Controller) -> list[str]:
    """Return the names of the committed topics."""
    return sorted(controller.metadata.image.topics)


def test_features_and_min_insync_replicas_are_written_only_once() -> None:
    node = Controller(min_insync_replicas="2")
    node.lead()
    assert (node.active, node.metadata.image.features) == (1, FEATURES)
    assert node.metadata.image.config(BROKER_RESOURCE, "") == {"min.insync.replicas": "2"}
    end = node.log.log_end_offset
    node.crash()
    node.lead()
    assert node.active == 1
    assert node.log.log_end_offset == end + 1, "only the leader change is new"


def test_a_response_waits_for_the_commit(controller: Controller) -> None:
    controller.submit(create(topic("t")))
    assert (controller.responses, names(controller)) == ([], [])
    controller.settle()
    assert codes(controller.responses[0].topics) == [("t", "NONE")]
    assert names(controller) == ["t"]


def test_second_request_sees_the_uncommitted_result_of_the_first(controller: Controller) -> None:
    controller.submit(create(topic("t")))
    controller.submit(create(topic("t")))
    controller.settle()
    assert [codes(response.topics) for response in controller.responses] == [[("t", "NONE")], [("t", "TOPIC_ALREADY_EXISTS")]]


def test_response_without_records_waits_for_the_commit_of_what_it_read(controller: Controller) -> None:
    """TOPIC_ALREADY_EXISTS must not be sent before the topic is durable."""
    controller.storage.fsync_delay_ms = 50
    controller.submit(create(topic("t")))
    controller.submit(create(topic("t")))
    controller.settle(40)
    assert controller.responses == []
    controller.settle(20)
    assert len(controller.responses) == 2


def test_heartbeat_response_does_not_wait_for_the_disk(controller: Controller) -> None:
    controller.submit(create(topic("t")))
    controller.submit(controller.heartbeat())
    assert [response.is_fenced for response in controller.responses] == [False]


def test_committed_image_equals_the_image_used_for_decisions(controller: Controller) -> None:
    for name in ("a", "b"):
        controller.submit(create(topic(name, 2)))
    controller.settle()
    assert controller.manager._image == controller.metadata.image


@pytest.mark.ci
@pytest.mark.parametrize("mode", ["process", "torn"])
def test_acknowledged_topics_survive_a_crash(mode: str) -> None:
    for seed in range(20):
        node = Controller()
        node.begin()
        for number in range(6):
            node.submit(create(topic(f"t{number}", 2)))
            node.settle(number % 3)
        responded = [result.name for response in node.responses for result in response.topics]
        node.crash(seed, "torn" if mode == "torn" else "process")
        node.lead()
        found = names(node)
        assert set(responded) <= set(found), f"seed {seed}"
        assert all(len(node.metadata.image.topics[name].partitions) == 2 for name in found), "a topic is never stored in part"


def test_request_before_activation_gets_not_controller() -> None:
    node = Controller()
    node.submit(create(topic("t")))
    assert codes(node.responses[0].topics) == [("t", "NOT_CONTROLLER")]


def test_full_disk_gives_a_storage_error_and_changes_nothing(controller: Controller) -> None:
    controller.storage.capacity_bytes = controller.storage.used_bytes
    controller.submit(create(topic("t")))
    assert codes(controller.responses[0].topics) == [("t", "KAFKA_STORAGE_ERROR")]
    controller.storage.capacity_bytes = None
    controller.submit(create(topic("t")))
    controller.settle()
    assert codes(controller.responses[1].topics) == [("t", "NONE")]


@pytest.mark.ci
# `left` is the free space on the disk, in bytes.
@pytest.mark.parametrize("left", range(0, 700, 50))
def test_controller_with_a_full_disk_rejects_requests_until_it_can_activate(left: int) -> None:
    """No broker may register before the initial feature levels are written."""
    node = Controller()
    node.storage.capacity_bytes = node.storage.used_bytes + left
    node.driver.start()
    node.settle(3000)
    node.submit(registration())
    if node.manager.active:
        assert node.manager._image.features == FEATURES, "the feature levels are already appended"
    else:
        assert [response.error_code for response in node.responses] == [ErrorCode.NOT_CONTROLLER]
    node.storage.capacity_bytes = None
    node.settle(20_000)
    assert (node.active, node.metadata.image.features) == (1, FEATURES)
    node.enter()


def test_stopping_controller_answers_pending_and_new_requests_with_not_controller(controller: Controller) -> None:
    """It cannot know whether pending records will be committed, so the client must ask the next controller."""
    controller.submit(create(topic("t")))
    controller.manager.stop()
    controller.stop()
    controller.settle()
    assert [codes(response.topics) for response in controller.responses] == [[("t", "NOT_CONTROLLER")]]
    controller.submit(create(topic("u")))
    assert codes(controller.responses[-1].topics) == [("u", "NOT_CONTROLLER")]


def test_failed_fsync_is_fatal_and_sends_no_response(controller: Controller) -> None:
    controller.storage.fail_fsync = True
    controller.submit(create(topic("t")))
    controller.settle()
    assert controller.responses == []
    assert [failure.errno for failure in controller.failures] == [errno.EIO]


@pytest.mark.parametrize("request_type", DECISIONS, ids=lambda request_type: request_type.__name__)
def test_every_request_type_is_answered_when_inactive_active_or_out_of_space(request_type: type[Request]) -> None:
    node = Controller()
    assert node.manager.decides(request_type)
    node.submit(request_type())
    assert len(node.responses) == 1
    node.begin()
    node.ask(request_type())
    node.storage.capacity_bytes = node.storage.used_bytes
    node.ask(request_type())


@pytest.mark.parametrize("request_type", DECISIONS, ids=lambda request_type: request_type.__name__)
def test_every_error_response_can_be_encoded_in_every_version(request_type: type[Request]) -> None:
    first, last = request_type.VERSIONS
    for version in range(first, last + 1):
        response = refuse(request_type(), ErrorCode.NOT_CONTROLLER)
        assert b"".join(codec.encode(response, version))


# Brokers that are gone.


def test_a_broker_that_was_silent_for_a_session_is_fenced() -> None:
    node = Controller()
    node.begin(1, 2)
    node.make("t", 2, 1)
    node.live(SESSION_MS - 1000, 1)
    assert node.fenced() == []
    node.live(3000, 1)
    assert node.fenced() == [2]
    assert (node.partition("t").leader, node.partition("t").isr) == (1, (1,))
    node.hear(2)
    assert node.fenced() == [], "the next heartbeat unfences the broker"
    assert node.partition("t").leader == 1, "but it has to catch up before it leads"
    node.live(2 * SESSION_MS, 1, 2)
    assert node.fenced() == []


def test_pending_heartbeat_is_handled_before_the_session_expires(controller: Controller) -> None:
    """If the controller's own process was paused, the silence is not the broker's fault."""
    controller.settle(SESSION_MS - 200)
    controller.clock.call_at(controller.quorum.clock.now_ms + SESSION_CHECK_MS, lambda: controller.submit(controller.heartbeat()))
    controller.settle(2000)
    assert controller.fenced() == []


def test_new_controller_gives_every_broker_a_full_session(controller: Controller) -> None:
    controller.settle(SESSION_MS - 1000)
    controller.crash()
    controller.lead()
    controller.settle(SESSION_MS - 1000)
    assert controller.fenced() == []
    controller.settle(3000)
    assert controller.fenced() == [1]


def test_broker_detected_as_down_is_fenced_immediately_and_only_once() -> None:
    node = Controller()
    node.begin(1, 2)
    node.make("t", 2, 1)
    node.manager.fence(2, "it refuses connections")
    end = node.log.log_end_offset
    node.manager.fence(2, "it refuses connections")
    node.manager.fence(9, "nobody knows it")
    assert node.log.log_end_offset == end
    node.settle()
    assert (node.fenced(), node.partition("t").leader) == ([2], 1)


def test_only_the_active_controller_fences(controller: Controller) -> None:
    controller.manager.stop()
    end = controller.log.log_end_offset
    controller.manager.fence(1, "it refuses connections")
    controller.settle(3 * SESSION_MS)
    assert controller.log.log_end_offset == end


def test_fencing_is_retried_after_a_full_disk() -> None:
    node = Controller()
    node.begin(1, 2)
    node.storage.capacity_bytes = node.storage.used_bytes
    node.manager.fence(2, "it refuses connections")
    node.settle()
    assert node.fenced() == []
    node.storage.capacity_bytes = None
    node.live(SESSION_MS + 1000, 1)
    assert node.fenced() == [2]


def test_a_failed_probe_does_not_fence_a_broker_that_still_sends_heartbeats() -> None:
    node = Controller()
    node.begin(1, 2)
    # `doubt` reports a lost connection to the broker, and `node_down` that the attempt to reconnect (the probe) failed too.
    node.manager.doubt(2)
    node.hear(2)
    node.manager.node_down(2)
    node.settle()
    assert node.fenced() == []
    node.manager.doubt(2)
    node.manager.node_down(2)
    node.settle()
    assert node.fenced() == [2]


def test_unheard_brokers_lists_unfenced_brokers_without_a_recent_heartbeat() -> None:
    node = Controller()
    node.begin(1, 2, 3)
    node.manager.fence(3, "it refuses connections")
    node.crash()
    node.lead()
    since = node.clock.monotonic_ms()
    assert node.manager.unheard_brokers(since) == [1, 2]
    node.hear(2)
    assert node.manager.unheard_brokers(since) == [1], "the fenced broker 3 is not listed"
    node.settle(10)
    assert node.manager.unheard_brokers(node.clock.monotonic_ms()) == [1, 2]


# Leaders.


def without_leader(node: Controller) -> None:
    """Topic t has no leader: broker 2, its last in-sync replica, is gone; broker 1 is not in the ISR."""
    node.begin(1, 2)
    node.make("t", 2, 1)
    node.manager.fence(1, "it is gone")
    node.settle()
    node.hear(1)
    node.manager.fence(2, "it is gone")
    node.settle()
    assert (node.partition("t").leader, node.partition("t").elr) == (NO_LEADER, (2,))


def await_leader_balancing(node: Controller) -> None:
    """Let broker 2 lead topic t while the preferred broker 1 is back in the ISR, and then wait 6 seconds."""
    node.begin(1, 2)
    node.make("t", 1, 2)
    node.manager.fence(1, "it is gone")
    node.settle()
    node.hear(1)
    image, found = node.metadata.image, node.partition("t")
    members = [BrokerState(broker_id=broker_id, broker_epoch=image.brokers[broker_id].epoch) for broker_id in (1, 2)]
    wish = PartitionData(leader_epoch=found.leader_epoch, partition_epoch=found.partition_epoch, new_isr_with_epochs=members)
    wished = TopicData(topic_id=image.topics["t"].topic_id, partitions=[wish])
    response = node.ask(AlterPartitionRequest(broker_id=2, broker_epoch=image.brokers[2].epoch, topics=[wished]))
    assert [result.error_code for result in response.topics[0].partitions] == [ErrorCode.NONE]
    assert (node.partition("t").leader, node.partition("t").isr) == (2, (1, 2))
    node.live(6000, 1, 2)


def test_preferred_leaders_are_restored_periodically() -> None:
    node = Controller(leader_imbalance_check_interval_seconds="5")
    await_leader_balancing(node)
    assert node.partition("t").leader == 1


def test_preferred_leaders_are_not_restored_if_auto_rebalance_is_disabled() -> None:
    node = Controller(leader_imbalance_check_interval_seconds="5", auto_leader_rebalance_enable="false")
    await_leader_balancing(node)
    assert node.partition("t").leader == 2


def test_enabling_unclean_elections_elects_a_leader_at_once() -> None:
    node = Controller()
    without_leader(node)
    assert node.ask(UNCLEAN).responses[0].error_code == ErrorCode.NONE
    assert (node.partition("t").leader, node.partition("t").isr, node.partition("t").leader_recovery_state) == (1, (1,), 1)


@pytest.mark.full
def test_unclean_election_is_retried_after_a_full_disk() -> None:
    """The setting that allows the election still fits on the disk, but the election's record does not."""
    waited = 0
    for left in range(80, 200, 10):
        node = Controller(unclean_leader_election_interval_ms="60000")
        without_leader(node)
        node.storage.capacity_bytes = node.storage.used_bytes + left
        code = node.ask(UNCLEAN).responses[0].error_code
        node.storage.capacity_bytes = None
        assert code in (ErrorCode.NONE, ErrorCode.KAFKA_STORAGE_ERROR)
        if code == ErrorCode.NONE and node.partition("t").leader == NO_LEADER:
            waited += 1
            node.live(61_000, 1)
            assert node.partition("t").leader == 1
    assert waited


# Several controllers.


def test_next_controller_continues_from_the_state_of_the_previous_one() -> None:
    quorum = Controllers()
    quorum.start()
    first = quorum.active
    first.enter(1)
    first.make("t", 1)
    first.kill()
    second = quorum.active
    assert second is not first
    assert (second.active, second.metadata.image.features) == (1, FEATURES)
    assert codes(second.ask(create(topic("t"), topic("u"))).topics) == [("t", "TOPIC_ALREADY_EXISTS"), ("u", "NONE")]
    assert second.manager._image == second.metadata.image
    for follower in quorum.controllers.values():
        if follower.up and follower is not second:
            assert names(follower) == ["t", "u"]
            assert codes(follower.ask(create(topic("v"))).topics) == [("v", "NOT_CONTROLLER")]


@pytest.mark.ci
def test_deposed_controller_discards_uncommitted_changes() -> None:
    for seed in range(5):
        quorum = Controllers(seed=seed)
        quorum.start()
        first = quorum.active
        first.enter(1)
        quorum.cut_off(first)
        first.submit(create(topic("lost")))
        first.settle(50)
        assert first.responses == []
        rest = {node_id: other for node_id, other in quorum.controllers.items() if other is not first}
        for _ in range(200):
            quorum.settle(50)
            if any(other.manager.active for other in rest.values()):
                break
        (second,) = [other for other in rest.values() if other.manager.active]
        second.make("kept", 1)
        quorum.wires.heal()
        assert quorum.active.metadata.image.topics.keys() == {"kept"}
        quorum.settle(2000)
        assert [codes(response.topics) for response in first.responses] == [[("lost", "NOT_CONTROLLER")]], f"seed {seed}"
        assert names(first) == ["kept"]
        assert first.manager._image.topics.keys() == {"kept"} or not first.manager.active


@pytest.mark.ci
def test_former_controller_does_not_expire_sessions() -> None:
    """Only the active controller receives heartbeats."""
    quorum = Controllers()
    quorum.start()
    first = quorum.active
    first.enter(1)
    first.kill()
    second = quorum.active
    first.open()
    first.driver.start()
    second.live(3 * SESSION_MS, 1)
    assert quorum.active is second
    assert second.fenced() == first.fenced() == []


@pytest.mark.full
def test_reelected_controller_starts_from_the_committed_state() -> None:
    quorum = Controllers()
    quorum.start()
    first = quorum.active
    first.enter(1)
    for number in range(6):
        leader = quorum.active
        leader.make(f"t{number}", 1)
        leader.kill()
        assert quorum.active is not leader
        leader.open()
        leader.driver.start()
        quorum.settle(1000)
    last = quorum.active
    assert names(last) == [f"t{number}" for number in range(6)]
    assert last.manager._image == last.metadata.image


# No-op records of an idle controller.


def test_idle_controller_commits_no_op_records_periodically() -> None:
    node = Controller(metadata_max_idle_interval_ms="700")
    node.begin()
    node.settle(700)
    end, committed = node.log.log_end_offset, node.driver.high_watermark
    node.live(7000)
    assert node.log.log_end_offset - end == 10
    assert node.driver.high_watermark - committed == 10
    assert node.metadata.image.offset == node.log.log_end_offset - 1
    node.make("t", 1)
    assert names(node) == ["t"]
    node.crash()
    node.lead()
    assert names(node) == ["t"], "a restart replays past the no-op records"


def test_busy_controller_writes_no_no_op_records() -> None:
    node = Controller(metadata_max_idle_interval_ms="700")
    node.begin()
    node.settle(700)
    end = node.log.log_end_offset
    for number in range(10):
        node.ask(cluster_wide_retention(1000 + number))
        node.settle(600)
    assert node.log.log_end_offset - end <= 11


@pytest.mark.parametrize("how", ["never", "no room", "not active"])
def test_no_op_records_are_not_written_when_disabled_inactive_or_out_of_space(how: str) -> None:
    node = Controller(metadata_max_idle_interval_ms="0" if how == "never" else "700")
    node.begin()
    if how == "no room":
        node.storage.capacity_bytes = node.storage.used_bytes
    if how == "not active":
        node.manager.stop()
    end = node.log.log_end_offset
    node.settle(7000)
    assert node.log.log_end_offset == end
    if how == "no room":
        node.storage.capacity_bytes = None
        node.settle(1000)
        assert node.log.log_end_offset > end


def cluster_wide_retention(retention_ms: int) -> IncrementalAlterConfigsRequest:
    change = AlterableConfig(name="log.retention.ms", config_operation=0, value=str(retention_ms))
    return IncrementalAlterConfigsRequest(
        resources=[AlterConfigsResource(resource_type=BROKER_RESOURCE, resource_name="", configs=[change])]
    )
