"""Acknowledged records while brokers fail and replicas move.

These are Kafka's replication_test, replication_replica_failure_test, round_trip_fault_test, reassign_partitions_test and
throttling_test. The last test plants a bug in the brokers, to show that the checks notice a loss.

The tests are ports of Apache Kafka's system tests of those names, and run against tinykraft (our broker). `CUT` disconnects a
broker from the others, which needs a `partitionable` cluster. Trogdor is Kafka's workload runner.
"""

import json
import os
import time
from collections.abc import Sequence
from pathlib import Path

import pytest
from system.clusters import APACHE_KAFKA, CUT, KILL, PAUSE, STOP, SystemCluster, chosen_broker
from system.ledger import check_delivery, check_log
from system.programs import REQUEST_TIMEOUT, Programs
from waiting import wait_until

TOPIC = "numbers"
# Makes a leader acknowledge records before they are replicated. It is installed as `sitecustomize`, which each broker process
# imports at its start.
PLANTED_BUG = """
from pytest import MonkeyPatch
from simulation.planted import acknowledged_at_the_log_end_offset

acknowledged_at_the_log_end_offset(MonkeyPatch())
"""


def check_failures_of_the_leader(cluster: SystemCluster, programs: Programs, faults: Sequence[str]) -> None:
    cluster.add_topic(TOPIC)
    producer = programs.producer(cluster.bootstrap_servers, TOPIC, "--repeating-keys", 100, rate=200)
    consumer = programs.consumer(cluster.bootstrap_servers, TOPIC)
    consumer.wait_for_progress()
    for fault in faults:
        with cluster.failed(cluster.leader_of(TOPIC, 0), fault):
            producer.wait_for_progress()
        consumer.wait_for_progress()
    check_delivery(cluster, TOPIC, producer, [consumer])


def test_no_record_is_lost_when_the_leader_is_cut_off_killed_stopped_or_paused(start_cluster, programs: Programs) -> None:
    check_failures_of_the_leader(start_cluster(3, partitionable=True), programs, [CUT, KILL, STOP, PAUSE])


def test_a_follower_that_cannot_fetch_leaves_the_isr(start_cluster, programs: Programs) -> None:
    cluster = start_cluster(3, {"replica.lag.time.max.ms": "5000"}, controllers=1, partitionable=True)
    cluster.add_topic(TOPIC, "1:2:3")
    producer = programs.producer(cluster.bootstrap_servers, TOPIC)
    producer.wait_for_progress()
    # Broker 3 still reaches the controller, so only the leader can notice.
    cluster.cut(3, 1)
    cluster.wait_for_isr(TOPIC, 1, 2)
    producer.wait_for_progress()
    assert len(cluster.metadata().brokers) == 3
    cluster.heal()
    cluster.wait_for_full_isr()
    # Broker 3 has caught up, and becomes the leader.
    cluster.stop(1)
    cluster.stop(2)
    cluster.wait_for_isr(TOPIC, 3)
    cluster.start(1, 2)
    producer.wait_for_progress()
    producer.stop()
    check_log(cluster, TOPIC, producer)


def test_trogdors_round_trip_ends_although_the_leader_is_paused_and_killed(start_cluster, programs: Programs) -> None:
    cluster, messages = start_cluster(), 8000
    task = programs.trogdor(
        "RoundTripWorkload",
        bootstrapServers=cluster.bootstrap_servers,
        targetMessagesPerSec=500,
        maxMessages=messages,
        producerConf=REQUEST_TIMEOUT | {"max.block.ms": 60_000},
        consumerConf=REQUEST_TIMEOUT,
        activeTopics={TOPIC: {"partitionAssignments": {"0": [1, 2, 3]}}},
    )

    def end_offset() -> int:
        return int(cluster.run_tool("get-offsets", "--topic", TOPIC).split(":")[-1])

    cluster.wait_for(bool, "Trogdor creates its topic", TOPIC)  # Until the list of its partitions is not empty.
    for fault in (PAUSE, KILL):
        cluster.wait_for_full_isr()
        before = end_offset()
        task.wait_for(lambda before=before: time.sleep(0.2) or end_offset() > before, "more records are written")
        with cluster.failed(cluster.leader_of(TOPIC, 0), fault):
            assert task.running
    task.finish()
    assert task.events("status")[-1]["status"] == {"totalUniqueSent": messages, "totalReceived": messages}


