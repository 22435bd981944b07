"""Shared fixtures of the services that keep projections: a Valkey, a broker with the board's topics, and ways to feed events."""

import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import pytest
from board_cli.services import GROUPS
from board_events.catalog import CATALOG
from board_events.topics import PARTITIONS, TOPICS
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from fake_owners import FakeOwners
from peers.valkey import ValkeyServer, valkey
from redis import Redis
from servicekit.consuming.dead_letters import dead_letter_topic
from servicekit.consuming.positions import Step
from servicekit.envelope import Envelope, encode
from servicekit.projections.projecting import configured_projection, live_store
from servicekit.projections.reads import Ranking
from servicekit.projections.store import ProjectionStore
from servicekit.worker.processes import Component
from tinykraft.testing import BrokerThread
from waiting import wait_until


@pytest.fixture(scope="session")
def valkey_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ValkeyServer]:
    with valkey(tmp_path_factory.mktemp("valkey")) as server:
        yield server


@contextmanager
def closing_new_clients() -> Iterator[None]:
    """Close the Valkey clients that were created meanwhile.

    A service keeps its clients for life, but each test makes new ones. The garbage collector may finalize a socket before the
    client that would close it, and the ResourceWarning would fail the run.
    """
    from_url = Redis.from_url
    with ExitStack() as clients, pytest.MonkeyPatch.context() as patch:
        patch.setattr(Redis, "from_url", lambda url, **options: clients.enter_context(from_url(url, **options)))
        yield


@pytest.fixture
def client(valkey_server: ValkeyServer, settings: Any) -> Iterator[Redis]:
    """Yield a client of an empty Valkey, and point the service's settings to it."""
    settings.VALKEY_URL = valkey_server.url
    with valkey_server.client() as client, closing_new_clients():
        client.flushall()
        yield client


@pytest.fixture
def store(client: Redis, settings: Any) -> ProjectionStore:
    """The service's live store, which holds its projection."""
    return live_store()


@pytest.fixture
def owners(settings: Any) -> Iterator[FakeOwners]:
    """Yield a fake of the article and comment services, which is empty at first."""
    found = FakeOwners()
    settings.ARTICLE_URL = settings.COMMENT_URL = found.url
    yield found
    found.stop()


def contents(client: Redis, prefix: str) -> dict[str, object]:
    """Return all keys and values of a generation, without the key prefix and without the times of writing."""
    found: dict[str, object] = {}
    for key in client.scan_iter(f"{prefix}:*", count=1000):
        name = key.removeprefix(prefix)
        if not name.startswith((":ends", ":event:", ":last-event-ms", ":last-record:")):
            key_type = client.type(key)
            if key_type == "zset":
                found[name] = client.zrange(key, 0, -1, withscores=True)
            else:
                found[name] = client.hgetall(key) if key_type == "hash" else client.get(key)
    return found


class Feed:
    """Applies events to the service's projection one by one, as its consumer would, with one partition for each topic."""

    def __init__(self, store: ProjectionStore) -> None:
        self._projection = configured_projection().into(store)
        self._next = store.begin([(topic, 0) for topic in TOPICS])

    def deliver(self, *events: Envelope) -> None:
        """Apply events to the projection without Kafka."""
        for event in events:
            partition = (CATALOG[event.type].topic, 0)
            step = Step(*partition, self._next[partition], self._next[partition] + 1)
            self._projection.apply(step, event)
            self._next[partition] += 1


@pytest.fixture
def bootstrap_servers() -> Iterator[str]:
    """A broker with the board's topics, empty."""
    with BrokerThread({"auto.create.topics.enable": "false", "group.initial.rebalance.delay.ms": "0"}) as broker:
        names = [*TOPICS, *(dead_letter_topic(topic, group) for topic in TOPICS for group in GROUPS)]
        admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
        for future in admin.create_topics([NewTopic(name, num_partitions=PARTITIONS) for name in names]).values():
            future.result(30)
        yield broker.bootstrap_servers


@pytest.fixture
def publish(bootstrap_servers: str) -> Iterator[Callable[..., None]]:
    """Yield a function that sends events to their topics on a real broker."""
    producer = Producer({"bootstrap.servers": bootstrap_servers, "partitioner": "murmur2_random"})

    def send(*events: Envelope) -> None:
        for event in events:
            producer.produce(CATALOG[event.type].topic, key=event.subject.encode(), value=encode(event))
        assert producer.flush(30) == 0

    with producer:  # If it outlived its broker, it would log connection errors between the results of later tests.
        yield send


@contextmanager
def consuming(component: Component) -> Iterator[None]:
    """Run a component of a service's worker in a thread during the block."""
    stop = threading.Event()
    thread = threading.Thread(target=component.run, args=(stop,), daemon=True)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join(30)
    assert not thread.is_alive(), f"{component.name} did not stop"


def wait_until_taken(store: ProjectionStore, count: int) -> None:
    """Wait until the projection has consumed this many records and has reached the end of every partition."""
    partitions = configured_projection().partitions
    wait_until(lambda: taken(store) == count and store.read("article", []).has_seen_end(partitions), f"{count} records taken")


def ranked(store: ProjectionStore, index: str) -> list[str]:
    """The ids of articles in an index, the best first."""
    return [found.id for found in store.read("article", Ranking(index, 100)).found]


def taken(store: ProjectionStore) -> int:
    """How many records the projection has taken."""
    return sum(position or 0 for position in store.positions(configured_projection().partitions).values())
