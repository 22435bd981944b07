"""Tests replaying one record after it has become a dead letter, on a real broker. The group's offsets must not change.

A dead letter is a copy of a record that the consumer could not process, in a separate topic. `replay(servers, projection, topic,
partition, offset)` reads the original record and applies it once more.

`consumer` fills `diary` from `topic`.
"""

from unittest.mock import MagicMock, Mock

import pytest
from confluent_kafka import KafkaError, Message
from event_histories import History
from servicekit.consuming import replaying
from servicekit.consuming.dead_letters import Failure, dead_letter_topic
from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.replaying import NoRecord, StillFails, replay
from servicekit.envelope import Envelope, encode
from servicekit.inbox import Record, handling, letter_rows
from servicekit.inbox.letters import replay as replay_row
from waiting import wait_until


@pytest.fixture(autouse=True)
def long_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    """Allow for a slow machine. The one test of a timeout sets its own."""
    monkeypatch.setattr("servicekit.consuming.replaying.TIMEOUT_SECONDS", 60.0)


def broken(envelope: Envelope) -> None:
    raise ValueError("something is broken")


def letters(kafka, name: str) -> int:
    """Return the number of dead letters of the test's topic and group."""
    return sum(kafka.ends(dead_letter_topic(name, name)).values())


def place_of(kafka, name: str) -> int:
    """Return the number of the one partition that has records."""
    return next(number for (_, number), end in kafka.ends(name).items() if end)


@pytest.mark.ci
def test_replay_applies_the_record_once_the_failure_is_fixed(kafka, name, topic, diary, consumer, running) -> None:
    history = History("100")
    first, second = history.create(), history.like()
    with running(consumer):
        diary.before = broken
        kafka.send(topic, first)
        wait_until(lambda: letters(kafka, name) == 1, "a dead letter")
        partition = place_of(kafka, name)
        with pytest.raises(StillFails, match="something is broken"):
            replay(kafka.bootstrap_servers, diary, topic, partition, 0)
        assert diary.events("100") == []
        diary.before = lambda envelope: None
        assert replay(kafka.bootstrap_servers, diary, topic, partition, 0) == first
        assert diary.events("100") == [first.id]
        # The group continues where it was.
        kafka.send(topic, second)
        wait_until(lambda: diary.events("100") == [first.id, second.id], "the next event")
        assert diary.taken(topic) == 2
    assert letters(kafka, name) == 1
    assert kafka.committed(name)[topic, partition] == 2


def test_replay_of_an_unreadable_record_fails_again(kafka, topic, diary) -> None:
    kafka.send_raw(topic, b"no event", partition=1)
    with pytest.raises(StillFails, match="it is not JSON"):
        replay(kafka.bootstrap_servers, diary, topic, 1, 0)


@pytest.mark.parametrize("offset", [1, 7])
def test_replay_of_a_missing_offset_raises_no_record(kafka, topic, diary, offset: int) -> None:
    kafka.send_raw(topic, b"no event", partition=1)
    with pytest.raises(NoRecord, match=f"{topic}-1"):
        replay(kafka.bootstrap_servers, diary, topic, 1, offset)


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_letter_is_not_replayed_as_another_record_that_has_its_offset_now(kafka, topic, database, settings, monkeypatch) -> None:
    settings.KAFKA_BOOTSTRAP_SERVERS = kafka.bootstrap_servers
    monkeypatch.setattr(handling, "_handlers", {})
    handling.handles("joined", topic=topic)(print)
    kafka.send_raw(topic, b"no event", partition=1)
    timestamp_ms = replaying.read_record(kafka.bootstrap_servers, topic, 1, 0).timestamp()[1]

    def replay_letter(original_ms: int) -> None:
        """The letter has no copy of its event, so the inbox reads that from the log."""
        record = Record(topic, None, partition=1, timestamp_ms=original_ms)
        letter_rows.store(handling.make_inbox().group_id, record, Failure(""), is_whole=False)
        replay_row(letter_rows.open_letters().last())

    with pytest.raises(NoRecord, match="another record"):
        replay_letter(timestamp_ms - 1)
    with pytest.raises(StillFails, match="it is not JSON"):
        replay_letter(timestamp_ms)


def test_replay_from_a_missing_partition_raises_no_record(kafka, topic, diary) -> None:
    with pytest.raises(NoRecord, match=f"{topic} has no partition 2747"):
        replay(kafka.bootstrap_servers, diary, topic, 2747, 0)


def test_replay_without_a_broker_raises_dependency_down(topic, diary, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("servicekit.consuming.replaying.TIMEOUT_SECONDS", 0.1)
    with pytest.raises(DependencyDown, match="cannot be read"):
        replay("127.0.0.1:1", diary, topic, 0, 0)


def test_outage_of_the_store_is_not_blamed_on_the_record(kafka, topic, diary) -> None:
    kafka.send_raw(topic, encode(History("100").create()), partition=1)
    diary.before = Mock(side_effect=DependencyDown("no Valkey"))
    with pytest.raises(DependencyDown, match="no Valkey"):
        replay(kafka.bootstrap_servers, diary, topic, 1, 0)


@pytest.mark.parametrize("fetched", [None, Message(error=KafkaError(KafkaError._TRANSPORT))], ids=["silence", "error"])
def test_failed_fetch_is_not_taken_for_a_missing_record(diary, monkeypatch: pytest.MonkeyPatch, fetched) -> None:
    monkeypatch.setattr(replaying, "reader", lambda *_, **options: MagicMock(poll=lambda seconds: fetched))
    monkeypatch.setattr(replaying, "close_consumer", Mock())
    with pytest.raises(DependencyDown, match="orders-0 cannot be read"):
        replay("", diary, "orders", 0, 0)
