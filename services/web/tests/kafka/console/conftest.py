"""Fixtures of the console's tests: a real broker with the board's topics, and pages that take a fresh snapshot of it."""

import asyncio
import time
from collections.abc import Iterator

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from page_visitor import guest, join, pytest_generate_tests
from servicekit.consuming.read_ranges import ReadRange
from servicekit.envelope import Envelope, encode
from tinykraft.testing import BrokerThread
from tinykraft_cluster.snapshots import take_snapshot

__all__ = ["guest", "join", "pytest_generate_tests"]
TOPICS = ("article-topic", "comment-topic", "user-topic", "article-topic.read-view.dlt", "read_view-jobs")


class Log:
    """Writes records and commits offsets for a test, always in partition 0."""

    def __init__(self, bootstrap_servers: str) -> None:
        self.bootstrap_servers = bootstrap_servers
        self._producer = Producer({"bootstrap.servers": bootstrap_servers, "linger.ms": 0})

    def write(self, topic: str, value: Envelope | bytes | None, key: str | bytes | None = None, **headers: str) -> int:
        """Produce a record and return its offset."""
        offsets: list[int] = []
        body = encode(value) if isinstance(value, Envelope) else value
        key = value.subject if key is None and isinstance(value, Envelope) else key
        self._producer.produce(
            topic, body, key, 0, lambda error, message: offsets.append(message.offset()), headers={**headers} or None
        )
        assert self._producer.flush(30) == 0
        return offsets[0]

    def commit(self, group: str, topic: str, offset: int, read_from: int | None = None) -> None:
        """Commit an offset for a group. With `read_from`, do so as a worker that has read from that offset on."""
        metadata = "" if read_from is None else ReadRange(read_from, offset, int(time.time() * 1000) + 1).to_metadata()
        consumer = Consumer({"bootstrap.servers": self.bootstrap_servers, "group.id": group})
        consumer.commit(offsets=[TopicPartition(topic, 0, offset, metadata)], asynchronous=False)
        consumer.close()


@pytest.fixture(scope="module")
def broker() -> Iterator[str]:
    with BrokerThread({"auto.create.topics.enable": "false"}) as found:
        admin = AdminClient({"bootstrap.servers": found.bootstrap_servers})
        for future in admin.create_topics([NewTopic(name, num_partitions=1) for name in TOPICS]).values():
            future.result(30)
        yield found.bootstrap_servers


@pytest.fixture
def log(broker: str, monkeypatch: pytest.MonkeyPatch) -> Log:
    """Return the writer, and make the pages query the broker directly instead of using the sampler's snapshots."""
    from board_web.kafka.console import brokers, snapshots
    from board_web.shared.clients import http

    def shown(request: object) -> snapshots.Snapshot:
        now_ms = int(time.time() * 1000)
        return snapshots.Snapshot(now_ms, asyncio.run(take_snapshot(broker, 30.0)), now_ms)

    monkeypatch.setattr(snapshots, "shown", shown)
    # A longer timeout, because a page omits the parts that arrive late.
    monkeypatch.setattr(brokers, "TIMEOUT_SECONDS", 30.0)
    monkeypatch.setattr(http, "PAGE_TIMEOUT_SECONDS", 30.0)
    return Log(broker)
