"""Tests `tinykraft.testing.Cluster` with real processes: inspecting it, killing and restarting brokers, and partitioning it.

`Cluster` runs brokers for tests. `partition` cuts the network between groups of nodes, `heal` reconnects them, and `mend` undoes
all injected failures. `_wait(condition, message)` polls, and fails with the message.
"""

import threading
from collections.abc import Iterator

import pytest
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.failures import Failure
from tinykraft.testing.cluster import Cluster
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreateTopicsRequest,
    CreateTopicsResponse,
)

TIMEOUT_MS = 20_000


def create(cluster: Cluster, name: str, replicas: list[int]) -> None:
    """Create a topic with one partition on these brokers."""
    assignment = CreatableReplicaAssignment(partition_index=0, broker_ids=replicas)
    topic = CreatableTopic(name=name, num_partitions=-1, replication_factor=-1, assignments=[assignment])
    with Connections(cluster.bootstrap_servers, "tests") as connections:
        request = CreateTopicsRequest(topics=[topic], timeout_ms=TIMEOUT_MS)
        response = connections.any().ask(request, CreateTopicsResponse)
    assert [topic.error_code for topic in response.topics] == [ErrorCode.NONE]


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(3, partitionable=True) as made:
        create(made, "t", [1, 2, 3])
        yield made


@pytest.fixture(autouse=True)
def repair_cluster(cluster: Cluster) -> Iterator[None]:
    """Repair the shared cluster, so that every test starts with a healthy one."""
    yield
    cluster.mend()


@pytest.mark.full
def test_entering_waits_for_a_broker_whose_metadata_lags(monkeypatch: pytest.MonkeyPatch) -> None:
    late = Cluster(2, controllers=1, partitionable=True)
    start_second = late.brokers[2].start
    healing = threading.Timer(0.5, late.heal)

    def start_unnoticed() -> None:
        late._wait(lambda: bool(late.metadata().brokers), "broker 1 does not serve")
        late.cut(1, 3)
        start_second()
        healing.start()

    monkeypatch.setattr(late.brokers[2], "start", start_unnoticed)
    with late, Connections(late.brokers[1].bootstrap_servers, "tests") as connections:
        listed_ids = connections.node_ids()
        healing.join()
    assert listed_ids == [1, 2]


@pytest.mark.full
def test_a_cluster_starts_although_its_settings_refuse_our_connections() -> None:
    login = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b" user_a="b";'
    settings = {
        "listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "listener.name.plaintext.plain.sasl.jaas.config": login,
    }
    with Cluster(2, settings) as guarded, pytest.raises(Failure):
        guarded.metadata()


@pytest.mark.full
def test_cluster_reports_its_leaders_isr_and_controller(cluster: Cluster) -> None:
    assert cluster.leader_of("t", 0) in cluster.ids
    assert cluster.isr_of("t", 0) == [1, 2, 3]
    assert cluster.controller_id() in cluster.ids
    assert len(cluster.bootstrap_servers.split(",")) == 3


@pytest.mark.ci
def test_unknown_partition_and_node_raise_lookup_errors(cluster: Cluster) -> None:
    with pytest.raises(LookupError, match=r"partition 0 of topic 'typo' does not exist"):
        cluster.leader_of("typo", 0, timeout_s=0)
    with pytest.raises(KeyError, match=r"no broker has the node id 7; the brokers are 1, 2, 3"):
        cluster.kill(7)


@pytest.mark.ci
def test_a_killed_leader_is_replaced(cluster: Cluster) -> None:
    leader = cluster.leader_of("t", 0)
    cluster.kill(leader)
    assert not cluster.brokers[leader].running
    cluster._wait(lambda: cluster.leader_of("t", 0) != leader, "the killed broker is still the leader")
    assert leader not in cluster.isr_of("t", 0)
    cluster.start(leader)
    cluster.wait_until_in_sync()
    assert cluster.isr_of("t", 0) == [1, 2, 3]


@pytest.mark.full
def test_a_killed_controller_is_replaced(cluster: Cluster) -> None:
    controller = cluster.controller_id()
    cluster.kill(controller)
    cluster._wait(lambda: cluster.controller_id() != controller, "the killed broker is still the controller")


@pytest.mark.full
def test_cluster_recovers_after_all_brokers_are_killed(cluster: Cluster) -> None:
    cluster.kill(*cluster.ids)
    cluster.start(*cluster.ids)
    cluster.wait_until_in_sync()


@pytest.mark.ci
def test_restarted_broker_rejoins_the_isr(cluster: Cluster) -> None:
    leader = cluster.leader_of("t", 0)
    cluster.restart(leader)
    cluster.wait_until_in_sync()
    assert cluster.isr_of("t", 0) == [1, 2, 3]


@pytest.mark.full
def test_a_controller_that_is_cut_off_is_replaced(cluster: Cluster) -> None:
    controller = cluster.controller_id()
    cluster.partition([controller], [node_id for node_id in cluster.ids if node_id != controller])
    others = [cluster.brokers[node_id].bootstrap_servers for node_id in cluster.ids if node_id != controller]
    cluster._wait(
        lambda: cluster.controller_seen_by(others[0]) not in (controller, -1), "the other brokers have elected no new controller"
    )
    cluster.heal()
    cluster.wait_until_in_sync()


@pytest.mark.full
def test_mend_does_not_trust_the_stale_metadata_of_a_reconnected_broker(cluster: Cluster) -> None:
    cluster.partition([1], [2, 3])
    cluster._wait(lambda: cluster.isr_of("t", 0) == [2, 3], "broker 1 is still in the ISR")
    cluster.mend()
    with Connections(cluster.brokers[2].bootstrap_servers, "tests") as connections:
        assert sorted(connections.topic("t").partitions[0].isr_nodes) == [1, 2, 3]
