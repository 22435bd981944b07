"""`POST /v1/replays` lets staff apply an event again that has become a dead letter, here because of a corrupt document.

`store` is read-view's data in Valkey, `client` a plain client of that Valkey, and `taken(store)` the number of records consumed.
"""

from unittest.mock import Mock

import pytest
from confluent_kafka import Consumer, TopicPartition
from django.test import Client
from event_histories import History
from read_view.projection import SHAPE
from reading_suite import consuming, taken
from service_suite import client_of
from servicekit.consuming import replaying
from servicekit.consuming.positions import DependencyDown
from servicekit.projections.worker import make_consumer
from waiting import wait_until

DOCUMENT = f"read_view:{SHAPE}.1:document:article:100"
# JSON, but of another shape than the service writes.
DAMAGED = '{"likes":{"version":"two"}}'
STAFF = 1


@pytest.fixture(autouse=True)
def long_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    """Allow a long timeout, because the machine may be slow."""
    monkeypatch.setattr("servicekit.consuming.replaying.TIMEOUT_SECONDS", 60.0)


@pytest.fixture
def staff() -> Client:
    return client_of(STAFF, staff=True)


def dead_letter_count(bootstrap_servers: str) -> int:
    consumer = Consumer({"bootstrap.servers": bootstrap_servers, "group.id": "reader"})
    try:
        partitions = [TopicPartition("article-topic.read-view.dlt", number) for number in range(3)]
        return sum(consumer.get_watermark_offsets(partition, timeout=30)[1] for partition in partitions)
    finally:
        consumer.close()


@pytest.mark.full
def test_dead_letter_can_be_replayed_once_its_document_is_repaired(
    client, store, settings, bootstrap_servers: str, publish, staff: Client
) -> None:
    settings.KAFKA_BOOTSTRAP_SERVERS = bootstrap_servers
    history = History("100")
    with consuming(make_consumer()):
        publish(history.create())
        wait_until(lambda: client.exists(DOCUMENT), "the article")
        good = client.get(DOCUMENT)
        # The first like fails on the damaged document. After the repair, a second like is applied.
        client.set(DOCUMENT, DAMAGED)
        publish(history.like())
        wait_until(lambda: dead_letter_count(bootstrap_servers) == 1, "a dead letter")
        client.set(DOCUMENT, good)
        publish(history.like())
        wait_until(lambda: taken(store) == 3, "the next event")
        # Replay the first like, at offset 1 of the only partition that has records. Doing so twice is harmless.
        partition = next(number for number in range(3) if (store.positions([("article-topic", number)])["article-topic", number]))
        address = {"topic": "article-topic", "partition": partition, "offset": 1}
        for _ in range(2):
            response = staff.post("/v1/replays", address, "application/json")
            assert (response.status_code, response.json()) == (200, {"type": "article.liked", "subject": "100"})
        # A letter with another timestamp is about a record that had this offset before the log went back.
        assert staff.post("/v1/replays", address | {"timestamp_ms": 77}, "application/json").status_code == 404
        # The newer like has been counted, and stays as it is.
        assert store.documents("article", ["100"])[0]["likes"] == {"version": 2, "count": 2}
        assert taken(store) == 3
        client.set(DOCUMENT, DAMAGED)
        response = staff.post("/v1/replays", address, "application/json")
        assert response.status_code == 409 and "the effect failed" in response.json()["title"]


@pytest.mark.parametrize(
    ("change", "status", "field"),
    [
        ({"topic": "other"}, 404, None),
        ({"topic": "a/b"}, 400, "topic"),
        ({"partition": -1}, 400, "partition"),
        ({"offset": 2**63}, 400, "offset"),
        ({"offset": None}, 400, "offset"),
    ],
)
def test_invalid_topic_partition_or_offset_is_rejected(client, staff: Client, change, status: int, field: str | None) -> None:
    body = {"topic": "article-topic", "partition": 0, "offset": 0} | change
    response = staff.post("/v1/replays", body, "application/json")
    assert response.status_code == status
    assert [error["field"] for error in response.json().get("errors", [])] == ([field] if field else [])


def test_only_staff_can_replay(client) -> None:
    body = {"topic": "article-topic", "partition": 0, "offset": 0}
    assert client_of(7).post("/v1/replays", body, "application/json").status_code == 403
    assert Client().post("/v1/replays", body, "application/json").status_code == 401


@pytest.mark.parametrize(("error", "status"), [(replaying.NoRecord, 404), (DependencyDown, 503)])
def test_missing_record_and_outage_get_different_statuses(
    staff: Client, monkeypatch, error: type[Exception], status: int
) -> None:
    monkeypatch.setattr(replaying, "read_record", Mock(side_effect=error("the cause")))
    response = staff.post("/v1/replays", {"topic": "article-topic", "partition": 0, "offset": 0}, "application/json")
    assert response.status_code == status
