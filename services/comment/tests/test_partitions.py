"""Raising BOARD_PARTITIONS while the outbox relay runs must keep each key in its partition. The tests use a real broker.

Keys are ids that encode their creation time. The history topic has one `Period(from_ms, partitions)` for each partition count,
and a key is hashed over the count of its creation time, so only newer ids use the added partitions. A new count applies
NOTICE_SECONDS after it is recorded. The default count is 3.
"""

import io
import time
from collections.abc import Iterator
from typing import Any

import pytest
from board_cli.deployment import kafka_clients
from board_cli.errors import CliError
from board_cli.running.startup import partition_recovery, partitions, prepare
from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC, TOPICS
from confluent_kafka import KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic
from django.core.management import call_command
from repeats import soak_after
from servicekit.consuming.log_ends import log_ranges, reader
from servicekit.consuming.topics import Topics
from servicekit.ids.generator import EPOCH_MS
from servicekit.outbox import refusals
from servicekit.outbox.models import OutboxEvent, RelayLease
from servicekit.outbox.partition_history import Period, partition_of
from servicekit.outbox.sending import partitioning
from servicekit.outbox.sending.relay import Relay
from servicekit.upkeep.republishing.reading import records
from tinykraft.testing import BrokerThread
from waiting import wait_until

pytestmark = [pytest.mark.ci, pytest.mark.parametrize("database", ["sqlite"], indirect=True)]


class Board:
    """The parts of the message board that matter here: a broker's topics, their set-up at start, and an outbox relay."""

    def __init__(self, servers: str, monkeypatch: pytest.MonkeyPatch) -> None:
        self.servers, self._monkeypatch, self._relay = servers, monkeypatch, Relay()
        self.admin = AdminClient({"bootstrap.servers": servers})

    def restart_relay(self) -> Relay:
        RelayLease.objects.update(expires_ms=0)
        self._relay = Relay()
        return self._relay

    def wait_for_partitions(self, topic: str, count: int) -> None:
        def present() -> int:
            found = self.admin.list_topics(timeout=30).topics
            return len(found[topic].partitions) if topic in found else 0

        wait_until(lambda: present() == count, f"{count} partitions of {topic}")

    def damage_history(self, how: str) -> None:
        """Damage the history. It is "deleted", "recreated", "emptied", "cut" at its start, or "outgrown" by an event topic."""
        topic = partitions.HISTORY_TOPIC
        if how == "outgrown":
            self.admin.create_partitions([NewPartitions(COMMENT_TOPIC, 9)])[COMMENT_TOPIC].result(30)
            self.wait_for_partitions(COMMENT_TOPIC, 9)
        elif how in ("emptied", "cut"):
            (future,) = self.admin.delete_records([TopicPartition(topic, 0, -1 if how == "emptied" else 2)]).values()
            future.result(30)
        else:
            self.admin.delete_topics([topic])[topic].result(30)
            self.wait_for_partitions(topic, 0)
        if how == "recreated":
            self.admin.create_topics([NewTopic(topic, 1, config=prepare.RETENTION_SETTINGS)])[topic].result(30)
            self.wait_for_partitions(topic, 1)

    def start(self, setting: str) -> list[str]:
        """Set up the topics as a start with this BOARD_PARTITIONS does ("" for unset), and return the messages that it prints."""
        self._monkeypatch.setenv("BOARD_PARTITIONS", setting)
        prepare.create_topics(self.servers, lambda: None, (messages := []).append, [])
        return messages

    def send(self, keys: list[str]) -> set[int]:
        """Send an event for each key, check that no key of the log is in two partitions, and return these keys' partitions."""
        OutboxEvent.objects.bulk_create(OutboxEvent(topic=COMMENT_TOPIC, key=key, value=b"{}") for key in keys)
        unsent = OutboxEvent.objects.filter(sent_at=None)
        wait_until(lambda: self._relay.drain_once() and not unsent.exists(), "all events to be sent")
        consumer, places = reader(self.servers, "test", tells_end=True), {}
        for (_, number), message in records(consumer, log_ranges(consumer, [COMMENT_TOPIC], 30)):
            assert places.setdefault(message.key().decode(), number) == number
        consumer.close()
        return {places[key] for key in keys}


