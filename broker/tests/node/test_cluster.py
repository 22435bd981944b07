"""Tests of three whole brokers in a simulation: startup, failover, restarts, clean stops and cluster-wide settings.

All times are simulated milliseconds.
"""

from itertools import permutations

import pytest
from repeats import soak_after
from tinykraft.metadata.image import EndpointImage
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from tinykraft_wire.protocol.messages.describe_topic_partitions import DescribeTopicPartitionsRequest, TopicRequest
from tinykraft_wire.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from tinykraft_wire.protocol.messages.unregister_broker import UnregisterBrokerRequest

from .machines import IDS, Machines

# The ConfigSource of a dynamic setting for all brokers.
DYNAMIC_DEFAULT_BROKER_CONFIG = 3
# The default of replica.fetch.wait.max.ms: how long a leader holds a fetch that finds nothing.
REPLICA_FETCH_WAIT_MS = 500


@pytest.mark.ci
@pytest.mark.parametrize("seed", soak_after(2, range(5)))
def test_a_cluster_starts_at_once(seed: int) -> None:
    cluster = Machines(seed)
    began = cluster.time.now_ms
    cluster.start()
    assert cluster.time.now_ms - began <= 2500, "a start should take only an election and a registration"
    cluster.create()
    assert cluster.produce() is ErrorCode.NONE
    assert cluster.partition().isr == IDS


@pytest.mark.ci
@pytest.mark.parametrize("victim", IDS)
def test_a_leader_that_dies_is_replaced_at_once(machines: Machines, victim: int) -> None:
    """If it is also the active controller, a new controller must be elected first."""
    machines.create("u", (victim, *(node_id for node_id in IDS if node_id != victim)))
    assert machines.produce("u") is ErrorCode.NONE
    machines[victim].kill()
    took = machines.until(lambda: machines.partition("u").leader not in (victim, -1))
    assert took <= 1000
    assert machines.produce("u") is ErrorCode.NONE
    assert victim not in machines.partition("u").isr


@pytest.mark.ci
@pytest.mark.parametrize("victim", IDS)
def test_a_broker_that_comes_back_is_let_in_at_once_and_catches_up(machines: Machines, victim: int) -> None:
    machines[victim].kill()
    machines.until(lambda: machines.partition().leader not in (victim, -1))
    assert machines.produce() is ErrorCode.NONE
    began = machines.time.now_ms
    machines.start(victim)
    machines.wait_until_in_sync()
    assert machines.time.now_ms - began <= 2000


@pytest.mark.ci
@pytest.mark.parametrize("victim", IDS)
def test_broker_that_restarts_before_it_is_probed_rejoins_quickly(machines: Machines, victim: int) -> None:
    """Its old session has not expired yet, but it must not have to wait nine seconds for that."""
    machines[victim].kill()
    machines[victim].start()
    took = machines.until(lambda: machines[victim].ready)
    assert took <= 3000
    machines.wait_until_in_sync()


@pytest.mark.full
@pytest.mark.parametrize("order", list(permutations(IDS)))
def test_cluster_recovers_when_all_brokers_crash_and_restart_in_any_order(machines: Machines, order: tuple[int, ...]) -> None:
    """After unclean stops no replica is eligible, so the last known leader leads with what its disk has kept."""
    end = machines[machines.partition().leader].broker.services.replicas.find("t", 0).log.log_end_offset
    for node_id in IDS:
        machines[node_id].kill()
    for node_id in order:
        machines[node_id].start()
        machines.run(700)
    began = machines.time.now_ms
    machines.until(lambda: all(machines[node_id].ready for node_id in IDS))
    machines.until(lambda: machines.partition().leader >= 0)
    machines.wait_until_in_sync()
    assert machines.time.now_ms - began <= 5000, "nobody waits for the end of a session"
    assert machines.produce() is ErrorCode.NONE
    assert machines[1].broker.services.replicas.find("t", 0).log.log_end_offset == end + 1


