"""Tests the inbox's consumer on a real broker when its topic is recreated, on another cluster, or truncated by retention.

The inbox is a consumer that stores each event's id and the next offset (its "position") in the database, so that it handles each
event once. `consumer.problem()` is what makes its health check fail, or None. `kafka_at` is like `kafka`, for another broker.
"""

from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import NewTopic
from django.core.management import call_command
from django.db import connection
from servicekit.consuming import continuity
from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.runner import GroupConsumer
from servicekit.envelope import Envelope
from servicekit.inbox.handling import Inbox
from servicekit.inbox.models import ConsumedPosition
from tinykraft.testing import BrokerThread
from waiting import wait_until

pytestmark = [
    pytest.mark.ci,
    pytest.mark.usefixtures("database"),
    pytest.mark.parametrize("database", ["sqlite"], indirect=True),
]


@dataclass
class Shop:
    """A topic of one partition, and the numbers of the events that its inbox has handled."""

    kafka: Any
    topic: str
    handled: list[int] = field(default_factory=list)

    def create(self) -> None:
        self.kafka.admin.create_topics([NewTopic(self.topic, 1)])[self.topic].result(30)

    def replace(self) -> None:
        self.kafka.admin.delete_topics([self.topic])[self.topic].result(30)
        self.create()

    def send(self, numbers: range) -> None:
        """Send an event of the type "placed" for each number, which becomes the event's id."""
        time = datetime(2026, 3, 1, tzinfo=UTC)
        self.kafka.send(self.topic, *(Envelope(str(n), "shop", "placed", 1, time, "7", None, None, "c", {}) for n in numbers))

    def expire(self, before: int) -> None:
        """Delete the records before this offset, as retention would."""
        for future in self.kafka.admin.delete_records([TopicPartition(self.topic, 0, before)]).values():
            future.result(30)

    def consumer(self) -> GroupConsumer:
        inbox = Inbox({"placed": [lambda event: self.handled.append(int(event.id))]})
        return GroupConsumer(self.kafka.bootstrap_servers, self.topic, [self.topic], inbox, {"fetch.wait.max.ms": 50})

    def wait_for(self, *numbers: int) -> None:
        wait_until(lambda: numbers[-1] in self.handled, "the last event")
        assert self.handled == list(numbers)


@pytest.fixture
def shop(kafka, name) -> Shop:
    found = Shop(kafka, name)
    found.create()
    found.send(range(5))
    return found


@pytest.mark.ci
def test_topic_recreated_under_a_running_worker_is_read_from_its_beginning(shop: Shop, running, caplog) -> None:
    with running(shop.consumer()):
        shop.wait_for(*range(5))
        shop.replace()
        # Event 4 is a duplicate, as the outbox relay may send it.
        shop.send(range(4, 13))
        shop.wait_for(*range(13))
    assert f"{shop.topic}-0 is read from its beginning" in caplog.text


@pytest.mark.full
def test_topic_on_another_cluster_is_read_from_its_beginning(shop: Shop, kafka_at, quick_groups, running) -> None:
    with running(shop.consumer()):
        shop.wait_for(*range(5))
    with BrokerThread(quick_groups) as other:
        shop.kafka = kafka_at(other.bootstrap_servers)
        shop.create()
        shop.send(range(5, 13))
        with running(shop.consumer()):
            shop.wait_for(*range(13))


@pytest.mark.full
@pytest.mark.parametrize("left", [2, 0])
def test_records_that_were_deleted_unread_are_counted(shop: Shop, running, caplog, left: int) -> None:
    """Records that were deleted before the consumer's first start do not count as lost."""
    shop.expire(3)
    with running(consumer := shop.consumer()):
        shop.wait_for(3, 4)
        wait_until(lambda: consumer.problem() is None, "no problem")
    shop.send(range(5, 9 + left))  # `left` is the number of records that survive the deletion.
    shop.expire(9)
    with running(consumer := shop.consumer()):
        wait_until(lambda: f"before they were read: 4 of {shop.topic}-0" in (consumer.problem() or ""), "the loss to be reported")
        shop.send(range(9 + left, 12))
        shop.wait_for(3, 4, 9, 10, 11)
    assert caplog.text.count("are lost") == caplog.text.count(f"4 records of {shop.topic}-0 are lost: offsets 5 to 8") == 1


@pytest.mark.full
@pytest.mark.parametrize(("position", "first"), [(3, 3), (1000, 0)])
def test_position_stored_by_an_earlier_release_is_kept_if_the_log_contains_it(
    shop: Shop, running, position: int, first: int
) -> None:
    call_command("migrate", "servicekit_inbox", "0001", verbosity=0)
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO consumed_position (topic, partition, next) VALUES (%s, 0, %s)", [shop.topic, position])
    call_command("migrate", "servicekit_inbox", verbosity=0)
    with running(shop.consumer()):
        shop.wait_for(*range(first, 5))
    assert ConsumedPosition.objects.get().topic_id


@pytest.mark.quick
def test_neither_an_outage_nor_a_deleted_topic_moves_a_position(monkeypatch: pytest.MonkeyPatch) -> None:
    unreachable = Mock(side_effect=KafkaException(KafkaError(KafkaError._TRANSPORT)))
    topics = Mock(describe=unreachable, offsets=unreachable)
    monkeypatch.setattr(continuity, "Topics", lambda *_: topics)
    client = Mock(get_watermark_offsets=unreachable)
    store = Mock()
    checks = continuity.Continuity("", "group", store)
    with pytest.raises(DependencyDown, match="no broker describes orders"):
        checks.check_ids(client, [("orders", 0)], is_idle=False)
    with pytest.raises(DependencyDown, match="no broker tells the offsets of orders-0"):
        checks.check_range(client, ("orders", 0), 5)
    with pytest.raises(DependencyDown, match="no broker tells the offsets of orders-0"):
        continuity.offsets_of(client, ("orders", 0))
    topics.describe = lambda names: {}
    with pytest.raises(continuity.TopicChanged, match="orders does not exist any more"):
        checks.check_ids(client, [("orders", 0)], is_idle=False)
    assert store.mock_calls == []
