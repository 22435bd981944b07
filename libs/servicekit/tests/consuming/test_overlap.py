"""Tests the inbox and a projection on real brokers whose log goes back, and then gets other records at the same offsets.

A test copies a broker's directory, and lets two histories continue from that copy. The consumers read the lost history, and then
the broker starts on the other one. So its log has grown again before any consumer can look at it.
"""

import json
import logging
import shutil
import threading
import time
import zlib
from collections import Counter
from contextlib import ExitStack, contextmanager
from datetime import datetime, timedelta
from types import SimpleNamespace

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from django.core.management import call_command
from django.db import connection
from peers.apache_kafka import ApacheKafka
from peers.fixtures import jars  # noqa: F401 - the fixture kafka_jars
from servicekit.consuming import overlap
from servicekit.consuming.last_records import LastRecord, to_text
from servicekit.consuming.overlap import Overlap
from servicekit.consuming.progress import FROZEN_SECONDS
from servicekit.consuming.replaying import NoRecord, read_record
from servicekit.consuming.runner import BATCH, GroupConsumer
from servicekit.inbox import decoders, positions
from servicekit.inbox.handling import Inbox
from servicekit.inbox.models import ConsumedEvent, ConsumedPosition
from servicekit.inbox.starting import StartingPositions
from servicekit.projections import rebuild
from servicekit.projections.store import Change
from tinykraft.testing import BrokerProcess
from waiting import wait_until

pytestmark = [
    pytest.mark.full,
    pytest.mark.usefixtures("database"),
    pytest.mark.parametrize("database", ["sqlite"], indirect=True),
]
QUICK_GROUPS = {"group.initial.rebalance.delay.ms": "0", "group.min.session.timeout.ms": "1000"}
# A copy of a broker may list a member that has left since, and the group waits for its session to end.
QUICK_CLIENT = {"fetch.wait.max.ms": 50, "session.timeout.ms": 6000, "heartbeat.interval.ms": 500}
WAIT_SECONDS = 45


def names(prefix, count):
    return [f"{prefix}{number}" for number in range(count)]


def value(topic, name):
    return json.dumps({"specversion": "1.0", "id": f"{topic}/{name}", "source": "shop", "type": "placed"})


class Broker:
    """One broker whose directory can be saved and restored. Its topics have one partition."""

    def __init__(self, servers, data, start, stop, copies):
        self.servers, self._data, self._start, self._stop, self._copies = servers, data, start, stop, copies

    def restart(self, *, save=None, restore=None):
        self._stop()
        if save:
            shutil.copytree(self._data, self._copies / save, copy_function=copy_sparsely)
        if restore:
            shutil.rmtree(self._data)
            shutil.copytree(self._copies / restore, self._data, copy_function=copy_sparsely)
        self._start()

    def create(self, *topics, **config):
        admin = AdminClient({"bootstrap.servers": self.servers})
        for future in admin.create_topics([NewTopic(topic, 1, config=config) for topic in topics]).values():
            future.result(WAIT_SECONDS)

    def send(self, topic, events, *, age=timedelta(), key=None, in_transaction=False):
        settings = {"transactional.id": topic} if in_transaction else {"enable.idempotence": True}
        producer = Producer({"bootstrap.servers": self.servers, "log_level": 0, **settings})
        producer.list_topics(topic, timeout=WAIT_SECONDS)
        if in_transaction:
            producer.init_transactions(WAIT_SECONDS)
            producer.begin_transaction()
        for name in events:
            producer.produce(topic, value(topic, name), key or name, timestamp=int((time.time() - age.total_seconds()) * 1000))
        assert producer.flush(WAIT_SECONDS) == 0
        if in_transaction:
            producer.commit_transaction(WAIT_SECONDS)

    def trim(self, topic, before):
        admin = AdminClient({"bootstrap.servers": self.servers})
        for future in admin.delete_records([TopicPartition(topic, 0, before)]).values():
            future.result(WAIT_SECONDS)


def copy_sparsely(source, target):
    """Apache Kafka's index files have 10 MB each, nearly all of them zeros."""
    with open(source, "rb") as reading, open(target, "wb") as writing:
        content = reading.read()
        writing.write(content.rstrip(b"\0"))
        writing.truncate(len(content))


