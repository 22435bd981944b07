"""Fixtures for the consumer tests: a Kafka broker, a Valkey server, and a projection that records every event it applies."""

import itertools
import threading
from collections.abc import Callable, Container, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

import pytest
from board_events.catalog import CATALOG
from confluent_kafka import ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec
from django.db import connections
from peers.valkey import ValkeyServer, valkey
from servicekit.consuming.positions import DependencyDown, Step
from servicekit.consuming.runner import GroupConsumer
from servicekit.envelope import Envelope, encode
from servicekit.projections.store import Change, Document, ProjectionStore, connect
from tinykraft.testing import BrokerThread

_numbers = itertools.count(1)


class Diary:
    """A test projection (the fixture `diary`) whose documents list the ids of the applied events in order."""

    def __init__(self, store: ProjectionStore) -> None:
        self.store = store
        self.types: Container[str] = CATALOG
        # A hook that is called before each event is applied. A test can make it raise or block.
        self.before: Callable[[Envelope], None] = lambda envelope: None

    def apply(self, step: Step, envelope: Envelope) -> None:
        self.before(envelope)

        def decide(document: Document | None) -> Change:
            return Change({"events": [*(document or {"events": []})["events"], envelope.id]})

        self.store.apply(step, "article", envelope.subject, decide, int(envelope.time.timestamp() * 1000))

    def events(self, subject: str) -> list[str]:
        """Return the ids of the events that were applied for an article."""
        document = self.store.documents("article", [subject])[0]
        return list(document["events"]) if document is not None else []

    def has_all(self, events: list[Envelope]) -> bool:
        """Return whether the documents of these events' subjects list exactly these events, in order."""
        subjects = {event.subject for event in events}
        return all(self.events(subject) == [event.id for event in events if event.subject == subject] for subject in subjects)

    def taken(self, topic: str) -> int:
        """Return how many records it has consumed, or 0 while its store is down."""
        try:
            return sum(position or 0 for position in self.store.positions([(topic, number) for number in range(3)]).values())
        except DependencyDown:
            return 0


class Kafka:
    """Helpers for producing to the test broker and for querying it."""

    def __init__(self, bootstrap_servers: str) -> None:
        self.bootstrap_servers = bootstrap_servers
        self.admin = AdminClient({"bootstrap.servers": bootstrap_servers})
        self._producer = Producer(
            {"bootstrap.servers": bootstrap_servers, "enable.idempotence": True, "linger.ms": 0, "message.max.bytes": 2_000_000}
        )

    def create(self, *topics: str, partitions: int = 3) -> None:
        for future in self.admin.create_topics([NewTopic(topic, num_partitions=partitions) for topic in topics]).values():
            future.result(30)

    def send(self, topic: str, *events: Envelope) -> None:
        for event in events:
            self._producer.produce(topic, key=event.subject.encode(), value=encode(event))
        assert self._producer.flush(30) == 0

    def send_raw(self, topic: str, value: bytes | None, key: bytes = b"100", partition: int = -1) -> None:
        self._producer.produce(topic, key=key, value=value, partition=partition, headers=[("trace", b"t-1")])
        assert self._producer.flush(30) == 0

    def ends(self, topic: str) -> dict[tuple[str, int], int]:
        """The log end offsets of a topic of three partitions."""
        answers = self.admin.list_offsets({TopicPartition(topic, number): OffsetSpec.latest() for number in range(3)})
        return {(topic, p.partition): answer.result(30).offset for p, answer in answers.items()}

    def committed(self, group: str) -> dict[tuple[str, int], int]:
        """Return a group's committed offsets."""
        answer = self.admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result(30)
        return {(p.topic, p.partition): p.offset for p in answer.topic_partitions or [] if p.offset >= 0}

    def commit(self, group: str, offsets: dict[tuple[str, int], int]) -> None:
        partitions = [TopicPartition(*partition, offset) for partition, offset in offsets.items()]
        answer = self.admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(group, partitions)])
        answer[group].result(30)

    def members(self, group: str) -> dict[str, set[tuple[str, int]]]:
        """Member id -> its partitions."""
        described = self.admin.describe_consumer_groups([group])[group].result(30)
        return {
            member.member_id: {(p.topic, p.partition) for p in member.assignment.topic_partitions} for member in described.members
        }


@pytest.fixture(scope="session")
def quick_groups() -> dict[str, str]:
    """Settings for a broker whose group members need not wait seconds for the heartbeat that brings their partitions."""
    return {"group.consumer.heartbeat.interval.ms": "200", "group.consumer.assignment.interval.ms": "0"}


@pytest.fixture(scope="session")
def kafka(quick_groups: dict[str, str]) -> Iterator[Kafka]:
    """A wrapper of the real broker that the tests share."""
    with BrokerThread({"auto.create.topics.enable": "false", **quick_groups}) as broker:
        yield Kafka(broker.bootstrap_servers)


@pytest.fixture
def kafka_at() -> Callable[[str], Kafka]:
    """Wrap the address of a broker that a test has started itself."""
    return Kafka


@pytest.fixture(scope="session")
def valkey_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ValkeyServer]:
    """A Valkey server shared by the tests that do not stop or flush it. Each test uses its own key prefix."""
    with valkey(tmp_path_factory.mktemp("valkey")) as server:
        yield server


@pytest.fixture
def own_valkey(tmp_path: Path) -> Iterator[ValkeyServer]:
    """For a test that kills or empties it."""
    with valkey(tmp_path) as server:
        yield server


@pytest.fixture
def name() -> str:
    """A unique name for the test's topic, consumer group and projection."""
    return f"test-{next(_numbers)}"


@pytest.fixture
def topic(kafka: Kafka, name: str) -> str:
    """A topic of three partitions, with the dead letter topic of the group of the same name."""
    kafka.create(name, f"{name}.{name}.dlt")
    return name


@pytest.fixture
def store(valkey_server: ValkeyServer, name: str) -> ProjectionStore:
    return ProjectionStore(connect(valkey_server.url), name)


@pytest.fixture
def diary(store: ProjectionStore) -> Diary:
    """A projection in Valkey that lists the ids of the applied events for each article.

    Its hook `before` runs before each event.
    """
    return Diary(store)


@pytest.fixture
def diary_in(name: str) -> Callable[[ValkeyServer], Diary]:
    """Create a recording projection in a Valkey server that the test has started itself."""
    return lambda server: Diary(ProjectionStore(connect(server.url), name))


@pytest.fixture
def prompt_commits(settings) -> None:
    """Shorten the commit interval for a test that waits for the offsets of a running consumer.

    Request it with `usefixtures`, so that it precedes `consumer`. A test of the commit at a revocation or a shutdown must not
    use it, because the periodic commit would hide that the other is missing.
    """
    settings.KAFKA_COMMIT_INTERVAL_MS = 50


@pytest.fixture
def consumer(kafka, topic, name, diary) -> GroupConsumer:
    return GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)


@contextmanager
def _running(*consumers: GroupConsumer) -> Iterator[None]:
    stop = threading.Event()

    def run(consumer: GroupConsumer) -> None:
        try:
            consumer.run(stop)
        finally:
            connections.close_all()  # Those of this thread, which an inbox has opened.

    threads = [threading.Thread(target=run, args=(consumer,), daemon=True) for consumer in consumers]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join(30)
    assert not any(thread.is_alive() for thread in threads), "a consumer did not stop"


@pytest.fixture
def running() -> Callable[..., AbstractContextManager[None]]:
    """`with running(consumer):` runs consumers in threads, and stops them at the end of the block."""
    return _running
