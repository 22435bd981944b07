"""Tests `manage.py dead_letters` on a fake Kafka. `consuming/test_inbox_letters.py` runs it against a broker.

A dead letter is a copy of an event whose handler kept failing, in the topic `TOPIC.GROUP.dlt`. Its `dlt.*` headers name the
original record, and its id is that record's `topic:partition:offset`. It is open until it is replayed or dropped, which adds a
`ClosedLetter` row. `placed()` builds an event of the type `order.placed`.
"""

import io
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError
from django.core.management import CommandError, call_command
from servicekit.envelope import encode
from servicekit.inbox import handling, letters
from servicekit.inbox.handling import handles
from servicekit.inbox.models import ClosedLetter, ConsumedPosition

from .test_handling import placed

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
TOPIC, EVENT = "orders.sample_service-inbox.dlt", placed()
HEADERS = {"dlt.partition": b"2", "dlt.offset": b"17", "dlt.time": b"noon", "dlt.reason": b"it failed\xff"}


def letter(offset: int, headers: dict[str, bytes | None] = HEADERS, **changes: Any) -> Mock:
    """Return a mock Kafka message at this offset of the dead letter topic."""
    fields = {"topic": TOPIC, "partition": 0, "offset": offset, "timestamp": (1, 5), "key": b"7\xff\n", "value": encode(EVENT)}
    fields |= {"headers": list(headers.items()), "error": None} | changes
    return Mock(**{f"{name}.return_value": value for name, value in fields.items()})


class Kafka:
    """A fake Kafka with dead letters at the offsets 3 and 4. Each poll takes five seconds, and returns the next of `polled`."""

    def __init__(self) -> None:
        # None is a poll that times out. The second letter has no value, as for an oversized event, and does not name its
        # original.
        self.polled = [letter(3), None, letter(4, {"dlt.value": b"", "other": None}, key=None, value=None)]
        self.now, self.handled, self.assign, self.close = 0, [], Mock(), Mock()

    def describe(self, names: list[str]) -> dict[str, SimpleNamespace]:
        return {name: SimpleNamespace(partitions=2) for name in names}

    def offsets(self, topic: str, partition: int) -> range:
        return range(3, 5) if (topic, partition) == (TOPIC, 0) else range(0)

    def poll(self, timeout: float) -> Mock | None:
        self.now += 5
        return self.unread.pop(0)

    def command(self, *arguments: str) -> list[str]:
        """Run the command from the start of `polled`, and return the lines of its output."""
        self.unread, self.output = list(self.polled), io.StringIO()
        call_command("dead_letters", *arguments, stdout=self.output)
        return self.output.getvalue().splitlines()


@pytest.fixture
def kafka(monkeypatch: pytest.MonkeyPatch, database: Any) -> Kafka:
    made = Kafka()
    monkeypatch.setattr(letters, "Topics", lambda servers, name: made)
    monkeypatch.setattr(letters, "reader", lambda servers, name, tells_end: tells_end and made)
    monkeypatch.setattr(letters, "closing_consumer", closing)
    monkeypatch.setattr(letters, "time", SimpleNamespace(monotonic=lambda: made.now))
    monkeypatch.setattr(handling, "_handlers", {})
    handles("order.placed", topic="^ord")(made.handled.append)  # `^ord` is a pattern of topics.
    ConsumedPosition.objects.create(topic="orders", partition=2, next=20)
    return made


def test_letters_are_listed_shown_and_dropped(kafka: Kafka) -> None:
    foreign = "orders:0:4: unknown time, key : no reason is given"  # Without headers, a letter is named by its own offset.
    assert kafka.command() == ["orders:2:17: noon, key 7\\xff\\n: it failed\ufffd", foreign, "open dead letters: 2"]
    ((assigned,),) = kafka.assign.call_args.args
    assert (assigned.topic, assigned.partition, assigned.offset) == (TOPIC, 0, 3)
    shown = [f"orders:2:17: {encode(EVENT).decode()}", "orders:0:4: the event was too large for its letter"]
    assert kafka.command("--show", "all") == shown
    with pytest.raises(CommandError, match=r"no open dead letter has the id a, b; `manage\.py dead_letters` lists them"):
        kafka.command("--drop", "orders:2:17", "b", "a")
    assert kafka.command("--drop", "orders:2:17") == ["orders:2:17: dropped"]
    assert kafka.command() == [foreign, "open dead letters: 1"]
    kafka.polled[0] = letter(3, timestamp=(1, 6))
    assert kafka.command()[-1] == "open dead letters: 2", "a letter with another timestamp is from a recreated topic, and is open"


def test_a_replay_reads_a_large_event_from_its_topic_and_leaves_the_position(
    kafka: Kafka, monkeypatch: pytest.MonkeyPatch
) -> None:
    originals = {("orders", 0, 4): letter(4, {}, value=encode(replace(EVENT, id="large")))}
    monkeypatch.setattr(letters.replaying, "read_record", lambda servers, *place, timestamp_ms: originals[place])
    assert kafka.command("--replay", "all") == ["orders:2:17: replayed", "orders:0:4: replayed", "replayed dead letters: 2"]
    assert [(event.id, event.topic) for event in kafka.handled] == [(EVENT.id, "orders"), ("large", "orders")]
    assert (ConsumedPosition.objects.get().next, ClosedLetter.objects.count()) == (20, 2)


def test_a_letter_that_no_handler_takes_from_its_topic_stays_open(kafka: Kafka) -> None:
    handling._handlers.clear()
    handles("order.placed", topic="others")(kafka.handled.append)
    handles("order.paid", topic="orders")(kafka.handled.append)
    with pytest.raises(CommandError, match="failed again and stay open: 1"):
        kafka.command("--replay", "orders:2:17")
    assert (
        kafka.output.getvalue() == "orders:2:17: no handler takes order.placed from orders any more\nreplayed dead letters: 0\n"
    )


def test_reading_stops_at_the_partition_end_at_an_error_or_after_a_timeout(kafka: Kafka) -> None:
    silence = [None] * 3
    kafka.polled = [*silence, letter(3), *silence, letter(5, error=KafkaError(KafkaError._PARTITION_EOF))]
    assert kafka.command()[-1] == "open dead letters: 1"
    for last, text in ((None, f"{TOPIC}-0 sent nothing for 15 s"), (letter(4, error=KafkaError(KafkaError._FAIL)), "_FAIL")):
        kafka.polled[-1] = last
        with pytest.raises(CommandError, match=text):
            kafka.command()
