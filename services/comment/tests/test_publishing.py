"""Comment events get from the outbox table to Kafka, with a real broker and real processes. servicekit tests the relay itself.

The relay is the worker's thread that sends the outbox. `by_key` groups a topic's events by their key (the article id), and
`without_repetition` drops those that were sent twice.
"""

import json
from collections.abc import Iterator
from importlib.resources import files
from pathlib import Path
from typing import Any

import pytest
import requests
from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC
from board_topics import by_key, create_topics, read_topic, without_repetition
from repeats import either_database
from service_suite import Database, ServiceProcess, bearer, server_that_takes_tokens
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending.relay import Relay
from tinykraft.testing import BrokerProcess
from waiting import wait_until

pytestmark = pytest.mark.ci
MANAGE = Path(__file__).resolve().parents[1] / "manage.py"


@pytest.fixture
def broker(settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[BrokerProcess]:
    with BrokerProcess() as started:
        create_topics(started.bootstrap_servers)
        settings.KAFKA_BOOTSTRAP_SERVERS = started.bootstrap_servers
        monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", started.bootstrap_servers)
        yield started


@pytest.mark.full
@either_database
def test_comments_arrive_in_the_order_of_their_versions(database: Database, broker: BrokerProcess, tmp_path: Path) -> None:
    with (
        server_that_takes_tokens(MANAGE, tmp_path) as web,
        ServiceProcess(MANAGE, "worker", tmp_path / "worker.log"),
    ):
        for article_id in ("7", "8", "9"):
            made = [post(web, article_id) for _ in range(4)]
            response = requests.delete(f"{web.url}/v1/comments/{made[0]}", headers=bearer(5), timeout=60)
            assert response.status_code == 204
        wait_until(lambda: not OutboxEvent.objects.filter(sent_at__isnull=True).exists(), "all events to be sent")
    taken = by_key(read_topic(broker.bootstrap_servers, COMMENT_TOPIC))
    assert taken.keys() == {"7", "8", "9"}
    for events in taken.values():
        published = [(event.aggregateversion, event.data["comment_count"]) for event in without_repetition(events)]
        assert published == [(1, 1), (2, 2), (3, 3), (4, 4), (5, 3)]


def post(web: ServiceProcess, article_id: str) -> str:
    body = {"article_id": article_id, "content": "댓글"}
    response = requests.post(f"{web.url}/v1/comments", json=body, headers=bearer(5), timeout=60)
    assert response.status_code == 201, response.text
    return str(response.json()["id"])


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_article_and_its_comments_get_the_same_partition_number(database: Database, broker: BrokerProcess) -> None:
    """The partitioner is Java's, so that a producer in any language puts a key where ours do."""
    for topic, name in ((ARTICLE_TOPIC, "article.liked"), (COMMENT_TOPIC, "comment.deleted")):
        sample = json.loads(files("board_events").joinpath(f"samples/{name}.v1.json").read_text(encoding="utf-8"))
        for key in map(str, range(1, 31)):
            event = sample | {"subject": key, "data": sample["data"] | {"article_id": key}}
            OutboxEvent.objects.create(topic=topic, key=key, value=json.dumps(event).encode())
    Relay().drain_once()
    topics = (ARTICLE_TOPIC, COMMENT_TOPIC)
    places = [{record.key: record.partition for record in read_topic(broker.bootstrap_servers, topic)} for topic in topics]
    assert places[0] == places[1]
    assert set(places[0].values()) == {0, 1, 2}
    assert places[0] == {key: java_partition(key.encode(), 3) for key in places[0]}


def java_partition(key: bytes, partitions: int) -> int:
    """Kafka's BuiltInPartitioner.partitionForKey: murmur2 of the key, as org.apache.kafka.common.utils.Utils has it."""
    m, mask = 0x5BD1E995, 0xFFFFFFFF
    h = (0x9747B28C ^ len(key)) & mask
    for start in range(0, len(key) - len(key) % 4, 4):
        k = int.from_bytes(key[start : start + 4], "little") * m & mask
        k = (k ^ k >> 24) * m & mask
        h = (h * m & mask) ^ k
    rest = key[len(key) - len(key) % 4 :]
    if rest:
        h = (h ^ int.from_bytes(rest, "little")) * m & mask
    h = (h ^ h >> 13) * m & mask
    return ((h ^ h >> 15) & 0x7FFFFFFF) % partitions
