"""Tests the inbox's consumer on a real broker when a topic's offsets have gaps, as transactions and compaction leave them.

A gap must cost nothing. A record that was fetched for an earlier position looks just like one, and must never be taken for it.
The position is the next offset to read, which the inbox stores in its database.
"""

import json
import logging
from unittest.mock import Mock

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import NewTopic
from servicekit.consuming import assignment, membership, runner
from servicekit.consuming.retries import RetryPolicy
from servicekit.consuming.runner import GroupConsumer
from servicekit.consuming.topics import Topics
from servicekit.inbox.handling import BatchInbox, Inbox
from servicekit.inbox.models import ConsumedEvent, ConsumedPosition
from tinykraft.testing import BrokerThread
from waiting import wait_until

pytestmark = [
    pytest.mark.ci,
    pytest.mark.usefixtures("database"),
    pytest.mark.parametrize("database", ["sqlite"], indirect=True),
]
both_inboxes = pytest.mark.parametrize("inbox_class", [Inbox, BatchInbox])


def value(number):
    return json.dumps({"specversion": "1.0", "id": str(number), "source": "shop", "type": "placed"}).encode()


class Shop:
    """A topic of one partition, the numbers of the events that its inbox has handled, and the requests that gaps could cause."""

    def __init__(self, kafka, topic, monkeypatch):
        self.kafka, self.topic = kafka, topic
        self.handled, self.costs = [], []
        self.before = lambda number: None  # Called at the start of each handler.
        costs, offsets = self.costs, Topics.offsets

        class Counting(Consumer):
            def seek(self, partition):
                costs.append("seek")
                super().seek(partition)

            def get_watermark_offsets(self, partition, timeout=-1, cached=False):
                costs.extend([] if cached else ["request"])
                return super().get_watermark_offsets(partition, timeout=timeout, cached=cached)

        monkeypatch.setattr(membership, "Consumer", Counting)
        monkeypatch.setattr(Topics, "offsets", lambda *given: costs.append("request") or offsets(*given))

    def create(self, **config):
        self.kafka.admin.create_topics([NewTopic(self.topic, 1, config=config)])[self.topic].result(30)

    def transact(self, numbers, aborted=()):
        """Write each event in a transaction of its own, so that it takes two offsets."""
        settings = {"transactional.id": self.topic, "linger.ms": 0, "retry.backoff.ms": 10}
        producer = Producer({"bootstrap.servers": self.kafka.bootstrap_servers, **settings})
        producer.list_topics(self.topic, timeout=30)
        producer.init_transactions(30)
        for number in numbers:
            producer.begin_transaction()
            producer.produce(self.topic, value(number))
            assert producer.flush(30) == 0
            (producer.abort_transaction if number in aborted else producer.commit_transaction)(30)

    def consumer(self, inbox_class=Inbox):
        def handle(event):
            self.before(int(event.id))
            self.handled.append(int(event.id))

        self.inbox = inbox_class({"placed": [handle]})
        overrides, retries = {"fetch.wait.max.ms": 20}, RetryPolicy(delays=[0])
        return GroupConsumer(self.kafka.bootstrap_servers, self.topic, [self.topic], self.inbox, overrides, retries=retries)

    def wait_for_position(self, position):
        wait_until(lambda: ConsumedPosition.objects.filter(next=position).exists(), f"the position {position}")

    def rewind(self, position):
        """Do what restoring an older database does."""
        ConsumedEvent.objects.all().delete()
        ConsumedPosition.objects.update(next=position)


@pytest.fixture
def shop(kafka, name, monkeypatch):
    return Shop(kafka, name, monkeypatch)


@pytest.fixture
def full_polls(monkeypatch):
    """Let a poll wait for more records, so that the first one has all."""
    monkeypatch.setattr(runner, "read", lambda consumer, seconds: consumer.consume(runner.BATCH, 0.2))


def warnings_in(caplog):
    return [record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING]