@pytest.fixture
def board(database: Any, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Board]:
    monkeypatch.setattr(partitioning, "CACHE_SECONDS", 0)
    monkeypatch.setattr(partitioning, "TIMEOUT_SECONDS", 30)
    monkeypatch.setattr(refusals, "TOPIC_RETRY_SECONDS", 0)
    monkeypatch.setattr(prepare, "dead_letter_topics", list)
    # A start reads the history up to its end, which the client reports only after an empty Fetch has waited this long.
    for_consumer, short_wait = kafka_clients.for_consumer, {"fetch.wait.max.ms": 10}
    monkeypatch.setattr(kafka_clients, "for_consumer", lambda servers, own: for_consumer(servers, own) | short_wait)
    with BrokerThread() as broker:
        settings.KAFKA_BOOTSTRAP_SERVERS = broker.bootstrap_servers
        yield Board(broker.bootstrap_servers, monkeypatch)


def ids(seconds_ahead: float = 0) -> list[str]:
    """Return 200 ids that were made this far in the future. An id is milliseconds since EPOCH_MS, followed by 22 more bits."""
    made_ms = int((time.time() + seconds_ahead) * 1000) - EPOCH_MS
    return [str((made_ms << 22) + sequence) for sequence in range(200)]


@pytest.mark.full
def test_old_keys_keep_their_partition_and_new_keys_use_the_added_ones(board: Board) -> None:
    board.start("")
    first = [*ids(30), "7", "no id", str(2**63 - 1)]
    assert board.send(first) == set(range(3))
    assert "each event topic has 5 partitions" in board.start("5")
    second = ids(partitions.NOTICE_SECONDS)
    assert board.send(second) == set(range(5))
    board.start("8")
    third = ids(partitions.NOTICE_SECONDS)
    assert board.send(third) == set(range(8))
    for setting in ("", "4"):
        assert "keep their 8 partitions" in board.start(setting)[0]
    assert [period.partitions for period in partitioning.read_history()] == [5, 8]
    producer = Producer({"bootstrap.servers": board.servers})
    # A foreign record in the history topic is ignored, and `send` checks that no key has moved.
    producer.produce(partitions.HISTORY_TOPIC, b"not a period")
    assert producer.flush(30) == 0
    board.send(first + second + third)
    assert {topic.partitions for topic in Topics(board.servers, "test").describe(TOPICS).values()} == {8}


def test_relay_keeps_its_cached_history_until_the_topics_are_recreated(board: Board, monkeypatch: pytest.MonkeyPatch) -> None:
    def chosen(servers: str) -> list[int | None]:
        partitioner.refresh(Producer({"bootstrap.servers": servers}), [COMMENT_TOPIC])
        return [partitioner.choose(COMMENT_TOPIC, key.encode()) for key in keys]

    board.start("6")
    partitioner, keys = partitioning.Partitioner(), ids()
    before = chosen(board.servers)
    monkeypatch.setattr(partitioning, "HISTORY_TOPIC", "not-listed")  # The history topic now seems to be missing.
    assert chosen(board.servers) == before
    with BrokerThread() as new:
        Board(new.bootstrap_servers, monkeypatch).start("3")
        assert set(chosen(new.bootstrap_servers)) == set(range(3))


def test_interrupted_partition_increase_moves_no_key_and_the_next_start_finishes_it(board: Board) -> None:
    board.start("3")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(partitions, "record", lambda *_: None)  # The partitions are added, but their period is not recorded.
        board.start("6")
    assert board.send(old := ids()) == set(range(3))
    board.start("")
    assert board.send(old + ids(partitions.NOTICE_SECONDS)) == set(range(6))


def test_new_topics_spread_old_ids_over_all_partitions_and_an_invalid_setting_is_rejected(board: Board) -> None:
    for setting in ("2", "65", "many"):
        with pytest.raises(CliError, match="BOARD_PARTITIONS must be a whole number from 3 to 64"):
            board.start(setting)
    board.start("6")
    assert board.send(ids(-86_400)) == set(range(6))


