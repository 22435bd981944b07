"""Migration test: three tinykraft brokers are replaced one by one by Apache Kafka on the same directories, and back, under load.

With BOARD_MIGRATIONS=200, random nodes change to random kinds instead, half of them by kill -9. BOARD_SEED repeats a sequence.

`refusals` creates, alters and deletes a topic through one broker, and returns the errors.
"""

import os
import random
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from conformance.dump_log import dump_log_problems
from crash.administration import refusals
from crash.chaos_check import directory_problems, settle
from crash.chaos_load import PARTITIONS, QUIET, TOPIC, Load
from crash.either_kind import KAFKA, OURS, EitherKind, JavaProducer
from peers.apache_kafka import tool
from repeats import soak_after
from tinykraft.testing.cluster import Cluster
from waiting import wait_until

SEED = int(os.environ.get("BOARD_SEED", "0")) or 20261219
# The numbers of random migrations, for the usual run and for the soak tier. 0 means one ordered migration to Apache Kafka and
# back.
MIGRATIONS = [int(os.environ.get("BOARD_MIGRATIONS", "0")), 12]
# Both implementations start from these settings, so they include the ones that Apache Kafka requires.
SETTINGS = {
    "process.roles": "broker,controller",
    "controller.listener.names": "CONTROLLER",
    "transaction.state.log.replication.factor": "3",
    "transaction.state.log.min.isr": "2",
    "offsets.topic.num.partitions": "1",
    "log.segment.bytes": "1048576",
    "log.cleaner.threads": "1",
}
JAVA_TOPIC = "java"


def say(text: str) -> None:
    print(text, flush=True)


@pytest.fixture
def nodes(kafka_jars: str, tmp_path: Path) -> Iterator[tuple[Cluster, EitherKind]]:
    with Cluster(3, SETTINGS, tmp_path) as cluster, EitherKind(cluster) as nodes:
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers, **QUIET})
        for future in admin.create_topics([NewTopic(TOPIC, PARTITIONS, 3), NewTopic(JAVA_TOPIC, PARTITIONS, 3)]).values():
            future.result(30)
        yield cluster, nodes


def administer_kafka(bootstrap_servers: str) -> None:
    """Change settings through Apache Kafka, which tinykraft must accept and preserve when it takes over again."""
    for entity, name, change in (
        ("clients", "reports", "consumer_byte_rate=1048576"),
        ("users", "minji", "SCRAM-SHA-256=[password=secret]"),
        ("topics", JAVA_TOPIC, "compression.type=lz4"),
    ):
        arguments = ("--alter", "--entity-type", entity, "--entity-name", name, "--add-config", change)
        done = tool("configs", "--bootstrap-server", bootstrap_servers, *arguments)
        assert "Completed updating" in done.stdout, done.stdout + done.stderr


def there_and_back(nodes: EitherKind) -> Iterator[tuple[int, str, bool]]:
    """Yield (node id, kind, kill) to move every node to Apache Kafka, and then back, with clean stops."""
    for kind in (KAFKA, OURS):
        for node_id in nodes.in_order():
            yield node_id, kind, False


def at_random(nodes: EitherKind, rng: random.Random, migrations: int) -> Iterator[tuple[int, str, bool]]:
    """Yield random migrations as (node id, kind, kill), and finally those that return all nodes to tinykraft."""
    for _ in range(migrations):
        yield rng.choice(list(nodes.kinds)), rng.choice((OURS, KAFKA)), rng.random() < 0.5
    yield from ((node_id, OURS, False) for node_id, kind in nodes.kinds.items() if kind is KAFKA)


@pytest.mark.timeout(900 + 60 * max(MIGRATIONS))
@pytest.mark.parametrize("migrations", soak_after(1, MIGRATIONS))
def test_migration_to_apache_kafka_and_back_under_load_loses_nothing(
    nodes: tuple[Cluster, EitherKind], tmp_path: Path, migrations: int
) -> None:
    cluster, either = nodes
    say(f"BOARD_SEED={SEED} BOARD_MIGRATIONS={migrations}")
    per_second = 200 if migrations else 20  # Kafka's dump-log reads every record of every replica
    # A node of Apache Kafka that becomes leader between two requests makes librdkafka write a record twice (docs/reliability.md).
    # So librdkafka gets one request in flight (not `pipelined`). Java's producer is not affected, and keeps its five.
    load = Load(cluster.bootstrap_servers, dense=migrations > 0, per_second=per_second, pipelined=False)
    java = JavaProducer(cluster.bootstrap_servers, JAVA_TOPIC, tmp_path, per_second)
    load.start()
    try:
        wait_until(lambda: min(load.committed) > 0, "librdkafka writes, and the group commits")
        # A change of leader can reorder a producer's first batches in a partition (KAFKA-15591; see docs/reliability.md).
        wait_until(lambda: len(java.acknowledged) == PARTITIONS, "Java's producer has written to every partition")
        for node_id, kind, kill in at_random(either, random.Random(SEED), migrations) if migrations else there_and_back(either):
            began = time.monotonic()
            either.change(node_id, kind, kill=kill)
            say(f"node {node_id} is {kind} now ({'killed' if kill else 'stopped'} before; {time.monotonic() - began:.1f} s)")
            assert load.failed == []
            for asked_id in cluster.ids:
                assert refusals(cluster.brokers[asked_id].bootstrap_servers, f"made-by-{asked_id}") == [], (
                    f"asked of node {asked_id}"
                )
            if set(either.kinds.values()) == {KAFKA}:
                administer_kafka(cluster.bootstrap_servers)
        java.stop()
        settle(cluster, load)
        assert java.problems() == []
    except (AssertionError, TimeoutError, RuntimeError):
        say("\n".join(f"--- node {node_id}, {kind}\n{either.log_tail(node_id)}" for node_id, kind in either.kinds.items()))
        raise
    finally:
        load.end()
        java.kill()
        say(f"{load.acknowledged_count} acknowledged, longest silences {[round(seconds, 1) for seconds in load.silences]} s")
    for stopped_id in cluster.ids:
        cluster.stop(stopped_id)
    assert directory_problems(cluster) == []
    assert dump_log_problems(*(cluster.brokers[node_id].data for node_id in cluster.ids)) == []


def test_new_quorum_leader_does_not_lower_the_high_watermark(nodes: tuple[Cluster, EitherKind]) -> None:
    """An Apache Kafka follower exits if the metadata quorum's leader tells it a lower high watermark than before.

    Both tinykraft nodes restart here, so a new leader does not know the high watermark yet. Node 3, on Kafka, must survive.
    """
    cluster, either = nodes
    either.change(3, KAFKA)
    cluster.stop(1)
    cluster.kill(2)
    cluster.start(2)
    cluster.start(1)
    cluster.wait_until_in_sync()
    assert either.runs(3), either.log_tail(3)
