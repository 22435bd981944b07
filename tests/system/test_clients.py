"""Java clients of this and earlier releases.

These are Kafka's client_compatibility_features_test, client_compatibility_produce_consume_test,
compatibility_test_new_broker_test and compression_test.

The tests are ports of Apache Kafka's system tests of those names, and run against tinykraft (our broker). A copier copies a topic
in transactions.
"""

import pytest
from peers.java import VERSION
from system.clusters import STOP
from system.ledger import check_delivery, read_log, values_by_partition
from system.programs import TOOLS, Programs

TOPIC = "numbers"
# 2.1 is the oldest release that Apache Kafka 4 serves (KIP-896). Flexible versions came with 2.4, and topic ids in fetches
# with 3.1. Each release uses one of the codecs.
RELEASES = {"2.1.1": "zstd", "2.4.1": "lz4", "2.8.2": "gzip", "3.9.1": "snappy"}
TRANSACTIONS = 6


@pytest.mark.parametrize(("release", "codec"), RELEASES.items())
def test_an_earlier_client_produces_consumes_and_copies(start_cluster, programs: Programs, release: str, codec: str) -> None:
    cluster = start_cluster()
    cluster.add_topic(TOPIC, 1)
    cluster.add_topic("copy", 1)
    servers = cluster.bootstrap_servers
    producer = programs.producer(servers, TOPIC, release=release, settings={"compression.type": codec})
    consumer = programs.consumer(servers, TOPIC, release=release)
    consumer.wait_for_progress()
    with cluster.failed(cluster.leader_of(TOPIC, 0), STOP):
        producer.wait_for_progress()
    check_delivery(cluster, TOPIC, producer, [consumer])
    consumer.stop()

    # A slow machine has produced more records by now, so the size of a transaction follows their number.
    programs.copier(servers, TOPIC, "copy", 0, len(producer.acknowledged) // TRANSACTIONS, release=release).finish()
    assert values_by_partition(read_log(cluster, "copy")) == values_by_partition(read_log(cluster, TOPIC))


@pytest.mark.parametrize("release", ["2.1.1", VERSION])
def test_a_client_finds_every_feature_that_it_knows(start_cluster, programs: Programs, release: str) -> None:
    """Kafka's ClientCompatibilityTest allows itself only 10 s in total, so the cluster has a single broker, which is fastest."""
    cluster = start_cluster(1)
    cluster.add_topic(TOPIC, 1)
    features = ["offsets-for-times", "cluster-id", "create-topics", "describe-acls"]
    if release == VERSION:
        features += ["describe-configs", "idempotent-producer"]
    arguments = ["--bootstrap-server", cluster.bootstrap_servers, "--topic", TOPIC, "--num-cluster-nodes", 1]
    arguments += ["--expect-record-too-large-exception=false", *(f"--{feature}-supported=true" for feature in features)]
    assert "SUCCESS." in programs.start(f"{TOOLS}.ClientCompatibilityTest", *arguments, release=release).finish()


def test_one_consumer_reads_the_records_of_all_codecs(start_cluster, programs: Programs) -> None:
    cluster, codecs, records = start_cluster(), ("none", "gzip", "snappy", "lz4", "zstd"), 1000
    cluster.add_topic(TOPIC)
    for index, codec in enumerate(codecs):
        config = programs.properties({"compression.type": codec})
        load = ["--max-messages", records, "--value-prefix", index, "--command-config", config]
        cluster.run_tool("verifiable-producer", "--topic", TOPIC, *load)
    read = cluster.run_tool("console-consumer", "--topic", TOPIC, "--from-beginning", "--max-messages", records * len(codecs))
    assert sorted(read.split()) == sorted(f"{index}.{number}" for index in range(len(codecs)) for number in range(records))
