"""Three brokers become Apache Kafka one by one and come back, while a consumer group and a share group read.

Each node coordinates one consumer group and one share group, so each implementation loads what the other has written, and in a
mixed cluster the state of share partitions passes between them in both directions.

A `Member` (consumer group) or a `Sharer` (share group) is a thread that reads as the only member of its group. Its `done` has the
values whose commit or acknowledgement was confirmed, and `problems` reports any that came again. `migrate check --back` tests
whether tinykraft can take over again.
"""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from confluent_kafka import Producer
from conformance.dump_log import dump_log_problems
from crash.either_kind import KAFKA, OURS, EitherKind
from crash.group_readers import Member, Reader, Sharer
from crash.mixed_load import run
from crash.stepwise import PARTITIONS
from crash.test_migration_of_transactions import spread_leaders
from tinykraft.testing.cluster import Cluster
from waiting import wait_until

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1500)]
SETTINGS = {
    "process.roles": "broker,controller",
    "controller.listener.names": "CONTROLLER",
    "offsets.topic.num.partitions": str(PARTITIONS),
    "share.coordinator.state.topic.num.partitions": str(PARTITIONS),
    **{f"group.{kind}{bound}.heartbeat.interval.ms": "500" for kind in ("consumer", "share") for bound in ("", ".min")},
}
TOPIC, PER_STEP, WAIT_SECONDS = "orders", 30, 180


@pytest.fixture
def nodes(kafka_jars: str, tmp_path: Path) -> Iterator[tuple[Cluster, EitherKind]]:
    with Cluster(3, SETTINGS, tmp_path) as cluster, EitherKind(cluster) as either:
        assert run(cluster, "topics", "--create", "--topic", TOPIC, "--replica-assignment", "1:2:3,2:3:1,3:1:2") == 0
        try:
            yield cluster, either
        finally:
            print("\n".join(f"--- node {node_id}, {kind}\n{either.log_tail(node_id)}" for node_id, kind in either.kinds.items()))


def readers_of(cluster: Cluster) -> list[Reader]:
    """Make three readers of each type. Consecutive group ids hash to consecutive partitions, and so to different coordinators."""
    servers = cluster.bootstrap_servers
    return [kind(servers, f"{kind.__name__}-{number}", TOPIC) for kind in (Member, Sharer) for number in range(PARTITIONS)]


@pytest.mark.parametrize("kill", [False, True], ids=["stopped", "killed"])
def test_consumer_and_share_groups_keep_their_progress_through_the_migration(
    nodes: tuple[Cluster, EitherKind], kill: bool
) -> None:
    cluster, either = nodes
    producer, sent = Producer({"bootstrap.servers": cluster.bootstrap_servers, "log_level": 3}), set()

    def write_and_wait(readers: list[Reader]) -> None:
        new = {b"%d" % number for number in range(len(sent), len(sent) + PER_STEP)}
        for value in new:
            producer.produce(TOPIC, value, partition=int(value) % PARTITIONS)
        assert producer.flush(WAIT_SECONDS) == 0
        sent.update(new)
        for reader in readers:
            wait_until(lambda reader=reader: new <= reader.done, f"{reader.name} has finished all records", WAIT_SECONDS)

    readers = readers_of(cluster)
    with ExitStack() as stack:
        for reader in readers:
            assert (
                run(cluster, "configs", "--alter", "--group", reader.name, "--add-config=share.auto.offset.reset=earliest") == 0
            )
            stack.enter_context(reader)
        write_and_wait(readers)
        for kind in (KAFKA, OURS):
            for node_id in either.in_order():
                either.change(node_id, kind, kill=kill)
                wait_until(lambda: spread_leaders(cluster), "every node leads its partitions")
                write_and_wait(readers)
            wait_until(lambda: run(cluster, "migrate", "check", "--back") == 0, "nothing stands in the way back")
    assert [problem for reader in readers for problem in reader.problems] == []
    # New members begin where the old ones ended.
    with ExitStack() as stack:
        successors = [stack.enter_context(reader) for reader in readers_of(cluster)]
        write_and_wait(successors)
    assert [len(reader.done) for reader in successors] == [PER_STEP] * len(successors)
    for stopped_id in cluster.ids:
        cluster.stop(stopped_id)
    assert dump_log_problems(*(cluster.brokers[node_id].data for node_id in cluster.ids)) == []
