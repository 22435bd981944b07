"""Failover test: with the settings of docs/reliability.md, Java clients recover from a hanging or unreachable broker in time.

`ClusterOnHosts` runs three brokers on the hosts of `network`. `Programs` starts Kafka's VerifiableProducer, whose values count
from 0, and VerifiableConsumer. `CLASSIC` and `CONSUMER` are the two group protocols, and `PROMISED_SECONDS` is 20.
"""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from hosts.cluster import ClusterOnHosts
from hosts.ledger import OVERRIDES, PROMISED_SECONDS, create_topic
from hosts.network import Network
from peers.java import PeerMissing, workload_jars
from system.programs import CLASSIC, CONSUMER, Consumer, Programs

RECOMMENDED = {
    "request.timeout.ms": 5000,
    "metadata.max.age.ms": 5000,
    "socket.connection.setup.timeout.ms": 5000,
    "socket.connection.setup.timeout.max.ms": 5000,
}
TOPIC, PARTITIONS = "events", 3
# With the newer group protocol, a Java consumer needs longer to leave a coordinator that hangs.
LIMIT_SECONDS = {CLASSIC: PROMISED_SECONDS, CONSUMER: 30}


@pytest.fixture
def programs(tmp_path: Path) -> Iterator[Programs]:
    try:
        workload_jars()
    except PeerMissing as missing:
        pytest.skip(f"Apache Kafka's workloads: {missing}")
    programs = Programs(tmp_path)
    yield programs
    programs.kill_all()


def wait_for_every_partition(consumer: Consumer, first_value: int) -> None:
    def partitions() -> set[int]:
        return {record["partition"] for record in consumer.records if int(record["value"]) >= first_value}

    consumer.wait_for(lambda: len(partitions()) == PARTITIONS, "every partition has delivered a new record")


def test_java_clients_with_the_recommended_settings_recover_in_time(network: Network, programs: Programs) -> None:
    with ClusterOnHosts(network, OVERRIDES) as cluster:
        create_topic(cluster, TOPIC, PARTITIONS, {})
        servers = cluster.bootstrap_servers
        with network.host("producer").entered():
            # By default the producer stays with one partition until it has sent a batch's worth, which takes long at this rate.
            spread = {"partitioner.class": "org.apache.kafka.clients.producer.RoundRobinPartitioner"}
            producer = programs.producer(servers, TOPIC, rate=20, settings=RECOMMENDED | spread)
        consumers = {}
        for protocol in LIMIT_SECONDS:
            with network.host(protocol).entered():
                consumers[protocol] = programs.consumer(servers, TOPIC, protocol, group=protocol, settings=RECOMMENDED)

        def seconds_until_new_records_are_read() -> dict[str, float]:
            began = time.monotonic()
            # Values from here on are sent after this moment, because the producer sends only 20 records a second.
            first_value = len(producer.acknowledged) + 20
            seconds = {}
            for protocol, consumer in consumers.items():
                wait_for_every_partition(consumer, first_value)
                seconds[protocol] = round(time.monotonic() - began, 1)
            return seconds

        seconds_until_new_records_are_read()
        # The groups' coordinator first hangs (SIGSTOP). Later, all packets of the broker that is then coordinator are dropped.
        coordinator = cluster.leader_of("__consumer_offsets", 0)
        cluster.pause(coordinator)
        after_hanging = seconds_until_new_records_are_read()
        cluster.resume(coordinator)
        cluster.wait_until_in_sync()
        seconds_until_new_records_are_read()
        network.silence(cluster.host(cluster.leader_of("__consumer_offsets", 0)))
        after_silence = seconds_until_new_records_are_read()

        print(f"Java clients: {after_hanging} s after a broker hung, {after_silence} s after a link went silent")
        for protocol, limit in LIMIT_SECONDS.items():
            assert max(after_hanging[protocol], after_silence[protocol]) <= limit
        assert producer.events("producer_send_error") == []
