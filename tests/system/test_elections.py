"""Elections when no in-sync replica is left: Kafka's eligible_leader_replicas_test and truncation_test.

The tests are ports of Apache Kafka's system tests of those names, and run against tinykraft (our broker).
"""

import os
import re

import pytest
from system.clusters import SystemCluster
from system.ledger import by_position, check_delivery, check_log, read_log
from system.programs import CLASSIC, CONSUMER, Programs
from waiting import wait_until

TOPIC = "numbers"


def eligible_replicas(cluster: SystemCluster) -> list[int]:
    """Return the partition's ELR (KIP-966): replicas outside the ISR that have all committed records, and so may lead."""
    described = re.search(r"\tElr: ([\d,]*)", cluster.run_tool("topics", "--describe", "--topic", TOPIC))
    assert described is not None
    return [int(node_id) for node_id in described[1].split(",") if node_id]


@pytest.mark.parametrize("first_back", ["followers", "leader"])
def test_an_eligible_replica_leads_after_all_replicas_stopped(start_cluster, programs: Programs, first_back: str) -> None:
    cluster = start_cluster(3, controllers=1)
    cluster.add_topic(TOPIC, "1:2:3")
    producer = programs.producer(cluster.bootstrap_servers, TOPIC, rate=500)
    producer.wait_for_progress()
    # Broker 2 leaves the ISR, and misses the next records.
    cluster.stop(2)
    cluster.wait_for_isr(TOPIC, 1, 3)
    producer.wait_for_progress()
    producer.stop()
    # Broker 3 takes the ISR below its minimum, so it has every committed record. Broker 2 lacks some.
    cluster.stop(3)
    cluster.wait_for_isr(TOPIC, 1)
    assert eligible_replicas(cluster) == [3]

    # The leader loses what a power cut would take.
    cluster.kill(1)
    segment = cluster.brokers[1].data / f"{TOPIC}-0" / f"{0:020}.log"
    os.truncate(segment, segment.stat().st_size // 2)
    if first_back == "leader":
        cluster.start(1, 2)
        cluster.wait_for(lambda states: states[0].leader_id != 1, "the broker that crashed does not lead", TOPIC)
        assert eligible_replicas(cluster) == [3]
        cluster.start(3)
    else:
        cluster.start(2, 3)
        cluster.wait_for_isr(TOPIC, 2, 3)
        assert cluster.leader_of(TOPIC, 0) == 3
        cluster.start(1)
    cluster.wait_for_full_isr()
    assert eligible_replicas(cluster) == []
    check_delivery(cluster, TOPIC, producer, [programs.consumer(cluster.bootstrap_servers, TOPIC)])

    # The broker that crashed has got its records back.
    cluster.run_tool("leader-election", "--election-type", "preferred", "--all-topic-partitions")
    cluster.wait_for(lambda states: states[0].leader_id == 1, "broker 1 leads again", TOPIC)
    check_log(cluster, TOPIC, producer)


@pytest.mark.parametrize("protocol", [CLASSIC, CONSUMER])
def test_a_consumer_continues_where_an_unclean_election_cut_the_log(start_cluster, programs: Programs, protocol: str) -> None:
    cluster = start_cluster(3, {"min.insync.replicas": "1"}, controllers=1)
    cluster.add_topic(TOPIC, "1:2", {"unclean.leader.election.enable": "true"})
    producer = programs.producer(cluster.bootstrap_servers, TOPIC, rate=50)
    consumer = programs.consumer(cluster.bootstrap_servers, TOPIC, protocol)
    consumer.wait_for_progress()
    shared_end = len(consumer.records)  # Both replicas have the records below this offset.
    cluster.stop(1)
    cluster.wait_for_isr(TOPIC, 2)
    producer.wait_for_progress()
    doomed = producer.acknowledged[-1]  # Only broker 2 has this record.
    consumer.wait_for(lambda: consumer.records[-1]["offset"] >= doomed["offset"], "it reads what only broker 2 has")
    cluster.stop(2)

    cluster.start(1)
    cluster.wait_for_isr(TOPIC, 1)
    producer.wait_for_progress()
    cluster.start(2)
    cluster.wait_for_full_isr()
    producer.wait_for_progress()
    producer.stop()

    log = read_log(cluster, TOPIC)
    assert doomed["value"] not in log.values()
    # The consumer has gone back far enough to read the new records at the offsets of the lost ones, but not to the start.
    wait_until(lambda: by_position(consumer.records).items() >= log.items(), "the consumer has the new leader's log")
    assert [record["offset"] for record in consumer.records if record["offset"] < shared_end] == list(range(shared_end))
    # The former leader has dropped its own records too.
    cluster.stop(1)
    cluster.wait_for_isr(TOPIC, 2)
    assert read_log(cluster, TOPIC) == log
