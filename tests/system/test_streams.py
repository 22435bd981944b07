"""Kafka Streams with classic groups: Kafka's streams_smoke_test, streams_broker_bounce_test, streams_relational_smoke_test,
streams_broker_down_resilience_test, streams_standby_replica_test and streams_static_membership_test.

The tests are ports of Apache Kafka's system tests of those names, and run against tinykraft (our broker). `programs` starts Java
programs, here the test applications that come with Kafka Streams, and `text` is their output so far.
"""

import re

from system.clusters import KILL, STOP, SystemCluster
from system.ledger import check_log, read_log
from system.programs import Program, Programs, Settings
from waiting import wait_until

STREAMS = "org.apache.kafka.streams.tests"
SMOKE_TOPICS = "data echo max min min-suppressed min-raw dif sum sws-raw sws-suppressed cnt avg wcnt tagg fk"
RELATIONAL_TOPICS = "in-article in-comment out-augmented-article out-augmented-comment"
# Two of the programs refuse to start without these.
REQUIRED = (
    "consumer.max.poll.interval.ms=50000,producer.retries=1000000,producer.request.timeout.ms=10000,producer.max.block.ms=30000"
)
SHORT_SESSION = {"session.timeout.ms": 10_000, "heartbeat.interval.ms": 500}
VERIFICATION_TIMEOUT_SECONDS = 480


def start(programs: Programs, cluster: SystemCluster, main: str, settings: Settings, *arguments: str, **options: str) -> Program:
    """Start the Streams test program `main` with these settings and a state directory of its own."""
    own = {"bootstrap.servers": cluster.bootstrap_servers, "state.dir": programs.directory / f"state-{len(programs.started)}"}
    return programs.start(f"{STREAMS}.{main}", programs.properties(own | SHORT_SESSION | dict(settings)), *arguments, **options)


def test_aggregates_and_joins_are_exact_although_brokers_and_a_processor_fail(start_cluster, programs: Programs) -> None:
    """Runs two smoke tests, each an application and a driver that produces the input and verifies the output.

    Each driver produces for over a minute, so both share one cluster and its faults to save time.
    """
    cluster = start_cluster()
    for topic in f"{SMOKE_TOPICS} {RELATIONAL_TOPICS}".split():
        cluster.add_topic(topic, 2)
    settings = {"processing.guarantee": "exactly_once_v2", "commit.interval.ms": 2000}
    processor = start(programs, cluster, "StreamsSmokeTest", settings, "process")
    processor.wait_for_text("SMOKE-TEST-CLIENT-STARTED")
    relational = f"{STREAMS}.RelationalSmokeTest"
    application = ["joiner", "exactly_once_v2", "classic", programs.directory / "state-relational"]
    programs.start(relational, "application", cluster.bootstrap_servers, *application)
    relational_driver = programs.start(relational, "driver", cluster.bootstrap_servers, log_level="INFO")
    driver = start(programs, cluster, "StreamsSmokeTest", settings, "run")

    for node_id, fault in ((1, KILL), (2, STOP), (3, KILL)):
        before = processor.text.count("processed ")
        with cluster.failed(node_id, fault):
            processor.wait_for(lambda before=before: processor.text.count("processed ") > before, "it processes more records")
    processor.kill()
    start(programs, cluster, "StreamsSmokeTest", settings, "process")

    verdict = driver.finish(VERIFICATION_TIMEOUT_SECONDS).splitlines()
    assert {"ALL-RECORDS-DELIVERED", "SUCCESS"} <= set(verdict)
    assert "Smoke test complete: passed" in relational_driver.finish(VERIFICATION_TIMEOUT_SECONDS)


def test_an_application_outlives_an_outage_of_its_only_broker(start_cluster, programs: Programs) -> None:
    cluster, source, sink = start_cluster(1), "streamsResilienceSource", "streamsResilienceSink"
    for topic in (source, sink):
        cluster.add_topic(topic, 1)
    application = start(programs, cluster, "StreamsBrokerDownResilienceTest", {}, REQUIRED, log_level="INFO")
    producer = programs.producer(cluster.bootstrap_servers, source, rate=20)
    application.wait_for_text("processed 10 messages")
    cluster.stop(1)
    # The outage lasts until the application has tried often enough to have reached its longest backoff.
    application.wait_for(lambda: application.text.count("could not be established") > 40, "it keeps failing to connect")
    cluster.start(1)
    producer.wait_for_progress()
    producer.stop()
    values = set(check_log(cluster, source, producer).values())
    application.wait_for(lambda: set(read_log(cluster, sink).values()) == values, "all records reach the sink")


def test_a_standby_replica_takes_over_with_the_counts_of_its_predecessor(start_cluster, programs: Programs) -> None:
    cluster, sinks = start_cluster(1), ("memory", "disk")
    for topic in ("source", *sinks):
        cluster.add_topic(topic, 2)
    arguments = f"{REQUIRED},sourceTopic=source,sinkTopic1={sinks[0]},sinkTopic2={sinks[1]}"
    first, second = (
        # Two instances.
        start(programs, cluster, "StreamsStandByReplicaTest", {"application.id": "standby"}, arguments)
        for _ in "12"
    )

    def wait_for_tasks(instance: Program, tasks: str) -> None:
        instance.wait_for(lambda: re.findall("ACTIVE_TASKS.*", instance.text)[-1:] == [tasks], f"it has {tasks}")

    for instance in (first, second):
        wait_for_tasks(instance, "ACTIVE_TASKS:1 STANDBY_TASKS:1")
    producer = programs.producer(cluster.bootstrap_servers, "source", "--repeating-keys", 10)
    wait_until(lambda: {partition for partition, _ in read_log(cluster, sinks[1])} == {0, 1}, "both instances count")
    first.stop()
    wait_for_tasks(second, "ACTIVE_TASKS:2 STANDBY_TASKS:0")
    producer.stop()

    # Each record raises the count of its key by one, so the counts of each key are 1, 2, 3 and so on.
    expected = sorted(number // 10 + 1 for number in range(len(producer.acknowledged)))
    for sink in sinks:
        second.wait_for(lambda sink=sink: len(read_log(cluster, sink)) >= len(expected), f"all counts reach {sink}")
        assert sorted(map(int, read_log(cluster, sink).values())) == expected


def test_static_instances_restart_without_a_rebalance(start_cluster, programs: Programs) -> None:
    cluster = start_cluster(1)
    cluster.add_topic("source", 2)

    def start_instance(name: str) -> Program:
        settings = {"group.instance.id": name, "input.topic": "source", "session.timeout.ms": 120_000}
        instance = start(programs, cluster, "StaticMemberTestClient", settings, log_level="INFO")
        instance.wait_for_text("REBALANCING -> RUNNING")
        return instance

    def generation(instance: Program) -> str:
        return re.findall(r"Successfully synced group in generation Generation\{generationId=(\d+)", instance.text)[-1]

    instances = {name: start_instance(name) for name in ("leader", "follower")}
    programs.producer(cluster.bootstrap_servers, "source", "--repeating-keys", 10, rate=20)
    instances["follower"].wait_for_text("PROCESSED")
    stable = generation(instances["follower"])
    for name in ("follower", "leader"):
        instances[name].stop()
        instances[name] = start_instance(name)
        instances[name].wait_for_text("PROCESSED")
    assert [generation(instance) for instance in instances.values()] == [stable, stable]
