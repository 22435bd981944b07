"""Checks compaction, replica verification, fetching from a follower and offset lookup with Kafka's own Java tools: Kafka's
log_compaction_test, replica_verification_test, fetch_from_follower_test and get_offset_shell_test.

The tests are ports of Apache Kafka's system tests of those names, and run against tinykraft (our broker). `programs.start` runs a
Java class in the background, and `metric` reads a client metric from a tool's output.
"""

import re
import time

from system.clusters import metric
from system.programs import TOOLS, Programs

TOPIC = "numbers"


def test_compaction_keeps_the_last_value_of_each_key(start_cluster, programs: Programs) -> None:
    cluster = start_cluster(1, {"log.segment.bytes": str(2**20), "log.cleaner.backoff.ms": "500"})
    load = ["--messages", 100_000, "--duplicates", 10, "--percent-deletes", 10, "--sleep", 5]
    output = programs.start(f"{TOOLS}.LogCompactionTester", "--bootstrap-server", cluster.bootstrap_servers, *load).finish(300)
    assert "Data verification is completed" in output
    assert re.search(r"Validated [1-9]\d* values, 0 mismatches", output)
    produced, consumed = map(int, re.findall(r"(\d+) rows of data (?:produced|consumed)", output))
    assert consumed < produced, "nothing was compacted"


def test_the_replica_verifier_reports_the_lag_of_a_follower(start_cluster, programs: Programs) -> None:
    cluster = start_cluster(3, {"replica.lag.time.max.ms": "3000"}, controllers=1, partitionable=True)
    cluster.add_topic(TOPIC, "1:2:3")
    arguments = ["--broker-list", cluster.bootstrap_servers, "--topics-include", TOPIC, "--report-interval-ms", 200]
    verifier = programs.start(f"{TOOLS}.ReplicaVerificationTool", *arguments, "--max-wait-ms", 200)

    def wait_for_lag(lag: int) -> None:
        verifier.wait_for(lambda: re.findall(r"max lag is (\d+)", verifier.text)[-1:] == [str(lag)], f"it reports a lag of {lag}")

    wait_for_lag(0)
    cluster.cut(3, 1)  # Follower 3 cannot reach the leader until `heal`.
    cluster.run_tool("verifiable-producer", "--topic", TOPIC, "--max-messages", 100, "--acks", -1)
    wait_for_lag(100)
    cluster.heal()
    wait_for_lag(0)
    assert "doesn't match" not in verifier.text


def test_a_consumer_reads_from_the_follower_in_its_rack(start_cluster) -> None:
    selector = {"replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector"}
    cluster = start_cluster(3, selector, racks=["a", "b", "c"])
    cluster.add_topic(TOPIC, "1:2:3")
    cluster.run_tool("verifiable-producer", "--topic", TOPIC, "--max-messages", 1000)
    # preferred-read-replica is -1 when the consumer reads from the leader. records-lead is its distance from the log's start.
    for rack, replica in (("a", -1), ("c", 3)):
        options = ["--topic", TOPIC, "--group", rack, "--num-records", 1000, "--command-property", f"client.rack={rack}"]
        metrics = cluster.run_tool("consumer-perf-test", *options, "--timeout", 100_000, "--print-metrics")
        assert (metric(metrics, "preferred-read-replica"), metric(metrics, "records-lead")) == (replica, 1000), metrics


def test_the_offset_tool_selects_by_topic_partition_and_time(start_cluster) -> None:
    cluster = start_cluster(1)
    for topic in (TOPIC, "empty"):
        cluster.add_topic(topic, 2)
    written_at = int(time.time() - 3600) * 1000
    load = ["--max-messages", 10, "--repeating-keys", 1, "--message-create-time", written_at]
    cluster.run_tool("verifiable-producer", "--topic", TOPIC, *load)

    def offsets(*options: object) -> list[str]:
        return cluster.run_tool("get-offsets", *options).split()

    # The only key belongs to partition 0.
    assert offsets("--exclude-internal-topics") == ["empty:0:0", "empty:1:0", f"{TOPIC}:0:10", f"{TOPIC}:1:0"]
    assert offsets("--topic-partitions", "num.*:0,empty:1-") == ["empty:1:0", f"{TOPIC}:0:10"]
    assert offsets("--topic", TOPIC, "--partitions", 0, "--time", "earliest") == [f"{TOPIC}:0:0"]
    assert offsets("--topic", TOPIC, "--time", written_at) == [f"{TOPIC}:0:0"]
    assert offsets("--topic", TOPIC, "--time", written_at * 2) == []
