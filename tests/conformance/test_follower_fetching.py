"""librdkafka with `client.rack` reads from the replica in its rack (KIP-392), and goes on when that replica is moved away.

The test runs against two brokers of tinykraft ("ours") and of Apache Kafka. Broker 1, the leader, is in rack "a", and broker 2 in
rack "b".
"""

import json
from collections.abc import Iterator
from contextlib import closing

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from peers.apache_kafka import ApacheKafka
from repeats import soak_after
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.testing import Cluster
from tinykraft_wire.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
    ReassignablePartition,
    ReassignableTopic,
)
from waiting import TIMEOUT_SECONDS, wait_until

RACKS = ["a", "b"]
SETTINGS = {"replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector"}


@pytest.fixture(params=soak_after(1, ["ours", "apache_kafka"]))
def servers(request: pytest.FixtureRequest) -> Iterator[str]:
    if request.param == "apache_kafka":
        request.getfixturevalue("kafka_jars")
    with (Cluster if request.param == "ours" else ApacheKafka)(2, overrides=SETTINGS, racks=RACKS) as cluster:
        yield cluster.bootstrap_servers


@pytest.mark.full
def test_consumer_fetches_from_its_rack_while_the_rack_has_a_replica(servers: str) -> None:
    client = {"bootstrap.servers": servers, "log_level": 0}
    admin, producer = AdminClient(client), Producer(client | {"enable.idempotence": True})
    admin.create_topics([NewTopic("t", 1, replica_assignment=[[1, 2]])])["t"].result(TIMEOUT_SECONDS)
    values: list[bytes] = []
    source = None

    def note_source(statistics: str) -> None:
        """Note from librdkafka's statistics which broker the consumer fetches from."""
        nonlocal source
        source = json.loads(statistics)["topics"].get("t", {}).get("partitions", {}).get("0", {}).get("broker")

    def write(value: bytes) -> None:
        producer.produce("t", value)
        assert producer.flush(TIMEOUT_SECONDS) == 0

    def has_read(count: int, node_id: int) -> bool:
        """Poll, and return whether `count` records have been read and the consumer fetches from this broker."""
        values.extend(message.value() for message in consumer.consume(10, 0.05) if not message.error())
        return (len(values), source) == (count, node_id)

    write(b"first")
    own = {"group.id": "g", "enable.auto.commit": False, "client.rack": "b", "statistics.interval.ms": 100}
    with closing(Consumer(client | own | {"stats_cb": note_source})) as consumer, Connections(servers, "test") as connections:
        consumer.assign([TopicPartition("t", 0, 0)])
        wait_until(lambda: has_read(1, 2), "the consumer to turn to the follower")
        write(b"second")
        wait_until(lambda: has_read(2, 2), "a record from the follower")
        # Remove the replica on broker 2.
        topic = ReassignableTopic(name="t", partitions=[ReassignablePartition(partition_index=0, replicas=[1])])
        connections.any().ask(AlterPartitionReassignmentsRequest(topics=[topic]), AlterPartitionReassignmentsResponse)
        write(b"third")
        wait_until(lambda: has_read(3, 1), "a record from the leader")
    assert values == [b"first", b"second", b"third"]
