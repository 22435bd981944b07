"""Tests where the inbox begins (INBOX_START), and `manage.py inbox_positions`, on a real broker.

The topic has two partitions. Partition 0 has the events 0 to 4, each at that many hours after NOON, and partition 1 has event 10.
A position is the next offset to read, which the inbox stores in its database.
"""

import io
import json
from datetime import UTC, datetime, timedelta

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import NewPartitions
from django.core.exceptions import ImproperlyConfigured
from django.core.management import CommandError, call_command
from servicekit.consuming import topics
from servicekit.consuming.positions import DependencyDown
from servicekit.inbox import handles, handling, starting
from servicekit.inbox.handling import make_consumer
from servicekit.inbox.models import ConsumedPosition
from waiting import wait_until

pytestmark = [pytest.mark.ci, pytest.mark.usefixtures("database")]
on_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
NOON = (datetime.now(UTC) - timedelta(days=1)).replace(hour=12, minute=0, second=0, microsecond=0)


class Shop:
    def __init__(self, kafka, name):
        self.kafka, self.topic, self.handled = kafka, name, []
        self._producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "linger.ms": 0})

    def send(self, number, partition=0, topic=None):
        event = json.dumps({"specversion": "1.0", "id": str(number), "source": "shop", "type": "placed"})
        timestamp = int((NOON + timedelta(hours=number % 10)).timestamp() * 1000)
        self._producer.list_topics(topic or self.topic, timeout=30)
        self._producer.produce(topic or self.topic, event, partition=partition, timestamp=timestamp)
        assert self._producer.flush(30) == 0

    def handle(self, event):
        self.handled.append(int(event.id))

    def positions(self):
        return [row.next for row in ConsumedPosition.objects.filter(topic=self.topic).order_by("partition")]

    def wait_for(self, *positions):
        wait_until(lambda: self.positions() == list(positions), f"the positions {positions}")


@pytest.fixture
def shop(kafka, name, settings, monkeypatch):
    settings.KAFKA_BOOTSTRAP_SERVERS, settings.INBOX_GROUP, settings.KAFKA_FETCH_WAIT_MS = kafka.bootstrap_servers, name, 20
    monkeypatch.setattr(handling, "_handlers", {})
    kafka.create(name, partitions=2)
    shop = Shop(kafka, name)
    handles("placed", topic=name)(shop.handle)
    for number in range(5):
        shop.send(number)
    shop.send(10, partition=1)
    return shop


def command(*arguments):
    call_command("inbox_positions", *arguments, stdout=(out := io.StringIO()))
    return [" ".join(line.split()) for line in out.getvalue().splitlines()]


@pytest.mark.full
@on_sqlite
@pytest.mark.parametrize(
    ("start", "expected"),
    [
        ("earliest", [0, 1, 2, 3, 4, 10]),
        ("committed", [3, 4, 10]),
        (NOON + timedelta(minutes=90), [2, 3, 4]),
        ((NOON + timedelta(hours=4)).isoformat(), [4]),
        ("Latest", []),
    ],
    ids=["earliest", "committed", "datetime", "text", "latest"],
)
def test_the_setting_says_where_a_new_topic_begins(shop, running, settings, caplog, start, expected):
    settings.INBOX_START = start
    shop.kafka.commit(shop.topic, {(shop.topic, 0): 3})
    with running(make_consumer()):
        shop.wait_for(5, 1)
    assert sorted(shop.handled) == expected
    assert (f"has no committed offset in {shop.topic}-1," in caplog.text) == (start == "committed")


@on_sqlite
def test_committed_offsets_without_a_position_are_refused_and_stay(shop, running, settings):
    shop.kafka.commit(shop.topic, {(shop.topic, 0): 3})
    with running(consumer := make_consumer()):
        wait_until(lambda: "Set INBOX_START" in (consumer.problem() or ""), "the refusal")
    assert f"has committed offsets ({shop.topic}-0 at 3)" in consumer.problem()
    assert (shop.handled, shop.positions(), shop.kafka.committed(shop.topic)) == ([], [], {(shop.topic, 0): 3})
    settings.INBOX_START = {shop.topic: "committed"}
    with running(make_consumer()):
        shop.wait_for(5, 1)
    assert sorted(shop.handled) == [3, 4, 10]


@pytest.mark.full
def test_latest_skips_nothing_that_comes_after_the_first_start(shop, running, settings):
    """Neither a restart, nor an added partition, nor a topic that appears later begins at the end."""
    settings.INBOX_START, later_topic = "latest", f"{shop.topic}-later"
    settings.INBOX_NEEDS_ALL_TOPICS = False
    handles("placed", topic=later_topic)(shop.handle)
    with running(make_consumer()):
        wait_until(lambda: len(shop.kafka.committed(shop.topic)) == 2, "the assignment")
    assert shop.positions() == [5, 1]
    shop.kafka.admin.create_partitions([NewPartitions(shop.topic, 3)])[shop.topic].result(30)
    shop.send(5)
    shop.send(20, partition=2)
    with running(make_consumer()):
        shop.wait_for(6, 1, 1)
        shop.kafka.create(later_topic, partitions=1)
        shop.send(30, topic=later_topic)
        wait_until(lambda: 30 in shop.handled, "the event of the later topic")
    assert sorted(shop.handled) == [5, 20, 30]


