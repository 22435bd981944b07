"""Three brokers become Apache Kafka one by one and come back, while a consumer group and a share group read.

Each node coordinates one group of each kind, so both brokers load what the other has written, and in a mixed cluster the state
of share partitions passes between them in both directions.
"""

import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from confluent_kafka import AcknowledgeType, Consumer, KafkaException, Producer, ShareConsumer
from conformance.dump_log import dump_log_problems
from crash.either_kind import KAFKA, OURS, EitherKind
from crash.stepwise import PARTITIONS
from crash.test_migration_of_transactions import run, spread_leaders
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


class Reader(threading.Thread):
    """A member that reads until it is left. `done` has what the cluster has confirmed as committed or acknowledged."""

    def __init__(self, servers: str, group: str) -> None:
        super().__init__(name=group)
        self.settings = {"bootstrap.servers": servers, "group.id": group, "log_level": 3}
        self.done: set[bytes] = set()
        self.problems: list[str] = []
        self.left = threading.Event()

    def __enter__(self) -> "Reader":
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.left.set()
        self.join()

    def note(self, value: bytes) -> None:
        if value in self.done:
            self.problems.append(f"{self.name} got {value!r} again")


class Member(Reader):
    def run(self) -> None:
        changes: Counter[str] = Counter()
        settings = {"group.protocol": "consumer", "auto.offset.reset": "earliest", "enable.auto.commit": False}
        consumer = Consumer(self.settings | settings)
        consumer.subscribe([f"^{TOPIC}$"], on_revoke=lambda *_: changes.update(["revoked"]))
        read: set[bytes] = set()
        while not self.left.is_set():
            for message in consumer.consume(100, 0.2):
                if not message.error():
                    self.note(message.value())
                    read.add(message.value())
            try:
                if read:
                    consumer.commit(asynchronous=False)
                    self.done, read = self.done | read, set()
            except KafkaException:
                continue
        if changes:
            self.problems.append(f"{self.name} lost its partitions")
        consumer.close()


class Sharer(Reader):
    def run(self) -> None:
        consumer = ShareConsumer(self.settings | {"share.acknowledgement.mode": "explicit", "fetch.wait.max.ms": 200})
        consumer.subscribe([TOPIC])
        while not self.left.is_set():
            messages = [message for message in consumer.poll(0.2) if not message.error()]
            for message in messages:
                self.note(message.value())
                consumer.acknowledge(message, AcknowledgeType.ACCEPT)
            confirmed = {key.partition for key, error in consumer.commit_sync(30).items() if error is None}
            self.done |= {message.value() for message in messages if message.partition() in confirmed}
        consumer.close()


@pytest.fixture
def nodes(kafka_jars: str, tmp_path: Path) -> Iterator[tuple[Cluster, EitherKind]]:
    with Cluster(3, SETTINGS, tmp_path) as cluster, EitherKind(cluster) as either:
        assert run(cluster, "topics", "--create", "--topic", TOPIC, "--replica-assignment", "1:2:3,2:3:1,3:1:2") == 0
        try:
            yield cluster, either
        finally:
            print("\n".join(f"--- node {one}, {kind}\n{either.log_tail(one)}" for one, kind in either.kinds.items()))


def readers_of(cluster: Cluster) -> list[Reader]:
    """Ids that differ by one in their last character have neighbouring coordinators."""
    servers = cluster.bootstrap_servers
    return [kind(servers, f"{kind.__name__}-{number}") for kind in (Member, Sharer) for number in range(PARTITIONS)]


@pytest.mark.parametrize("kill", [False, True], ids=["stopped", "killed"])
def test_both_kinds_of_groups_go_on_where_they_were(nodes: tuple[Cluster, EitherKind], kill: bool) -> None:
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
    for one in cluster.ids:
        cluster.stop(one)
    assert dump_log_problems(*(cluster.brokers[one].data for one in cluster.ids)) == []