@pytest.mark.full
@pytest.mark.parametrize("how", soak_after(1, ["cut", "deleted", "recreated", "emptied", "outgrown"]))
def test_without_the_whole_history_nothing_is_sent_until_it_is_reconstructed(board: Board, how: str, monkeypatch: Any) -> None:
    keys = ["7", "no id"]
    for setting in ("3", "5", "7"):
        board.start(setting)
        keys += ids(0 if setting == "3" else partitions.NOTICE_SECONDS)[:40]
        board.send(keys)
    assert not partitions.problem(board.servers)
    producer = Producer({"bootstrap.servers": board.servers})
    # A republish writes its start mark to every partition under one key. That must not confuse the reconstruction.
    for number in range(7):
        producer.produce(ARTICLE_TOPIC, b'{"type": "log.republish-began"}', b"article", number)
    assert producer.flush(30) == 0
    # With a damaged history, the start fails and the relay holds events back.
    board.damage_history(how)

    relay = board.restart_relay()
    waiting = OutboxEvent.objects.create(topic=COMMENT_TOPIC, key=keys[-1], value=b"{}")
    with pytest.raises(CliError, match="BOARD_RECOVER_PARTITIONS=1"):
        board.start("7")
    relay.drain_once()
    waiting.refresh_from_db()
    assert waiting.sent_at is None and "partition-history is missing" in relay.problem()
    assert partitions.problem(board.servers) == partitions.LOST

    # Recovery reconstructs the history from where the keys are in the log.
    monkeypatch.setenv("BOARD_RECOVER_PARTITIONS", "1")
    assert "no key moves" in board.start("")[0]
    board.send(keys)
    assert relay.problem() is None and not partitions.problem(board.servers)
    assert len(board.send(ids(2 * partitions.NOTICE_SECONDS))) == (9 if how == "outgrown" else 7)


def test_republish_check_reports_events_that_wait_for_the_missing_history_topic(
    board: Board, monkeypatch: pytest.MonkeyPatch
) -> None:
    board.start("6")
    monkeypatch.setattr(partitioning, "HISTORY_TOPIC", "not-listed")
    OutboxEvent.objects.create(topic=COMMENT_TOPIC, key=ids()[0], value=b"{}")
    board.restart_relay().drain_once()
    call_command("republish", "--check", "--json", stdout=(output := io.StringIO()))
    assert "1 refused by comment-topic: the topic partition-history is missing" in output.getvalue()


def test_precreated_empty_topics_get_a_history_and_other_projects_need_none(board: Board, settings: Any) -> None:
    for future in board.admin.create_topics([NewTopic(name, 6, config=prepare.RETENTION_SETTINGS) for name in TOPICS]).values():
        future.result(30)
    board.wait_for_partitions(COMMENT_TOPIC, 6)
    producer = Producer({"bootstrap.servers": board.servers})
    with pytest.raises(KafkaException, match="partition-history is missing"):
        partitioning.Partitioner().refresh(producer, [COMMENT_TOPIC])
    # Another project that uses the outbox lacks this setting, and needs no history.
    del settings.OUTBOX_NEEDS_PARTITION_HISTORY
    (other := partitioning.Partitioner()).refresh(producer, [COMMENT_TOPIC])
    assert {other.choose(COMMENT_TOPIC, key.encode()) for key in ids()} == set(range(3))
    board.start("")
    assert board.send(ids(-86_400)) == set(range(6))


def test_partitioner_does_not_fall_back_to_the_clients_choice_for_an_unlisted_topic(board: Board) -> None:
    partitioner = partitioning.Partitioner()
    partitioner.refresh(Producer({"bootstrap.servers": board.servers}), [COMMENT_TOPIC])
    # No such partition exists, so sending fails and is retried.
    assert partitioner.choose(COMMENT_TOPIC, b"7") > partitions.MAXIMUM
    board.start("6")
    assert board.send(ids()) == set(range(6))


def test_a_reconstruction_keeps_every_key_except_those_that_a_foreign_producer_has_misplaced(database: Any) -> None:
    now_ms = int(time.time() * 1000)
    lost = [Period(now_ms - 600_000, 6), Period(now_ms - 300_000, 12), Period(now_ms - 100_000, 13)]
    keys = [b"no id", b"9" * 19, *(ids(-seconds)[seconds % 200].encode() for seconds in range(900))]
    placed = [(key, partition_of(key, lost, 3)) for key in keys]
    # The two extra (key, partition) pairs fit no history.
    best = partition_recovery.reconstruct([*placed, (keys[-1], 12), (b"foreign", 11)], {COMMENT_TOPIC: 13})
    assert [(key, partition_of(key, best.periods, 3)) for key in keys] == placed
    assert best.misplaced == 2 and best.periods[0].from_ms == 0