@on_sqlite
@pytest.mark.parametrize("form", ["{}-later", "^{}-l.*"])
def test_latest_skips_nothing_of_a_topic_that_appears_while_the_worker_is_down(shop, form):
    def start():
        store = starting.StartingPositions(
            handling.make_inbox().store, shop.kafka.bootstrap_servers, [form.format(shop.topic)], "latest"
        )
        store.adopt()
        return store

    start()
    shop.kafka.create(later_topic := f"{shop.topic}-later", partitions=2)
    for partition in (0, 1):
        shop.send(30, partition, later_topic)
    assert start().begin([(later_topic, 0), (later_topic, 1)]) == {(later_topic, 0): 0, (later_topic, 1): 0}


@on_sqlite
def test_latest_holds_for_the_other_partitions_if_one_is_moved_before_the_first_start(shop, settings):
    settings.INBOX_START = "latest"
    command("--to", "2", "--topic", f"{shop.topic}:0", "--execute")
    assert shop.positions() == [2, 1]


@pytest.mark.full
@on_sqlite
@pytest.mark.parametrize("start", ["committed", "latest", NOON, None], ids=["committed", "latest", "time", "default"])
def test_no_position_is_stored_while_the_start_is_unknown(monkeypatch, start):
    monkeypatch.setattr(topics, "TIMEOUT_SECONDS", 0.1)
    monkeypatch.setattr(starting, "COMMITTED_TIMEOUT_SECONDS", 0.1)
    store = starting.StartingPositions(handling.Inbox({}).store, "127.0.0.1:9", ["orders"], start)
    with pytest.raises(DependencyDown, match="no broker tells the offsets for INBOX_START"):
        store.adopt() if start == "latest" else store.begin([("orders", 0)])
    assert not ConsumedPosition.objects.exists()


@on_sqlite
@pytest.mark.parametrize(
    ("start", "message"),
    [("newest", "it must be earliest, committed, latest"), ("2999-01-01", "future"), ({"shp": "latest"}, "names shp")],
)
def test_a_wrong_setting_is_refused(shop, settings, start, message):
    settings.INBOX_START = start
    with pytest.raises(ImproperlyConfigured, match=f"INBOX_START.*{message}"):
        make_consumer()


@on_sqlite
def test_a_time_without_a_zone_is_in_the_projects(settings):
    settings.TIME_ZONE = "Asia/Seoul"
    assert starting.parse_start("2026-03-01 09:00") == starting.parse_start("2026-03-01t00:00z")


@on_sqlite
def test_the_command_lists_and_previews_without_a_change(shop):
    shop.kafka.commit(shop.topic, {(shop.topic, 0): 3})
    title = "TOPIC PARTITION LOG START LOG END POSITION"
    assert command() == [f"{title} COMMITTED", f"{shop.topic} 0 0 5 - 3", f"{shop.topic} 1 0 1 - -"]
    assert command("--to", "committed") == [
        f"{title} NEW POSITION",
        f"{shop.topic} 0 0 5 - 3 (skips 3 offsets)",
        f"{shop.topic} 1 0 1 - unchanged, because the group has no committed offset",
        "This is a preview. Add --execute to move them.",
    ]
    assert shop.positions() == []


@pytest.mark.full
def test_a_running_worker_follows_a_move_and_repeats_no_event(shop, running):
    assert command("--to", "latest", "--execute")[-1] == "moved positions: 2"
    with running(make_consumer()):
        shop.send(5)
        shop.wait_for(6, 1)
        *_, row, note, _ = command("--to", "3", "--topic", f"{shop.topic}:0", "--execute")
        wait_until(lambda: 4 in shop.handled, "the skipped events")
        shop.wait_for(6, 1)
    assert row.endswith("6 3 (reads 3 offsets again)") and "dropped as duplicates" in note
    assert shop.handled == [5, 3, 4]


@on_sqlite
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--execute"], "needs --to"),
        (["--to", "3"], "belongs to one partition"),
        (["--to", "soon"], "it must be earliest"),
        (["--to", "6", "--topic", "TOPIC:0"], "choose one from 0 to 5"),
        (["--to", "latest", "--topic", "TOPIC:2"], "does not read .*:2; it reads .*:0 to .*:1"),
    ],
)
def test_the_command_explains_a_mistake(shop, arguments, message):
    with pytest.raises(CommandError, match=message):
        command(*(argument.replace("TOPIC", shop.topic) for argument in arguments), "--execute")
    assert shop.positions() == []