def test_an_orderly_stop_moves_the_leaders_first(machines: Machines) -> None:
    leader = machines.partition().leader
    epoch = machines.partition().leader_epoch
    began = machines.time.now_ms
    machines[leader].stop()
    assert machines.time.now_ms - began <= 1000, "nobody waits for the next heartbeat of the others"
    found = machines.partition()
    assert found.leader not in (leader, -1)
    assert (found.leader_epoch, leader in found.isr) == (epoch + 1, False)
    assert machines.produce() is ErrorCode.NONE


@pytest.mark.ci
@pytest.mark.parametrize("victim", IDS)
def test_broker_is_back_in_sync_soon_after_a_clean_restart(machines: Machines, victim: int) -> None:
    machines[victim].stop()
    began = machines.time.now_ms
    machines.start(victim)
    machines.wait_until_in_sync()
    assert machines.time.now_ms - began <= 2000


def test_last_brokers_stop_cleanly_without_a_majority(machines: Machines) -> None:
    """Without a majority there is no controller to approve the shutdown."""
    for node_id in IDS:
        began = machines.time.now_ms
        machines[node_id].stop()
        assert machines.time.now_ms - began <= 4000
    machines.start()
    machines.until(lambda: machines.partition().leader >= 0)
    machines.wait_until_in_sync()
    assert machines.produce() is ErrorCode.NONE


def test_metadata_omits_a_dead_broker(machines: Machines) -> None:
    machines[2].kill()
    machines.until(lambda: 2 not in machines[1].broker.metadata.image.topics["t"].partitions[0].isr)
    response = machines.ask(1, MetadataRequest(topics=None))
    assert [broker.node_id for broker in response.brokers] == [1, 3]
    (topic,) = [found for found in response.topics if found.name == "t"]
    assert (topic.partitions[0].replica_nodes, sorted(topic.partitions[0].isr_nodes)) == ([1, 2, 3], [1, 3])


def test_metadata_does_not_name_a_leader_that_has_just_died(machines: Machines) -> None:
    """The brokers lost their connections to it as early as the client did, so they already doubt that it is alive."""
    machines.create("u", (2, 1, 3))
    asker = 1 if machines.controller != 1 else 3
    machines[2].kill()
    metadata = machines.ask(asker, MetadataRequest(topics=[MetadataRequestTopic(name="u")]))
    assert [broker.node_id for broker in metadata.brokers] == [1, 2, 3], "the dead broker is not fenced yet"
    partition = metadata.topics[0].partitions[0]
    assert (partition.leader_id, partition.error_code) == (-1, ErrorCode.LEADER_NOT_AVAILABLE)
    machines.until(lambda: all(machine.broker.metadata.image.topics["u"].partitions[0].leader == 1 for machine in machines.up))
    metadata = machines.ask(asker, MetadataRequest(topics=[MetadataRequestTopic(name="u")]))
    partition = metadata.topics[0].partitions[0]
    assert (partition.leader_id, partition.error_code) == (1, ErrorCode.NONE)


def test_the_first_records_of_a_new_leader_are_soon_committed(machines: Machines) -> None:
    """Fetches that were already waiting at the new leader are answered, so that followers ask for its new partitions."""
    machines.create("u", (2, 1, 3))
    machines.create("elsewhere", (1, 3, 2))
    machines.run(2000)
    machines[2].kill()
    machines.until(lambda: all(machine.broker.metadata.image.topics["u"].partitions[0].leader == 1 for machine in machines.up))
    began = machines.time.now_ms
    for _ in range(3):
        assert machines.produce("u") is ErrorCode.NONE
    assert machines.time.now_ms - began < REPLICA_FETCH_WAIT_MS


def test_controller_registers_again_after_each_restart(machines: Machines) -> None:
    machines.until(lambda: all(sorted(machine.broker.metadata.image.controllers) == list(IDS) for machine in machines.up))
    before = machines[1].broker.metadata.image.controllers
    assert [before[node_id].endpoint("CONTROLLER") for node_id in IDS] == [
        EndpointImage("CONTROLLER", f"b{node_id}", 9093) for node_id in IDS
    ]
    machines[2].kill()
    machines.start(2)
    machines.until(lambda: machines[3].broker.metadata.image.controllers[2].incarnation_id != before[2].incarnation_id)
    after = machines[3].broker.metadata.image.controllers
    assert (after[1], after[3]) == (before[1], before[3])


