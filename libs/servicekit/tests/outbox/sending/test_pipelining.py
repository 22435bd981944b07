"""The relay sends a hot key's rows together, and keeps their order through faults of real brokers.

Each row's value is its number. After a fault a record may be repeated, but none may appear before all older ones.
"""

import os
import signal
import threading
import uuid
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any
from unittest.mock import DEFAULT, Mock

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from fake_broker import FakeBroker
from peers.apache_kafka import ApacheKafka
from peers.java import PeerMissing
from servicekit.outbox import refusals
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending import pipelining, selection
from servicekit.outbox.sending import relay as relay_module
from servicekit.outbox.sending.relay import DeliveryFailed, Relay
from tinykraft.testing.cluster import Cluster
from tinykraft_wire.client.failover import with_failover
from waiting import wait_until

pytestmark = [
    pytest.mark.ci,
    pytest.mark.usefixtures("database"),
    pytest.mark.parametrize("database", ["sqlite"], indirect=True),
]
ROWS = 60
WAIT_SECONDS = 120
RECORD_BATCH_BYTES = 20_000


@pytest.fixture(
    scope="module",
    params=[
        pytest.param(lambda: Cluster(1), id="one-broker"),
        pytest.param(lambda: Cluster(3), id="three-brokers", marks=pytest.mark.soak),
        pytest.param(lambda: ApacheKafka(3, heap="384m"), id="apache-kafka", marks=pytest.mark.soak),
    ],
)
def cluster(request: pytest.FixtureRequest) -> Iterator[Any]:
    try:
        with request.param() as started:
            yield started
    except PeerMissing as missing:
        pytest.skip(str(missing))


class Topic:
    """A topic with one partition, which has a replica on every broker."""

    def __init__(self, cluster: Any) -> None:
        self.name = uuid.uuid4().hex
        self._cluster = cluster
        self._config = {"bootstrap.servers": cluster.bootstrap_servers}
        self.replicas = len(cluster.bootstrap_servers.split(","))
        admin = AdminClient(self._config)
        wait_until(lambda: len(admin.list_topics(timeout=WAIT_SECONDS).brokers) == self.replicas, "all brokers", WAIT_SECONDS)
        new_topic = NewTopic(self.name, 1, self.replicas, config={"max.message.bytes": str(RECORD_BATCH_BYTES)})
        admin.create_topics([new_topic])[self.name].result(WAIT_SECONDS)

        def has_leader() -> bool:
            topics = admin.list_topics(timeout=WAIT_SECONDS).topics
            self.leader = topics[self.name].partitions[0].leader if self.name in topics else -1
            return self.leader >= 0

        wait_until(has_leader, "a leader", WAIT_SECONDS)

    def signal_leader(self, number: int) -> None:
        nodes = self._cluster.nodes if isinstance(self._cluster, ApacheKafka) else self._cluster.brokers
        os.kill(nodes[self.leader].pid, number)

    def publish(self, sizes: dict[int, int] | None = None) -> None:
        values = [str(number).ljust((sizes or {}).get(number, 0)).encode() for number in range(ROWS)]
        OutboxEvent.objects.bulk_create(OutboxEvent(topic=self.name, key="hot", value=value) for value in values)

    def first_occurrences(self) -> list[int]:
        config = {"group.id": "reader", "enable.partition.eof": True, "enable.auto.commit": False, "fetch.wait.max.ms": 10}
        numbers = []
        with closing(Consumer(with_failover(self._config | config))) as consumer:
            consumer.assign([TopicPartition(self.name, 0, 0)])
            while (message := consumer.poll(WAIT_SECONDS)).error() is None:
                numbers.append(int(message.value()))
        return list(dict.fromkeys(numbers))


@pytest.fixture
def topic(cluster: Any, settings: Any) -> Topic:
    settings.KAFKA_BOOTSTRAP_SERVERS = cluster.bootstrap_servers
    # Small record batches put several requests in flight, so that one could overtake another.
    settings.KAFKA_OPTIONS = {"batch.num.messages": 2}
    return Topic(cluster)


@pytest.fixture
def before_row(monkeypatch: pytest.MonkeyPatch) -> dict[int, Callable[[Producer], object]]:
    """What to do, once, just before the real producer gets the row with each number."""
    actions: dict[int, Callable[[Producer], object]] = {}

    class ObservedProducer(Producer):
        def produce(self, topic: str, **record: Any) -> None:
            if action := actions.pop(int(record["value"]), None):
                action(self)
            super().produce(topic, **record)

    monkeypatch.setattr(relay_module, "Producer", ObservedProducer)
    return actions


@pytest.fixture
def relay() -> Iterator[Relay]:
    relay = Relay()
    yield relay
    relay._drop_producer()
    relay._pipelining._drop_producer()


def drain(relay: Relay) -> None:
    def is_drained() -> bool:
        relay._run_once(threading.Event())
        return not selection.sendable(1) and not refusals.refused().filter(refusal__in=refusals.OF_TOPIC).exists()

    wait_until(is_drained, "the outbox to be sent", WAIT_SECONDS)


