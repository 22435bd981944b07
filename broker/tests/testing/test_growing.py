"""Tests adding nodes to and removing nodes from a `tinykraft.testing.Cluster` of real processes.

`Cluster(n, controllers=m)` has n brokers and m separate controllers; with 0, the brokers are also the controllers. Only a dynamic
quorum (KIP-853) lets controllers be added and removed.
"""

from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from tinykraft.testing import Cluster, Security

TIMEOUT_S = 60


def write(cluster: Cluster) -> None:
    producer = Producer(cluster.client().confluent_kafka)
    producer.produce("t", b"kept")
    assert producer.flush(TIMEOUT_S) == 0


def read(cluster: Cluster) -> bytes:
    consumer = Consumer(cluster.client().confluent_kafka | {"group.id": "g", "enable.auto.commit": False})
    try:
        consumer.assign([TopicPartition("t", 0, 0)])
        return consumer.poll(TIMEOUT_S).value()
    finally:
        consumer.close()


@pytest.mark.parametrize(
    ("controllers", "protocol"),
    [pytest.param(1, "SASL_SSL", marks=pytest.mark.full), pytest.param(0, "SSL", marks=pytest.mark.soak)],
)
def test_every_node_of_a_secured_cluster_is_replaced(controllers: int, protocol: str) -> None:
    with Cluster(1, controllers=controllers, dynamic_quorum=True, security=Security(protocol)) as cluster:
        write(cluster)
        old = cluster.ids
        broker, controller = cluster.add_node(rack="a"), cluster.add_node("controller")
        for node_id in old:
            cluster.remove_node(node_id)
        cluster.restart(controller)
        cluster.restart(broker)
        assert [(node.node_id, node.rack) for node in cluster.metadata().brokers] == [(broker, "a")]
        assert (cluster.ids, cluster.controller_id(), read(cluster)) == ([broker, controller], controller, b"kept")


@pytest.mark.full
def test_a_dead_broker_is_removed_once_another_can_take_its_replicas() -> None:
    with Cluster(1, {"default.replication.factor": "2"}) as cluster:
        with pytest.raises(RuntimeError, match=r"num\.partitions=none"):
            cluster.add_node(settings={"num.partitions": "none"})
        dead = cluster.add_node()
        write(cluster)
        cluster.kill(dead)
        with pytest.raises(RuntimeError, match="t-0 needs 2 replica"):
            cluster.remove_node(dead)
        new = cluster.add_node()
        cluster.remove_node(dead)
        assert cluster.ids == cluster.isr_of("t", 0) == [1, new]


@pytest.mark.parametrize(
    ("arguments", "change", "problem"),
    [
        ({"controllers": -1}, id, "0 or more controllers"),  # `id` changes nothing: the constructor itself raises.
        ({"racks": ["a"]}, id, "one name for each of the 2 brokers"),
        ({}, lambda cluster: cluster.add_node("voter"), "roles is"),
        ({}, lambda cluster: cluster.add_node("controller"), "dynamic_quorum=True"),
        ({}, lambda cluster: cluster.remove_node(1), "dynamic_quorum=True"),
        ({"controllers": 1}, lambda cluster: cluster.remove_node(3), "last controller"),
    ],
)
def test_impossible_cluster_changes_raise_value_error(
    tmp_path: Path, arguments: dict[str, Any], change: Any, problem: str
) -> None:
    with pytest.raises(ValueError, match=problem):
        change(Cluster(2, directory=tmp_path, **arguments))


def test_node_is_not_among_the_joined_nodes_until_add_node_returns(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster, during_start = Cluster(1, directory=tmp_path), []
    # `_join` would start the node. Record instead which nodes exist and which have joined at that moment.
    monkeypatch.setattr(cluster, "_join", lambda *_: during_start.extend([list(cluster.brokers), list(cluster.joined_nodes)]))
    assert cluster.add_node() == 2
    assert during_start == [[1, 2], [1]]
    assert list(cluster.joined_nodes) == [1, 2]