@pytest.fixture
def ours(tmp_path):
    with BrokerProcess(QUICK_GROUPS | {"log.cleaner.backoff.ms": "50"}) as process:
        yield Broker(process.bootstrap_servers, process.data, process.start, process.stop, tmp_path)


@pytest.fixture
def apache_kafka(kafka_jars, tmp_path):
    few_partitions = {"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}
    with ApacheKafka(overrides=QUICK_GROUPS | few_partitions) as kafka:

        def start():
            kafka.start()
            kafka.wait_ready()

        yield Broker(kafka.bootstrap_servers, kafka.data_directory(), start, kafka.stop, tmp_path)


class Shop:
    """An inbox that lists the events that it handles."""

    def __init__(self, broker, topics, start=None):
        self._broker, self._topics, self._start = broker, topics, start
        self.handled = []
        self.before = lambda event: None  # Called at the start of each handler.

    def consumer(self):
        def handle(event):
            self.before(event)
            self.handled.append((event.topic, event.subject))

        inbox = Inbox({"placed": [handle]})
        inbox.store = StartingPositions(inbox.store, self._broker.servers, self._topics, self._start)
        return GroupConsumer(self._broker.servers, "shop", self._topics, inbox, QUICK_CLIENT)

    def wait_for(self, **expected):
        def of(topic):
            return [name for source, name in self.handled if source == topic]

        wait_until(lambda: all(events[-1] in of(topic) for topic, events in expected.items()), "the last events", WAIT_SECONDS)
        assert {topic: of(topic) for topic in expected} == expected


class Listing:
    """A projection with a document for each topic, which lists its events. So it shows a lost event, and a repeated one."""

    types = ("placed",)

    def __init__(self, store):
        self.store = store

    def _id(self, topic):
        return str(zlib.crc32(topic.encode()))

    def apply(self, step, envelope):
        def decide(document):
            return Change({"events": [*(document or {}).get("events", []), envelope.subject]})

        self.store.apply(step, "topic", self._id(step.topic), decide, 0)

    def wait_for(self, **expected):
        ids, documents = list(map(self._id, expected)), [{"events": events} for events in expected.values()]
        wait_until(lambda: self.store.documents("topic", ids) == documents, "the log's events", WAIT_SECONDS)


def changes(caplog):
    """Count how often a change of each topic's log was logged."""
    errors = [record.getMessage() for record in caplog.records if record.levelno == logging.ERROR]
    return Counter(text.split()[3].removesuffix("-0") for text in errors if "has changed below the position" in text)


@contextmanager
def changing_log(broker, *, write_kept, write_lost, later_epoch=None):
    """Let the broker have the lost history within the block, and the kept one after it."""
    broker.restart(save="common")
    if later_epoch == "kept":
        broker.restart()
    write_kept()
    broker.restart(save="kept", restore="common")
    if later_epoch == "lost":
        broker.restart()
    write_lost()
    yield
    broker.restart(restore="kept")


@pytest.mark.full
def test_inbox_handles_all_new_events_at_offsets_that_it_had_passed(ours, running, caplog):
    shop = Shop(ours, ["orders"])
    ours.create("orders")
    ours.send("orders", ["first"])
    ours.restart(save="old")
    ours.send("orders", names("lost", 20))
    with running(shop.consumer()):
        shop.wait_for(orders=["first", *names("lost", 20)])
    ours.restart(restore="old")
    ours.send("orders", names("new", 30))
    with running(shop.consumer()):
        shop.wait_for(orders=["first", *names("lost", 20), *names("new", 30)])
    assert changes(caplog) == {"orders": 1}


@pytest.mark.parametrize(
    ("kind", "keeps_running", "later_epoch"),
    [
        ("ours", False, None),
        ("ours", True, None),
        ("ours", True, "kept"),
        ("ours", True, "lost"),
        ("apache_kafka", True, None),
        pytest.param("apache_kafka", False, None, marks=pytest.mark.soak),
        pytest.param("apache_kafka", True, "kept", marks=pytest.mark.soak),
        pytest.param("apache_kafka", True, "lost", marks=pytest.mark.soak),
    ],
)
def test_inbox_misses_nothing_and_projection_equals_the_log(
    request, store, running, caplog, monkeypatch, *, kind, keeps_running, later_epoch
):
    """The topics are named after where the kept log ends, or what it has at the offset of the last lost record."""
    monkeypatch.setattr(rebuild, "CHECK_SECONDS", 0.1)
    broker = request.getfixturevalue(kind)
    counts = {"below": 2, "just_below": 4, "at": 5, "above": 9, "marker": 4}
    kept = {topic: names("new", count) for topic, count in counts.items()}
    topics = [*kept, "intact"]
    broker.create(*topics)
    for topic in topics:
        broker.send(topic, ["first"])
    shop, listing = Shop(broker, topics), Listing(store)

    def write_kept():
        for topic, events in kept.items():
            # The marker's timestamp must follow the consumers' reading, as it does when a log really goes back.
            if topic != "marker":
                broker.send(topic, events)

    def write_lost():
        for topic in kept:
            broker.send(topic, names("lost", 5))

    def workers():
        renewal = rebuild.Renewal(broker.servers, SimpleNamespace(topics=topics, into=Listing), store)
        return running(shop.consumer(), GroupConsumer(broker.servers, "listing", topics, listing, QUICK_CLIENT), renewal)

    with ExitStack() as stack:
        with changing_log(broker, write_kept=write_kept, write_lost=write_lost, later_epoch=later_epoch):
            stack.enter_context(workers())
            lost = {topic: ["first", *names("lost", 5)] for topic in kept}
            shop.wait_for(**lost, intact=["first"])
            listing.wait_for(**lost, intact=["first"])
            if not keeps_running:
                stack.close()
        broker.send("marker", kept["marker"], in_transaction=True)
        broker.send("intact", ["second"])
        if not keeps_running:
            stack.enter_context(workers())
        shop.wait_for(**{topic: lost[topic] + kept[topic] for topic in kept}, intact=["first", "second"])
        listing.wait_for(**{topic: ["first", *kept[topic]] for topic in kept}, intact=["first", "second"])
    # The projection's rebuild may replace a position before its consumer has looked at it.
    assert changes(caplog).keys() == kept.keys()
    assert max(changes(caplog).values()) <= 2


def test_records_of_both_logs_in_the_queue_of_a_busy_consumer_hide_no_change(ours, running, caplog):
    """While a handler waits, the client fetches the rest of the lost log, and then what follows it in the kept one."""
    shop = Shop(ours, ["orders"])
    ours.create("orders")
    ours.send("orders", ["first"])
    is_busy, may_go_on = threading.Event(), threading.Event()
    shop.before = lambda event: (is_busy.set(), may_go_on.wait(WAIT_SECONDS))

    def write_kept():
        ours.send("orders", names("new", 30))

    with ExitStack() as stack:
        with changing_log(ours, write_kept=write_kept, write_lost=lambda: None):
            stack.enter_context(running(shop.consumer()))
            stack.callback(may_go_on.set)
            assert is_busy.wait(WAIT_SECONDS)
            ours.send("orders", names("lost", 20))
        may_go_on.set()
        shop.wait_for(orders=["first", *names("new", 30)])


@pytest.mark.parametrize(("pause_seconds", "count"), [(FROZEN_SECONDS + 1, 1), (FROZEN_SECONDS / 50, 0)])
def test_consumer_in_a_backlog_checks_the_log_after_a_pause_but_not_for_slow_handlers(
    ours, running, monkeypatch, pause_seconds, count
):
    """A suspended process sees no connection error, only a later time. Here the clock moves only in handlers."""
    events, clock, checked = names("event", 3 * BATCH), [time.time()], []
    ours.create("orders")
    ours.send("orders", events)
    monkeypatch.setattr(time, "time", lambda: clock[0])
    check = Overlap._check_record
    monkeypatch.setattr(Overlap, "_check_record", lambda *arguments: checked.append(check(*arguments)))
    shop = Shop(ours, ["orders"])

    def take_time(event):
        if not count or event.subject == events[BATCH + 1]:
            clock[0] += pause_seconds

    shop.before = take_time
    with running(shop.consumer()):
        shop.wait_for(orders=events)
    assert len(checked) == count


def test_inbox_goes_back_no_further_than_its_ids_and_its_start(ours, running, caplog):
    """`aged` has events whose ids were pruned. The inbox began at the end of `joined`, and never handled what was there."""
    ours.create("aged", "joined", **{"retention.ms": "-1"})
    ours.send("aged", names("ancient", 3), age=timedelta(days=40))
    ours.send("aged", ["recent"], age=timedelta(days=20))
    ours.send("joined", names("history", 3))
    ours.restart(save="old")
    ours.send("aged", names("lost", 3))
    ours.send("joined", names("lost", 3))
    aged, joined = Shop(ours, ["aged"]), Shop(ours, ["joined"], "latest")
    with running(aged.consumer()):
        aged.wait_for(aged=[*names("ancient", 3), "recent", *names("lost", 3)])
    with running(joined.consumer()):
        wait_until(ConsumedPosition.objects.filter(topic="joined").exclude(last_record="").exists, "the record before the end")
    assert ConsumedEvent.objects.filter(event_id__contains="ancient").delete()[0] == 3
    position = ConsumedPosition.objects.get(topic="aged")
    position.last_record = position.last_record.rpartition(":")[0] + ":0"  # The inbox has been reading this topic for long.
    position.save()
    ours.restart(restore="old")
    ours.send("aged", names("new", 5))
    ours.send("joined", names("new", 5))
    with running(aged.consumer()):
        aged.wait_for(aged=[*names("ancient", 3), "recent", *names("lost", 3), *names("new", 5)])
    with running(joined.consumer()):
        joined.wait_for(joined=names("new", 5))


def test_records_without_ids_are_neither_repeated_nor_taken_for_the_lost_ones(ours, running, monkeypatch):
    """The lost and the new record differ only in their timestamps."""
    monkeypatch.setattr(decoders, "_decoders", {})
    decoders.decodes("orders")(lambda record: record.event("placed", {}))
    shop = Shop(ours, ["orders"])
    ours.create("orders")
    ours.send("orders", ["first"])
    ours.restart(save="old")
    ours.send("orders", ["same"])
    with running(shop.consumer()):
        shop.wait_for(orders=["first", "same"])
    ours.restart(restore="old")
    ours.send("orders", ["same", "last"])
    with running(shop.consumer()):
        shop.wait_for(orders=["first", "same", "same", "last"])


@pytest.mark.full
def test_last_record_that_was_trimmed_or_compacted_is_no_change(ours, running, caplog):
    topics = ["trimmed", "compacted", "transacted"]
    ours.create("trimmed", "transacted")
    ours.create("compacted", **{"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"})
    for topic in topics:
        ours.send(topic, ["a", "b"], in_transaction=topic == "transacted")
    shop = Shop(ours, topics)
    with running(shop.consumer()):
        shop.wait_for(**{topic: ["a", "b"] for topic in topics})
    ours.trim("trimmed", 2)
    ours.send("compacted", ["successor"], key="b")

    def is_compacted():
        ours.send("compacted", ["filler"])
        try:
            read_record(ours.servers, "compacted", 0, 1)
        except NoRecord:
            return True
        return False

    wait_until(is_compacted, "the compaction")
    for topic in topics:
        ours.send(topic, ["c"])
    with running(consumer := shop.consumer()):
        shop.wait_for(trimmed=["a", "b", "c"], transacted=["a", "b", "c"], compacted=["a", "b", "b", "filler", "c"])
        wait_until(lambda: consumer.problem() is None, "no problem")
    assert not changes(caplog)


def test_positions_of_the_earlier_release_get_their_last_record(ours, running, caplog):
    """That release also moves a position without its last record, when its worker runs beside a newer one."""
    shop = Shop(ours, ["orders"])
    ours.create("orders")
    ours.send("orders", names("old", 2))
    ours.restart(save="old")
    ours.send("orders", names("lost", 4))
    call_command("migrate", "servicekit_inbox", "0003", verbosity=0)
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO consumed_position (topic, partition, next) VALUES ('orders', 0, 3)")
    call_command("migrate", "servicekit_inbox", verbosity=0)
    with running(shop.consumer()):
        shop.wait_for(orders=["lost1", "lost2", "lost3"])
    ours.send("orders", ["handled by the earlier release"])
    ConsumedPosition.objects.update(next=7)
    with running(shop.consumer()):
        wait_until(ConsumedPosition.objects.filter(last_record__startswith="7:6:").exists, "the last record")
    assert not changes(caplog)
    ours.restart(restore="old")
    ours.send("orders", names("new", 8))
    with running(shop.consumer()):
        shop.wait_for(orders=["lost1", "lost2", "lost3", *names("new", 8)])


def pretend_that_the_inbox_began_long_ago():
    for position in ConsumedPosition.objects.all():
        position.last_record = to_text(LastRecord.parse(position.last_record)._replace(origin_ms=0))
        position.save()


def test_a_second_loss_does_not_go_back_to_events_whose_ids_have_expired_since_the_first(ours, running, monkeypatch):
    class InTenDays(datetime):
        @classmethod
        def now(cls, tz=None):
            return datetime.now(tz) + timedelta(days=10)

    ours.create("orders", **{"retention.ms": "-1"})
    ours.send("orders", ["ancient"], age=timedelta(days=40))
    ours.send("orders", ["aging"], age=timedelta(days=25))
    ours.send("orders", ["today"])
    ours.restart(save="old")
    shop, handled = Shop(ours, ["orders"]), ["ancient", "aging", "today"]

    def handle(name):
        ours.send("orders", [name])
        handled.append(name)
        with running(shop.consumer()):
            shop.wait_for(orders=handled)

    handle("lost")
    pretend_that_the_inbox_began_long_ago()
    ours.restart(restore="old")
    handle("lost too")
    monkeypatch.setattr(positions, "datetime", InTenDays)
    assert ConsumedEvent.objects.filter(event_id__in=["orders/ancient", "orders/aging"]).delete()[0] == 2
    ours.restart(restore="old")
    handle("new")


def test_a_backdated_last_record_does_not_lead_back_to_events_whose_ids_have_expired(ours, running):
    ours.create("orders", **{"retention.ms": "-1"})
    ours.send("orders", ["ancient"], age=timedelta(days=40))
    ours.restart(save="old")
    ours.send("orders", ["backdated"], age=timedelta(days=90))
    shop = Shop(ours, ["orders"])
    with running(shop.consumer()):
        shop.wait_for(orders=["ancient", "backdated"])
    pretend_that_the_inbox_began_long_ago()
    assert ConsumedEvent.objects.filter(event_id="orders/ancient").delete()[0] == 1
    ours.restart(restore="old")
    ours.send("orders", ["new"])
    with running(shop.consumer()):
        shop.wait_for(orders=["ancient", "backdated", "new"])


def test_a_trimmed_last_record_skips_nothing_and_takes_no_request(ours, running, monkeypatch):
    monkeypatch.setitem(QUICK_CLIENT, "auto.offset.reset", "latest")
    ours.create("orders")
    ours.send("orders", ["a", "b"])
    shop = Shop(ours, ["orders"])
    with running(shop.consumer()):
        shop.wait_for(orders=["a", "b"])
    ours.trim("orders", 2)
    ours.send("orders", ["c", "d"])
    monkeypatch.setattr(overlap.Topics, "offsets_at", None)
    with running(shop.consumer()):
        shop.wait_for(orders=["a", "b", "c", "d"])


def test_the_time_of_the_reading_is_not_before_that_of_a_producer_whose_clock_is_ahead():
    """Otherwise its record would pass for a new one once compaction has removed the last record."""

    def record(offset, timestamp_ms):
        fields = {"offset": offset, "timestamp": (1, timestamp_ms), "leader_epoch": 0, "key": b"", "value": b""}
        return SimpleNamespace(**{name: lambda value=value: value for name, value in fields.items()})

    ahead_ms = int(time.time() * 1000) + 60_000
    assert LastRecord.unread(0).after(record(0, ahead_ms)).after(record(1, 0)).seen_ms == ahead_ms
