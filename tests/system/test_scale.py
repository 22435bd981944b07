"""Trogdor's load on very many partitions: Kafka's replica_scale_test, produce_bench_test, consume_bench_test and
share_consume_bench_test.

The tests are ports of Apache Kafka's system tests of those names, and run against tinykraft (our broker). `programs.trogdor` runs
a workload of Trogdor, Kafka's load generator, in which "scale[1-50]" means the topics scale1 to scale50. `CLASSIC` and `CONSUMER`
are the two group protocols.
"""

from system.clusters import STOP, SystemCluster
from system.programs import CLASSIC, CONSUMER, Programs
from waiting import wait_until

# As many as in Kafka's test, which spreads them over eight brokers.
TOPICS, PARTITIONS = 50, 34
MESSAGES = 17_000
UNTHROTTLED = 1_000_000
TIMEOUT_SECONDS = 300


def produce(cluster: SystemCluster, programs: Programs, topics: str, partitions: int, **options: object) -> dict:
    """Write MESSAGES records across the topics, and return Trogdor's final status."""
    task = programs.trogdor(
        "ProduceBench",
        bootstrapServers=cluster.bootstrap_servers,
        targetMessagesPerSec=UNTHROTTLED,
        maxMessages=MESSAGES,
        valueGenerator={"type": "constant", "size": 100},
        activeTopics={topics: {"numPartitions": partitions, "replicationFactor": 3}},
        **options,
    )
    task.finish(TIMEOUT_SECONDS)
    return task.events("status")[-1]["status"]


def consume(cluster: SystemCluster, programs: Programs, workload: str, topics: str, **options: object) -> int:
    """Run a consuming workload, and return the number of records received."""
    load = {"targetMessagesPerSec": UNTHROTTLED, "maxMessages": MESSAGES, "activeTopics": [topics]}
    task = programs.trogdor(workload, bootstrapServers=cluster.bootstrap_servers, **load, **options)
    task.finish(TIMEOUT_SECONDS)
    return sum(consumer["totalMessagesReceived"] for consumer in task.events("status")[-1]["status"].values())


def test_1700_partitions_are_written_restarted_read_and_deleted(start_cluster, programs: Programs) -> None:
    cluster, topics = start_cluster(3, controllers=1), f"scale[1-{TOPICS}]"
    for index in range(1, TOPICS + 1):
        cluster.run_tool("topics", "--create", "--topic", f"scale{index}", "--partitions", PARTITIONS)
    cluster.wait_for(lambda states: len(states) == TOPICS * PARTITIONS, "all topics exist")
    assert produce(cluster, programs, topics, PARTITIONS)["totalSent"] == MESSAGES
    # A rolling restart: `failed` stops the broker, and at its end waits until the broker is back in sync.
    for node_id in cluster.broker_ids:
        with cluster.failed(node_id, STOP):
            pass
    for protocol in (CLASSIC, CONSUMER):
        assert consume(cluster, programs, "ConsumeBench", topics, consumerConf={"group.protocol": protocol}) == MESSAGES

    cluster.run_tool("topics", "--delete", "--topic", "scale.*")

    def remaining() -> list[str]:
        return [path.name for node in cluster.brokers.values() for path in node.data.glob("scale*") if "delete" not in path.name]

    wait_until(lambda: not remaining(), "the brokers drop all replicas")
    assert cluster.run_tool("topics", "--list", "--exclude-internal").split() == []


def test_a_share_group_reads_the_load_of_a_transactional_producer(start_cluster, programs: Programs) -> None:
    cluster, topics = start_cluster(), "bench[1-2]"
    transactions = {"type": "uniform", "messagesPerTransaction": 1000}
    status = produce(cluster, programs, topics, 3, transactionGenerator=transactions)
    assert (status["totalSent"], status["transactionsCommitted"]) == (MESSAGES, MESSAGES // 1000)
    cluster.run_tool("configs", "--alter", "--group", "bench", "--add-config", "share.auto.offset.reset=earliest")
    assert consume(cluster, programs, "ShareConsumeBench", topics, shareGroup="bench") == MESSAGES