def start_moves(cluster: SystemCluster, replicas: Sequence[Sequence[int]], throttle: int) -> Path:
    plan = cluster.directory / "plan.json"
    partitions = [{"topic": TOPIC, "partition": index, "replicas": ids} for index, ids in enumerate(replicas)]
    plan.write_text(json.dumps({"version": 1, "partitions": partitions}))
    cluster.run_tool("reassign-partitions", "--reassignment-json-file", plan, "--execute", "--throttle", throttle)
    return plan


def finish_moves(cluster: SystemCluster, replicas: Sequence[Sequence[int]], plan: Path) -> None:
    def have_moved(states: list) -> bool:
        return {state.partition_index: list(state.replica_nodes) for state in states} == dict(enumerate(replicas))

    cluster.wait_for(have_moved, "the replicas have moved", TOPIC)
    verified = cluster.run_tool("reassign-partitions", "--reassignment-json-file", plan, "--verify")
    assert verified.count("is completed") == len(replicas), verified
    assert "Clearing broker-level throttles" in verified


def test_no_record_is_lost_when_brokers_fail_while_partitions_move(start_cluster, programs: Programs) -> None:
    cluster = start_cluster(4, controllers=1)

    def layout(shift: int) -> list[list[int]]:
        """Return three replicas for each of 20 partitions, rotated over the four brokers by `shift`."""
        return [[(index + shift + place) % 4 + 1 for place in range(3)] for index in range(20)]

    cluster.add_topic(TOPIC, ",".join(":".join(map(str, ids)) for ids in layout(0)), {"segment.bytes": 2**20})
    producer = programs.producer(cluster.bootstrap_servers, TOPIC, "--repeating-keys", 200)
    consumer = programs.consumer(cluster.bootstrap_servers, TOPIC)
    consumer.wait_for_progress()
    for shift, fault in ((1, STOP), (2, KILL)):
        # A throttle of one byte keeps the moves from ending before the fault.
        start_moves(cluster, layout(shift), throttle=1)
        {STOP: cluster.stop, KILL: cluster.kill}[fault](shift)  # `shift` also serves as the id of the broker that fails.
        producer.wait_for_progress()
        assert "Adding" in cluster.run_tool("reassign-partitions", "--list").title()
        cluster.start(shift)
        plan = cluster.directory / "plan.json"
        cluster.run_tool(
            "reassign-partitions", "--reassignment-json-file", plan, "--execute", "--additional", "--throttle", 10**7
        )
        finish_moves(cluster, layout(shift), plan)
        cluster.wait_for_full_isr()
        consumer.wait_for_progress()
    check_delivery(cluster, TOPIC, producer, [consumer])


def test_a_move_is_no_faster_than_its_throttle(start_cluster) -> None:
    short_window = {"replication.quota.window.num": "2", "replica.fetch.max.bytes": "50000", "min.insync.replicas": "1"}
    cluster, rate, seconds = start_cluster(2, short_window), 200_000, 8
    cluster.add_topic(TOPIC, "1")
    load = ["--num-records", rate * seconds // 1000, "--record-size", 1000, "--throughput", -1]
    cluster.run_tool("producer-perf-test", "--topic", TOPIC, *load)
    started = time.monotonic()
    finish_moves(cluster, [[2]], start_moves(cluster, [[2]], rate))
    # A loaded machine only makes this longer. The margin is for the burst that the quota's window allows.
    assert time.monotonic() - started > seconds / 2
    wait_until(lambda: not (cluster.brokers[1].data / f"{TOPIC}-0").exists(), "the old replica is deleted")


@pytest.mark.skipif(chosen_broker() == APACHE_KAFKA, reason="the bug is planted in our broker")
def test_the_checks_notice_brokers_that_acknowledge_before_replicating(
    start_cluster, programs: Programs, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "planted").mkdir()
    (tmp_path / "planted" / "sitecustomize.py").write_text(PLANTED_BUG)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "planted"), prepend=os.pathsep)
    cluster = start_cluster(3, partitionable=True)
    with pytest.raises(AssertionError, match="acknowledged records are lost"):
        check_failures_of_the_leader(cluster, programs, [CUT])
