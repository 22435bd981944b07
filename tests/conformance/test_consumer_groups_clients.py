"""Consumers of librdkafka and Java with `group.protocol=consumer`, unmodified, against our broker and against Apache Kafka.

That setting selects the protocol of KIP-848 (MODERN below), in which the broker assigns the partitions.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, ConsumerGroupType, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic
from peers.java import compiled, run_program
from tinykraft.testing import BrokerProcess
from waiting import wait_until

from .conftest import OVERRIDES, Target

TIMEOUT_SECONDS = 60
PARTITIONS = 6
MODERN = {"group.protocol": "consumer"}
EAGER = {"heartbeat.interval.ms": 100, "partition.assignment.strategy": "range"}
CLASSIC = {"eager": EAGER, "cooperative": EAGER | {"partition.assignment.strategy": "cooperative-sticky"}}
# Errors from which librdkafka recovers by itself: a JoinGroup that an upgrade interrupted, and a deleted topic.
TRANSIENT_ERRORS = (
    *(KafkaError.REBALANCE_IN_PROGRESS, KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError.UNKNOWN_TOPIC_ID),
    *(KafkaError._UNKNOWN_PARTITION, KafkaError._UNKNOWN_TOPIC),
)
SOURCE = Path(__file__).with_name("java") / "ConsumerGroups.java"


class Readers:
    """The consumers of one group, polled in turn. Each commits before it gives up a partition."""

    def __init__(self, target: Target, topic: str) -> None:
        self.servers = {"bootstrap.servers": target.bootstrap_servers}
        self.topic, self.group = topic, target.fresh("readers")
        self.admin, self.producer = AdminClient(self.servers), Producer(self.servers)
        self.consumers: dict[str, Consumer] = {}
        self.owners: dict[tuple[str, int], str] = {}  # The consumer's name, by (topic, partition).
        self.revoked: Counter[str] = Counter()  # How many partitions each consumer has given up.
        self.faults: list[str] = []  # Partitions that had two owners at once.
        # The errors of commits. The next owner reads those records again.
        self.refused: list[str] = []
        self.sent = 0
        self.read: list[int] = []
        self._uncommitted: dict[tuple[str, int], int] = {}
        self._settings: dict[str, dict[str, Any]] = {}

    def start(self, name: str, settings: dict[str, Any], subscription: str | None = None) -> Consumer:
        def assigned(consumer: Consumer, partitions: list[TopicPartition]) -> None:
            for partition in partitions:
                if (owner := self.owners.setdefault((partition.topic, partition.partition), name)) != name:
                    self.faults.append(f"{name} got partition {partition.partition}, which {owner} has")

        def revoked(consumer: Consumer, partitions: list[TopicPartition]) -> None:
            self.revoked[name] += len(partitions)
            keys = [(partition.topic, partition.partition) for partition in partitions]
            offsets = [TopicPartition(*key, self._uncommitted.pop(key)) for key in keys if key in self._uncommitted]
            try:
                if offsets:
                    consumer.commit(offsets=offsets, asynchronous=False)
            except KafkaException as error:
                self.refused.append(error.args[0].name())
            for key in keys:
                del self.owners[key]

        common = {"group.id": self.group, "auto.offset.reset": "earliest", "enable.auto.commit": False, "fetch.wait.max.ms": 50}
        consumer = self.consumers[name] = Consumer(self.servers | common | settings)
        self._settings[name] = settings
        consumer.subscribe([subscription or self.topic], on_assign=assigned, on_revoke=revoked)
        return consumer

    def stop(self, name: str) -> None:
        if self._settings[name] == CLASSIC["cooperative"]:
            # `close` can deadlock while a rebalance callback is pending (librdkafka's issues 4041 and 4884). A cooperative
            # consumer gets one even if its partitions stay the same, which `settle` cannot see.
            self.consumers[name].unsubscribe()
            self.poll_until(lambda: name not in self.owners.values(), f"{name} to give up its partitions")
        self.consumers.pop(name).close()

    def send(self) -> None:
        for partition in range(PARTITIONS):
            self.producer.produce(self.topic, b"%d" % self.sent, partition=partition)
            self.sent += 1
        assert self.producer.flush(TIMEOUT_SECONDS) == 0

    def poll_until(self, done: Callable[[], object], what: str) -> None:
        def poll() -> object:
            for consumer in self.consumers.values():
                for message in consumer.consume(100, 0.005):
                    if message.error() is not None:
                        assert message.error().code() in TRANSIENT_ERRORS, message.error()
                        continue
                    self.read.append(int(message.value()))
                    self._uncommitted[message.topic(), message.partition()] = message.offset() + 1
            return done()

        wait_until(poll, what, TIMEOUT_SECONDS)
        assert self.faults == []

    def settle(self, partitions: int = PARTITIONS) -> None:
        """Send more records, and poll until the partitions are shared evenly and everything has been read."""
        self.send()
        even = dict.fromkeys(self.consumers, partitions // len(self.consumers))
        self.poll_until(lambda: Counter(self.owners.values()) == even and len(set(self.read)) == self.sent, f"{even}")

    def type(self) -> ConsumerGroupType:
        return self.admin.describe_consumer_groups([self.group])[self.group].result(TIMEOUT_SECONDS).type


@pytest.fixture
def readers(target: Target, make_topic: Callable[..., str]) -> Iterator[Readers]:
    made = Readers(target, make_topic(PARTITIONS))
    yield made
    for name in list(made.consumers):
        made.stop(name)


def test_only_partitions_that_move_are_revoked(readers: Readers) -> None:
    for name in "abc":
        readers.start(name, MODERN)
        readers.settle()
    assert readers.revoked == {"a": 4, "b": 1}  # Of six partitions, a gave three to b. Then a and b each gave one to c.
    readers.stop("c")
    readers.settle()
    readers.admin.create_partitions([NewPartitions(readers.topic, 8)])[readers.topic].result(TIMEOUT_SECONDS)
    readers.poll_until(lambda: len(readers.owners) == 8, "the new partitions to be assigned")
    assert readers.revoked == {"a": 4, "b": 1, "c": 2}
    assert sorted(readers.read) == list(range(readers.sent))


def test_a_static_member_comes_back_to_its_partitions(readers: Readers) -> None:
    static = MODERN | {"group.instance.id": "one"}
    readers.start("static", static)
    readers.start("other", MODERN)
    readers.settle()
    before, revoked = dict(readers.owners), readers.revoked["other"]
    readers.stop("static")
    readers.start("static", static)
    readers.settle()
    assert (readers.owners, readers.revoked["other"]) == (before, revoked)


@pytest.mark.full
def test_a_static_member_whose_join_response_is_lost_gets_its_partitions() -> None:
    """This runs only on our broker, because Apache Kafka 4.3.1 refuses the repeated join (docs/broker.md)."""
    with BrokerProcess(OVERRIDES) as broker, broker.faults() as faults:
        readers = Readers(Target("ours", broker.bootstrap_servers), "jobs")
        readers.admin.create_topics([NewTopic("jobs", PARTITIONS, 1)])["jobs"].result(TIMEOUT_SECONDS)
        readers.start("other", MODERN)
        readers.settle()  # The coordinator has loaded, so it accepts the join whose response is lost.
        readers.stop("other")
        lost = faults.disconnect("ConsumerGroupHeartbeat", "after", group=readers.group)
        readers.start("static", MODERN | {"group.instance.id": "one"})
        try:
            readers.settle()
        finally:
            readers.stop("static")
        assert lost.hits == 1


def test_pattern_subscription_follows_created_and_deleted_topics(readers: Readers) -> None:
    late = f"{readers.topic}.late"
    readers.start("a", MODERN, f"^{readers.topic}(\\..*)?")
    readers.settle()
    readers.admin.create_topics([NewTopic(late, 1, 1)])[late].result(TIMEOUT_SECONDS)
    readers.poll_until(lambda: (late, 0) in readers.owners, "the new topic to be assigned")
    readers.admin.delete_topics([late])[late].result(TIMEOUT_SECONDS)
    readers.poll_until(lambda: (late, 0) not in readers.owners, "the deleted topic to be revoked")
    assert readers.revoked == {"a": 1}


def test_transactional_offset_commit_is_accepted_only_from_a_member(readers: Readers) -> None:
    consumer = readers.start("a", MODERN)
    readers.settle()
    producer = Producer(readers.servers | {"transactional.id": readers.group})
    producer.init_transactions(TIMEOUT_SECONDS)
    member = consumer.consumer_group_metadata()
    for offset, end in ((7, producer.commit_transaction), (8, producer.abort_transaction)):
        producer.begin_transaction()
        producer.send_offsets_to_transaction([TopicPartition(readers.topic, 0, offset)], member, TIMEOUT_SECONDS)
        end(TIMEOUT_SECONDS)
    assert consumer.committed([TopicPartition(readers.topic, 0)], TIMEOUT_SECONDS)[0].offset == 7
    readers.stop("a")
    producer.begin_transaction()
    with pytest.raises(KafkaException) as refused:
        producer.send_offsets_to_transaction([TopicPartition(readers.topic, 0, 9)], member, TIMEOUT_SECONDS)
    assert refused.value.args[0].code() == KafkaError.UNKNOWN_MEMBER_ID
    producer.abort_transaction(TIMEOUT_SECONDS)


@pytest.mark.full
@pytest.mark.parametrize(
    ("target", "classic"),
    # Apache Kafka takes the assignments of librdkafka's cooperative assignor for a custom one's, and does not upgrade.
    [("ours", "eager"), ("ours", "cooperative"), pytest.param("apache_kafka", "eager", marks=pytest.mark.soak)],
    indirect=["target"],
)
def test_rolling_conversion_to_the_consumer_protocol_and_back_loses_nothing(readers: Readers, classic: str) -> None:
    """No record is lost, and no partition has two owners."""
    for name in "abc":
        readers.start(name, CLASSIC[classic])
    readers.settle()
    types = []
    for settings in (MODERN, CLASSIC[classic]):
        for name in "abc":
            readers.stop(name)
            readers.start(name, settings)
            readers.settle()
            types.append(readers.type())
    # The group is classic again only when its last MODERN member has left.
    assert types == [ConsumerGroupType.CONSUMER] * 5 + [ConsumerGroupType.CLASSIC]
    assert set(readers.read) == set(range(readers.sent))
    assert len(readers.read) == readers.sent or readers.refused


# The lines that each scenario of ConsumerGroups.java must print.
JAVA = {
    "members": ["together first=3 second=3 revoked=3", "static came back same=true revoked=0", "committed in a transaction=7"],
    "pattern": ["invalid InvalidRegularExpression", "matched topics=2"],
    "conversion": [
        "eager types=[Consumer, Consumer, Consumer, Classic] two owners=0",
        "cooperative types=[Consumer, Consumer, Consumer, Classic] two owners=0",
    ],
}


@pytest.mark.full
@pytest.mark.usefixtures("kafka_jars")
@pytest.mark.timeout(300)
@pytest.mark.parametrize("scenario", JAVA)
def test_java_consumer_scenario_prints_the_expected_results(target: Target, scenario: str) -> None:
    arguments = (scenario, target.bootstrap_servers, target.fresh("java"))
    done = run_program("ConsumerGroups", *arguments, classes=[compiled(SOURCE)], timeout_seconds=240)
    assert done.returncode == 0, done.stdout + done.stderr
    # The client's own log comes between the findings.
    first_words = tuple(finding.split()[0] for finding in JAVA[scenario])
    assert [line for line in done.stdout.splitlines() if line.startswith(first_words)] == JAVA[scenario]
