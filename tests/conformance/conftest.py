"""Fixtures that run each conformance test against two brokers: tinykraft, and Apache Kafka 4.3.1 as the reference.

A test that passes on both asserts nothing that Kafka itself does not do. No change of our broker can alter what Kafka does, so
its half runs in the soak tier: run `./board test --soak conformance` after a change of a test, a client or Kafka's version.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from itertools import count

import pytest
from peers.apache_kafka import ApacheKafka
from peers.fixtures import jars  # noqa: F401 - the fixture kafka_jars
from repeats import soak_after
from tinykraft.testing import BrokerProcess
from waiting import wait_until

OVERRIDES = {
    "group.initial.rebalance.delay.ms": "0",
    "group.min.session.timeout.ms": "3000",
    "offsets.topic.num.partitions": "5",
    "transaction.state.log.num.partitions": "5",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "200",
    "share.coordinator.state.topic.num.partitions": "5",
    "group.consumer.assignment.interval.ms": "0",
    "group.consumer.heartbeat.interval.ms": "100",
    # Lower bounds for the settings of a group.
    "group.consumer.min.heartbeat.interval.ms": "100",
    "group.share.min.heartbeat.interval.ms": "100",
    "group.share.min.record.lock.duration.ms": "1000",
}
SESSION_TIMEOUT_MS = 6000
# For a member whose session the test waits out.
SHORT_SESSION_MS = 3000


@dataclass
class Target:
    """One running broker."""

    name: str
    bootstrap_servers: str
    _names: Iterator[int] = field(default_factory=lambda: count(1))

    def fresh(self, prefix: str) -> str:
        """A topic or group name that nobody used yet."""
        return f"{prefix}-{next(self._names)}"


@pytest.fixture(scope="session")
def ours() -> Iterator[Target]:
    """A running tinykraft broker."""
    with BrokerProcess(overrides=OVERRIDES) as broker:
        yield Target("ours", broker.bootstrap_servers)


@pytest.fixture(scope="session")
def apache_kafka(kafka_jars: str) -> Iterator[Target]:
    with ApacheKafka(overrides=OVERRIDES) as kafka:
        yield Target("apache-kafka", kafka.bootstrap_servers)


@pytest.fixture(params=soak_after(1, ["ours", "apache_kafka"]))
def target(request: pytest.FixtureRequest) -> Target:
    """A running broker. Each test runs once against tinykraft ("ours") and, in the soak tier, once against Apache Kafka."""
    found = request.getfixturevalue(request.param)
    assert isinstance(found, Target)
    return found


@pytest.fixture
def make_topic(target: Target) -> Callable[..., str]:
    """A function that creates a fresh topic and returns its name.

    Its keyword arguments are topic settings, with `_` for a dot.
    """
    from confluent_kafka.admin import AdminClient, NewTopic

    admin = AdminClient({"bootstrap.servers": target.bootstrap_servers})

    def make(partitions: int = 1, **config: str) -> str:
        name = target.fresh("topic")
        settings = {key.replace("_", "."): value for key, value in config.items()}
        for future in admin.create_topics([NewTopic(name, partitions, 1, config=settings)]).values():
            future.result(30)
        # Apache Kafka answers before its broker knows the topic.
        wait_until(lambda: admin.list_topics(name, timeout=30).topics[name].error is None, f"{name} to be known")
        return name

    return make