@pytest.mark.full
def test_a_hot_key_waits_for_its_first_row_only(topic: Topic, relay: Relay, before_row: Any, monkeypatch: Any) -> None:
    has_unreported_rows = []
    before_row.update(dict.fromkeys(range(1, ROWS), lambda producer: has_unreported_rows.append(len(producer) > 0)))
    topic.publish()
    assert relay.drain_once() == ROWS
    assert has_unreported_rows == [False] + [True] * (ROWS - 2)
    assert (topic.first_occurrences(), relay.drain_once()) == (list(range(ROWS)), 0)
    monkeypatch.setattr(pipelining, "KEEP_SECONDS", 0)
    relay._pipelining.close_if_unused()
    assert relay._pipelining._producer is None


# The broker refuses the smaller size, and the client the larger one.
@pytest.mark.parametrize(
    ("number", "size"),
    [(7, 30_000), *(pytest.param(*case, marks=pytest.mark.soak) for case in [(0, 30_000), (1, 30_000), (7, 2_000_000)])],
)
def test_no_row_overtakes_a_refused_one(topic: Topic, relay: Relay, number: int, size: int) -> None:
    topic.publish({number: size})
    drain(relay)
    assert topic.first_occurrences() == list(range(number))
    assert [(int(row.value), row.refusal) for row in refusals.refused()] == [(number, "MSG_SIZE_TOO_LARGE")]
    assert OutboxEvent.objects.filter(sent_at__isnull=False).count() == number


@pytest.mark.full
def test_a_timeout_is_reported_and_keeps_the_order(topic: Topic, relay: Relay, before_row: Any, monkeypatch: Any) -> None:
    def hang(producer: Producer) -> None:
        topic.signal_leader(signal.SIGSTOP)
        monkeypatch.setattr(relay_module, "FLUSH_SECONDS", 0.2)

    monkeypatch.setattr(pipelining, "TIMEOUT_SECONDS", None)  # FLUSH_SECONDS applies then, which can change during the wait.
    before_row[20] = hang
    topic.publish()
    try:
        with pytest.raises(DeliveryFailed, match="no acknowledgement"):
            relay.drain_once()
    finally:
        topic.signal_leader(signal.SIGCONT)
    monkeypatch.setattr(relay_module, "FLUSH_SECONDS", WAIT_SECONDS)
    drain(relay)
    assert topic.first_occurrences() == list(range(ROWS))


@pytest.mark.soak
def test_the_order_survives_a_hanging_leader(topic: Topic, relay: Relay, before_row: Any) -> None:
    if topic.replicas == 1:
        pytest.skip("no other broker can take over")
    before_row[20] = lambda producer: topic.signal_leader(signal.SIGSTOP)
    topic.publish()
    try:
        drain(relay)
        # Once it resumes, the former leader serves its outdated log for a moment.
        assert topic.first_occurrences() == list(range(ROWS))
    finally:
        topic.signal_leader(signal.SIGCONT)


@pytest.mark.soak
def test_the_order_survives_a_killed_leader(cluster: Any, topic: Topic, relay: Relay, before_row: Any) -> None:
    before_row[20] = lambda producer: cluster.kill(topic.leader)
    topic.publish()
    relay._run_once(threading.Event())
    cluster.start(topic.leader)
    drain(relay)
    assert topic.first_occurrences() == list(range(ROWS))


def test_a_single_event_does_not_wait_for_the_linger_time(topic: Topic) -> None:
    OutboxEvent.objects.create(topic=topic.name, key="quiet", value=b"0")
    relay = Relay(lambda: relay_module.make_producer({"linger.ms": 900_000, "delivery.timeout.ms": 0}))
    try:
        assert relay.drain_once() == 1
    finally:
        relay._drop_producer()
    assert topic.first_occurrences() == [0]


def hot_rows() -> list[OutboxEvent]:
    return [OutboxEvent(id=number, topic="t", key="hot", value=b"%d" % number) for number in range(pipelining.HOT_KEY_ROWS)]


@pytest.mark.quick
def test_a_batch_with_a_refused_row_is_not_pipelined(relay: Relay) -> None:
    rows = hot_rows()
    assert relay._pipelining.suits(rows)
    rows[0].refusal = "MSG_SIZE_TOO_LARGE"
    assert not relay._pipelining.suits(rows)


@pytest.mark.quick
def test_no_row_overtakes_one_that_did_not_fit_into_the_producers_queue(relay: Relay) -> None:
    broker = FakeBroker()
    producer = broker.make_producer()
    producer.produce = Mock(wraps=producer.produce, side_effect=[DEFAULT, DEFAULT, BufferError("full"), DEFAULT, DEFAULT])
    sender = pipelining.Pipelining(lambda: producer, relay._positions)
    outcome = sender.send(hot_rows(), relay._wait_for)
    assert broker.values("hot") == ["0", "1"]
    assert ([row.id for row in outcome.acknowledged], outcome.refused, outcome.errors) == ([0, 1], {}, [])
    assert producer.purged
    assert not sender.suits(hot_rows())
