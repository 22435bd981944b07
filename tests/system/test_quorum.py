"""The metadata quorum under traffic: Kafka's quorum_reconfiguration_test and snapshot_test.

The tests are ports of Apache Kafka's system tests of those names, and run against tinykraft (our broker). `controllers` adds
nodes that are only controllers, and a dynamic quorum (KIP-853) can change its voters.
"""

import json
import time
from typing import Any

import pytest
from peers.apache_kafka import tool
from system.clusters import KILL, SystemCluster, write_properties
from system.ledger import check_delivery, read_log
from system.programs import CONSUMER, Programs
from waiting import wait_until

TOPIC = "numbers"
FREQUENT_SNAPSHOTS = {
    "metadata.log.segment.ms": "2000",
    "metadata.max.retention.bytes": "2048",
    "metadata.log.max.record.bytes.between.snapshots": "2048",
}


def wait_for_quorum(cluster: SystemCluster, leader: int, voters: set[int]) -> dict[int, Any]:
    """Wait until Kafka's tool shows these voters, and all other nodes as observers. Returns the voters by their id."""
    shown: dict[str, Any] = {}

    def is_shown() -> bool:
        time.sleep(0.2)
        done = tool("metadata-quorum", "--bootstrap-server", cluster.bootstrap_servers, "describe", "--status")
        lines = dict(line.split(":", 1) for line in done.stdout.splitlines() if line.startswith(("LeaderId", "Current")))
        shown.update({name: json.loads(value) for name, value in lines.items()})
        if done.returncode != 0:
            return False
        ids = [{node["id"] for node in shown[name]} for name in ("CurrentVoters", "CurrentObservers")]
        return [shown["LeaderId"], *ids] == [leader, voters, set(cluster.ids) - voters]

    try:
        wait_until(is_shown, f"node {leader} leads the voters {voters}")
    finally:
        print(shown)
    return {voter["id"]: voter for voter in shown["CurrentVoters"]}


@pytest.mark.parametrize("roles", ["broker,controller", "controller"])
def test_a_new_voter_replaces_the_only_one(start_cluster, programs: Programs, roles: str) -> None:
    if roles == "controller":
        cluster = start_cluster(3, controllers=1, dynamic_quorum=True)
    else:
        replicated = {"default.replication.factor": "3", "offsets.topic.replication.factor": "3", "min.insync.replicas": "2"}
        cluster = start_cluster(1, replicated, dynamic_quorum=True)
        cluster.add_node()
        cluster.add_node()
    (first,) = cluster.controller_ids
    cluster.add_topic(TOPIC)
    producer = programs.producer(cluster.bootstrap_servers, TOPIC)
    consumer = programs.consumer(cluster.bootstrap_servers, TOPIC)
    consumer.wait_for_progress()

    second = cluster.add_observer(roles)  # A new controller that is not a voter yet.
    wait_for_quorum(cluster, first, {first})
    settings = write_properties(cluster.directory / "second.properties", cluster.brokers[second].settings)
    cluster.run_tool("metadata-quorum", "--command-config", settings, "add-controller")
    voters = wait_for_quorum(cluster, first, {first, second})
    producer.wait_for_progress()
    cluster.run_tool("metadata-quorum", "remove-controller", "-i", first, "-d", voters[first]["directoryId"])
    wait_for_quorum(cluster, second, {second})

    # The new voter elects leaders without the old one.
    if first not in cluster.broker_ids:
        cluster.kill(first)
    with cluster.failed(1, KILL):
        producer.wait_for_progress()
    check_delivery(cluster, TOPIC, producer, [consumer])


def has_dropped_its_first_segment(cluster: SystemCluster, node_id: int) -> bool:
    """Whether the node has a metadata snapshot, and no longer has the start of the metadata log."""
    directory = cluster.brokers[node_id].data / "__cluster_metadata-0"
    return any(directory.glob("*.checkpoint")) and not (directory / f"{0:020}.log").exists()


@pytest.mark.parametrize("controllers", [0, 3], ids=["combined", "separate"])
def test_a_node_with_an_empty_disk_recovers_from_a_snapshot(start_cluster, programs: Programs, controllers: int) -> None:
    cluster = start_cluster(3, FREQUENT_SNAPSHOTS, controllers=controllers)
    topics = [TOPIC, *(f"early-{index}" for index in range(5))]
    for topic in topics:
        cluster.add_topic(topic, 3, {"retention.ms": 123_456_789})
    producer = programs.producer(cluster.bootstrap_servers, TOPIC, rate=50)
    consumer = programs.consumer(cluster.bootstrap_servers, TOPIC, CONSUMER)
    consumer.wait_for_progress()

    def only_snapshots_have_the_start() -> bool:
        # A snapshot needs new metadata records, so change a setting to a new value.
        cluster.run_tool("configs", "--alter", "--topic", TOPIC, "--add-config", f"segment.ms={time.time_ns() // 10**6}")
        time.sleep(0.2)
        return all(has_dropped_its_first_segment(cluster, node_id) for node_id in cluster.controller_ids)

    wait_until(only_snapshots_have_the_start, "every voter has deleted the start of its log", 300)

    active = cluster.controller_id()
    # Erase the active controller and then another node. Each misses a new topic while it is down.
    for node_id in (active, 2 if active == 1 else 1):
        cluster.kill(node_id)
        cluster.erase(node_id)
        topics.append(f"missed-by-{node_id}")
        cluster.add_topic(topics[-1], ":".join(map(str, cluster.healthy_brokers())))
        cluster.start(node_id)
        wait_until(lambda node_id=node_id: has_dropped_its_first_segment(cluster, node_id), f"node {node_id} has a snapshot")
        cluster.wait_for_full_isr()
        producer.wait_for_progress()

    assert set(cluster.run_tool("topics", "--list", "--exclude-internal").split()) == set(topics)
    assert "retention.ms=123456789" in cluster.run_tool("configs", "--describe", "--topic", "early-0")
    check_delivery(cluster, TOPIC, producer, [consumer])
    # The broker that was erased last serves a new partition alone.
    cluster.add_topic("late", str(node_id), {"min.insync.replicas": 1})
    cluster.run_tool("verifiable-producer", "--topic", "late", "--max-messages", 100)
    assert read_log(cluster, "late") == {(0, number): str(number) for number in range(100)}