def test_describe_topic_partitions_reports_eligible_leader_replicas(machines: Machines) -> None:
    machines.create("u", (1, 2))
    machines[2].stop()
    machines.run(1000)
    request = DescribeTopicPartitionsRequest(topics=[TopicRequest(name="u")], response_partition_limit=10)
    (partition,) = machines.ask(3, request).topics[0].partitions
    assert (partition.isr_nodes, partition.eligible_leader_replicas, partition.last_known_elr) == ([1], [2], [])
    machines[1].stop()
    machines.start(2)
    machines.until(lambda: machines.partition("u").leader == 2)
    (partition,) = machines.ask(3, request).topics[0].partitions
    assert (partition.isr_nodes, partition.eligible_leader_replicas) == ([2], [1])


def test_produce_times_out_without_a_majority_and_recovers_with_one(machines: Machines) -> None:
    machines[2].kill()
    machines[3].kill()
    machines.run(500)
    assert machines.produce(timeout_ms=1000) is ErrorCode.REQUEST_TIMED_OUT, "without a majority nobody decides about the ISR"
    machines.start(2)
    machines.until(lambda: sorted(machines.partition().isr) == [1, 2])
    machines.until(lambda: machines.produce() is ErrorCode.NONE)


def test_cluster_wide_setting_applies_on_every_broker(machines: Machines) -> None:
    config = AlterableConfig(name="log.retention.ms", config_operation=0, value="7777")  # Operation 0 is SET.
    # Type 4 is a broker and 2 a topic; the empty name means all brokers.
    resource = AlterConfigsResource(resource_type=4, resource_name="", configs=[config])
    response = machines.ask(2, IncrementalAlterConfigsRequest(resources=[resource]))
    assert response.responses[0].error_code == ErrorCode.NONE
    machines.run(1000)
    for machine in machines.up:
        replicas = machine.broker.services.replicas
        assert replicas.find("t", 0).log.config.retention_ms == 7777
    for node_id in IDS:
        wanted = DescribeConfigsResource(resource_type=2, resource_name="t", configuration_keys=["retention.ms"])
        response = machines.ask(node_id, DescribeConfigsRequest(resources=[wanted]))
        assert [entry.value for entry in response.results[0].configs] == ["7777"]


def test_cluster_wide_min_insync_replicas_is_enforced(machines: Machines) -> None:
    """With a minimum of three, acks=all fails as soon as one replica is gone."""
    config = AlterableConfig(name="min.insync.replicas", config_operation=0, value="3")
    resource = AlterConfigsResource(resource_type=4, resource_name="", configs=[config])
    assert machines.ask(1, IncrementalAlterConfigsRequest(resources=[resource])).responses[0].error_code == ErrorCode.NONE
    machines.run(1000)
    assert machines.produce() is ErrorCode.NONE
    machines[3].kill()
    machines.until(lambda: 3 not in machines.partition().isr)
    machines.run(500)
    assert machines.produce() is ErrorCode.NOT_ENOUGH_REPLICAS


def test_stored_min_insync_replicas_overrides_later_config_files() -> None:
    """The cluster keeps the value of its first controller (KIP-966), and later controllers use it too."""
    cluster = Machines()
    cluster.start()
    cluster.create()
    for node_id in IDS:
        cluster[node_id].stop()
    cluster.settings["min.insync.replicas"] = "3"
    cluster.start()
    cluster.until(lambda: cluster.partition().leader >= 0)
    cluster.wait_until_in_sync()
    wanted = DescribeConfigsResource(resource_type=2, resource_name="t", configuration_keys=["min.insync.replicas"])
    for node_id in IDS:
        (entry,) = cluster.ask(node_id, DescribeConfigsRequest(resources=[wanted])).results[0].configs
        assert (entry.value, entry.config_source) == ("2", DYNAMIC_DEFAULT_BROKER_CONFIG)
    cluster[cluster.controller].kill()
    cluster.until(lambda: cluster.partition().leader >= 0 and len(cluster.partition().isr) == 2)
    assert cluster.produce() is ErrorCode.NONE