@pytest.mark.full
@both_inboxes
def test_transactions_cost_no_seek_no_request_and_no_warning(shop, running, caplog, inbox_class):
    shop.create()
    aborted = {0, 7, 8, 19}
    shop.transact(range(20), aborted)
    with running(shop.consumer(inbox_class)):
        shop.wait_for_position(40)
        shop.transact(range(20, 30))  # These arrive one by one, each with a notice of the partition's end.
        shop.wait_for_position(60)
    assert shop.handled == [number for number in range(30) if number not in aborted]
    assert shop.costs == ["request"]  # A new position asks once where the log starts.
    assert warnings_in(caplog) == []


def test_gaps_do_not_end_a_batch(shop, running, full_polls):
    shop.create()
    shop.transact(range(20))
    consumer = shop.consumer(BatchInbox)
    shop.inbox.apply_all = Mock(wraps=shop.inbox.apply_all)
    with running(consumer):
        shop.wait_for_position(40)
    assert [len(call.args[1]) for call in shop.inbox.apply_all.call_args_list] == [20]


@pytest.mark.full
def test_compaction_costs_no_seek_no_request_and_no_warning(kafka_at, quick_groups, name, monkeypatch, running, caplog):
    with BrokerThread({"log.cleaner.backoff.ms": "50", **quick_groups}) as broker:
        shop = Shop(kafka_at(broker.bootstrap_servers), name, monkeypatch)
        shop.create(**{"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"})
        for number in range(20):
            shop.kafka.send_raw(name, value(number), key=b"%d" % (number // 2))  # Only the odd numbers survive.

        def is_compacted():
            shop.kafka.send_raw(name, None, key=b"rolls the segment")
            client = Consumer({"bootstrap.servers": broker.bootstrap_servers, "group.id": "look", "fetch.wait.max.ms": 10})
            client.assign([TopicPartition(name, 0, 0)])
            offsets = [message.offset() for message in client.consume(10, 5)]
            client.close()
            return offsets == list(range(1, 20, 2))

        wait_until(is_compacted, "the compaction")
        with running(shop.consumer()):
            wait_until(lambda: 19 in shop.handled, "the last event")
        shop.kafka = None  # Its clients would keep logging that the broker is gone.
    assert shop.handled == list(range(1, 20, 2))
    assert shop.costs == ["request"]
    assert [text for text in warnings_in(caplog) if "position" in text] == []


@pytest.mark.full
@both_inboxes
def test_records_fetched_before_the_seek_of_a_retry_are_no_gap(shop, running, full_polls, inbox_class):
    shop.create()
    shop.transact(range(10))
    failures = [3, 6] if inbox_class is Inbox else [3, 3, 6, 6]  # An event fails in its batch first.

    def fail(number):
        if number in failures:
            failures.remove(number)
            raise ValueError("not yet")

    shop.before = fail
    with running(shop.consumer(inbox_class)):
        shop.wait_for_position(20)
    assert not failures
    assert [int(row.pk) for row in ConsumedEvent.objects.order_by("consumed_at", "pk")] == list(range(10))
    assert shop.costs.count("seek") == 2  # One after each retry, and none for the gap that follows it.


def after_next_fetch(monkeypatch, action):
    """Call `action(consumer)` once, between the next poll that has records and their processing."""
    pending, polls = [action], []

    def read(consumer, seconds):
        polls.append(seconds)
        messages = consumer.consume(runner.BATCH, 0.2)
        if pending and any(message.error() is None for message in messages):
            pending.pop()(consumer)
        return messages

    monkeypatch.setattr(runner, "read", read)
    wait_until(lambda: polls, "the end of the poll that was running")


@pytest.mark.full
@both_inboxes
@pytest.mark.parametrize("with_rebalance", [False, True])
def test_records_fetched_before_the_position_moved_back_are_no_gap(shop, running, monkeypatch, inbox_class, with_rebalance):
    """With a rebalance, the consumer knows the moved position by the time that it looks at the stale records."""
    shop.create()
    shop.transact(range(5))
    consumer = shop.consumer(inbox_class)

    def move(client):
        shop.rewind(3)  # The marker after event 1.
        if with_rebalance:
            partitions = [TopicPartition(shop.topic, 0)]
            consumer._assignment.on_lost(client, partitions)
            client.incremental_unassign(partitions)
            consumer._assignment.on_assign(client, partitions)

    with running(consumer):
        shop.wait_for_position(10)
        after_next_fetch(monkeypatch, move)
        shop.transact(range(5, 8))
        wait_until(lambda: 7 in shop.handled, "the last event")
        shop.wait_for_position(16)
    assert shop.handled[-6:] == [2, 3, 4, 5, 6, 7]
    assert shop.handled.count(2) == 2


@pytest.mark.full
@pytest.mark.parametrize("is_old_client", [False, True])
def test_record_that_an_old_client_skips_at_a_rebalance_is_no_gap(shop, running, monkeypatch, is_old_client):
    """The seek here does what such a client does to a partition that it keeps. A newer one is left alone."""
    monkeypatch.setattr(assignment, "_SKIPS_AT_REBALANCE", is_old_client)
    shop.create()
    shop.kafka.send_raw(shop.topic, value(0))
    consumer = shop.consumer()

    def rebalance(client):
        for number in (2, 3):
            shop.kafka.send_raw(shop.topic, value(number))
        if is_old_client:
            Consumer.seek(client, TopicPartition(shop.topic, 0, 3))
        consumer._assignment.on_assign(client, [])

    with running(consumer):
        shop.wait_for_position(1)
        after_next_fetch(monkeypatch, rebalance)
        shop.kafka.send_raw(shop.topic, value(1))
        shop.wait_for_position(4)
    assert shop.handled == [0, 1, 2, 3]
    assert ("seek" in shop.costs) == is_old_client


@pytest.mark.full
@both_inboxes
def test_records_that_were_deleted_unread_are_no_gap(shop, running, monkeypatch, inbox_class):
    """The client jumps over them within one poll, so the jump lies in the middle of what could be a batch."""
    shop.create()
    for number in range(6):
        shop.kafka.send_raw(shop.topic, value(number))
    topic_id = Topics(shop.kafka.bootstrap_servers, "test").describe([shop.topic])[shop.topic].id
    ConsumedPosition.objects.create(topic=shop.topic, partition=0, next=0, topic_id=topic_id)  # The inbox is not new.
    consumer = shop.consumer(inbox_class)

    def read(client, seconds):
        messages = client.consume(runner.BATCH, 0.2)
        if [message.offset() for message in messages[:2]] != [0, 1]:
            return messages
        for future in shop.kafka.admin.delete_records([TopicPartition(shop.topic, 0, 4)]).values():
            future.result(30)
        client.seek(TopicPartition(shop.topic, 0, 2))  # As if the first fetch had ended after two records.
        return [*messages[:2], *client.consume(2, 30)]

    monkeypatch.setattr(runner, "read", read)
    with running(consumer):
        shop.wait_for_position(6)
        # The consumer reports its state after the turn that has stored the position.
        wait_until(lambda: f"deleted before they were read: 2 of {shop.topic}-0" in (consumer.problem() or ""), "the report")
    assert shop.handled == [0, 1, 4, 5]


def test_recreated_topic_whose_next_record_lies_beyond_the_position_is_read_from_its_beginning(shop, running):
    shop.create()
    shop.kafka.send_raw(shop.topic, value(0))
    with running(shop.consumer()):
        shop.wait_for_position(1)
        shop.kafka.admin.delete_topics([shop.topic])[shop.topic].result(30)
        shop.create()
        shop.transact(range(1, 4))  # The position 1 is a marker of the new topic.
        wait_until(lambda: 3 in shop.handled, "the last event")
    assert shop.handled == [0, 1, 2, 3]