def test_preferred_leader_is_restored_on_request(machines: Machines) -> None:
    machines[1].stop()
    machines.start(1)
    machines.wait_until_in_sync()
    assert machines.partition().leader != 1
    # Type 0 is a preferred election.
    request = ElectLeadersRequest(election_type=0, topic_partitions=[TopicPartitions(topic="t", partitions=[0])])
    response = machines.ask(3, request)
    assert response.replica_election_results[0].partition_result[0].error_code == ErrorCode.NONE
    machines.until(lambda: machines.partition().leader == 1)
    assert machines.produce() is ErrorCode.NONE


def test_preferred_leader_is_restored_automatically() -> None:
    cluster = Machines(leader_imbalance_check_interval_seconds="5")
    cluster.start()
    cluster.create()
    cluster[1].stop()
    cluster.start(1)
    cluster.wait_until_in_sync()
    cluster.until(lambda: cluster.partition().leader == 1)


def test_enabling_unclean_elections_elects_an_out_of_sync_replica(machines: Machines) -> None:
    """The only in-sync replica is gone for good, so another may lead once the topic allows it."""
    machines.create("u", (3, 2))
    machines[2].kill()
    machines.until(lambda: machines.partition("u").isr == (3,))
    machines[3].kill()
    machines.start(2)
    machines.until(lambda: machines.partition("u").leader == -1)
    machines.run(3000)
    assert machines.partition("u").leader == -1
    config = AlterableConfig(name="unclean.leader.election.enable", config_operation=0, value="true")
    resource = AlterConfigsResource(resource_type=2, resource_name="u", configs=[config])
    assert machines.ask(1, IncrementalAlterConfigsRequest(resources=[resource])).responses[0].error_code == ErrorCode.NONE
    assert machines.until(lambda: machines.partition("u").leader == 2) <= 1000


def test_running_broker_that_is_unregistered_registers_again(machines: Machines) -> None:
    before = machines[3].registration
    assert machines.ask(1, UnregisterBrokerRequest(broker_id=3)).error_code == ErrorCode.NONE
    machines.wait_until_in_sync()
    after = machines[3].registration
    assert before is not None
    assert after is not None
    assert after.epoch > before.epoch


def test_follower_rejoins_the_isr_soon_after_a_network_partition_heals(machines: Machines) -> None:
    """A connection attempt that began during the partition must not delay it."""
    leader = machines.partition().leader
    follower = next(node_id for node_id in IDS if node_id not in (leader, machines.controller))
    for other in IDS:
        if other != follower:
            machines.wires.part(machines[follower].host, machines[other].host)
            machines.wires.part(machines[other].host, machines[follower].host)
            machines.wires.cut_connections(machines[follower].host, machines[other].host)
    machines.until(lambda: follower not in machines.partition().isr)
    machines.run(5000)
    machines.wires.heal()
    assert machines.wait_until_in_sync() <= 4000


def test_follower_with_a_full_disk_leaves_the_isr_without_failing_writes(machines: Machines) -> None:
    follower = next(node_id for node_id in IDS if node_id != machines.partition().leader)
    storage = machines[follower].storage
    storage.capacity_bytes = storage.used_bytes
    codes = [machines.produce(timeout_ms=1000) for _ in range(3)]
    assert set(codes) == {ErrorCode.NONE}
    assert follower not in machines.partition().isr
    storage.capacity_bytes = None
    machines.wait_until_in_sync()
    assert machines.produce() is ErrorCode.NONE
    assert machines[follower].fatal == []


@pytest.mark.parametrize("timeout_ms", ["2000", "700"])
def test_idle_nodes_fetch_less_often_from_the_quorum_and_stay_up_to_date(timeout_ms: str) -> None:
    machines = Machines(metadata_max_idle_interval_ms="10000", controller_quorum_request_timeout_ms=timeout_ms)
    machines.start()
    controller = machines.controller
    drivers = [machines[node_id].broker.driver for node_id in IDS]
    for driver in drivers:
        driver.is_idle = lambda: True
    epoch = drivers[0].core.epoch
    machines.run(10_000)
    assert drivers[0].core.epoch == epoch
    assert {parked.fetch.max_wait_ms for parked in machines[controller].broker.driver.core.leader.parked.values()} == {750}
    assert machines.controller == controller and all(driver.is_up_to_date(8000) for driver in drivers)
