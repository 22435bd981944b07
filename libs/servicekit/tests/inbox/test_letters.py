"""Tests `manage.py dead_letters` on a fake Kafka. `consuming/test_inbox_letters.py` runs it against a broker.

The fake has letters of an earlier release in the topic `TOPIC.GROUP.dlt`, which the command imports into its table. Their `dlt.*`
headers name the original record, whose `topic:partition:offset` is the letter's id. That release closed a letter with a
`ClosedLetter` row. `placed()` builds an event of the type `order.placed`.
"""

import hashlib
import io
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError
from django.core.management import CommandError, call_command
from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.replaying import NoRecord
from servicekit.envelope import encode
from servicekit.inbox import earlier_letters, handling
from servicekit.inbox.handling import handles
from servicekit.inbox.models import ClosedLetter, ConsumedPosition, DeadLetter

from .test_handling import placed

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
TOPIC, EVENT = "orders.sample_service-inbox.dlt", placed()
HEADERS = {"dlt.partition": b"2", "dlt.offset": b"17", "dlt.time": b"2026-03-01T12:00:00.000Z", "dlt.reason": b"it failed\xff"}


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
        self.topic_id, self.first_of_new = "first", {}
        self.read_record = Mock(side_effect=NoRecord)
        self.now, self.handled, self.assign, self.close = 0, [], Mock(), Mock()

    def describe(self, names: list[str]) -> dict[str, SimpleNamespace]:
        return {name: SimpleNamespace(id=self.topic_id, partitions=2) for name in names}

    def committed_ranges(self, partitions: list[tuple[str, int]]) -> dict[tuple[str, int], range]:
        return {partition: range(3, 5) if partition == (TOPIC, 0) else range(0) for partition in partitions}

    def offsets_at(self, partitions: Any, time: Any) -> dict[tuple[str, int], int]:
        return self.first_of_new

    def read(self, consumer: Any, timeout: float) -> list[Mock]:
        self.now += 5
        return list(filter(None, [self.unread.pop(0)]))

    def command(self, *arguments: str) -> list[str]:
        """Run the command from the start of `polled`, and return the lines of its output."""
        self.unread, self.output, self.errors = list(self.polled), io.StringIO(), io.StringIO()
        call_command("dead_letters", *arguments, stdout=self.output, stderr=self.errors)
        return self.output.getvalue().splitlines()


@pytest.fixture
def kafka(monkeypatch: pytest.MonkeyPatch, database: Any) -> Kafka:
    made = Kafka()
    monkeypatch.setattr(earlier_letters, "Topics", lambda servers, name: made)
    monkeypatch.setattr(earlier_letters, "reader", lambda servers, name, tells_end, is_quiet: tells_end and made)
    monkeypatch.setattr(earlier_letters, "read", made.read)
    monkeypatch.setattr(earlier_letters.replaying, "read_record", made.read_record)
    monkeypatch.setattr(earlier_letters, "closing_consumer", closing)
    monkeypatch.setattr(earlier_letters, "time", SimpleNamespace(monotonic=lambda: made.now))
    monkeypatch.setattr(handling, "_handlers", {})
    handles("order.placed", topic="^ord")(made.handled.append)  # `^ord` is a pattern of topics.
    ConsumedPosition.objects.create(topic="orders", partition=2, next=20)
    return made


def test_letters_are_listed_shown_and_dropped(kafka: Kafka) -> None:
    ours, foreign, total = kafka.command()
    assert (ours, total) == ("orders:2:17: 2026-03-01T12:00:00.000Z, key 7\\xff\\n: it failed\\xff", "open dead letters: 2")
    # Without headers, a letter is named by its own offset.
    assert foreign.startswith("orders:0:4: ") and foreign.endswith("key : no reason is given")
    shown = [f"orders:2:17: {encode(EVENT).decode()}", "orders:0:4: the event was too large for its letter"]
    assert kafka.command("--show", "all") == shown
    with pytest.raises(CommandError, match=r"no open dead letter has the id a, b; `manage\.py dead_letters` lists them"):
        kafka.command("--drop", "orders:2:17", "b", "a")
    assert kafka.command("--drop", "orders:2:17") == ["orders:2:17: dropped"]
    assert kafka.command() == [foreign, "open dead letters: 1"]
    ((assigned,),) = kafka.assign.call_args.args
    assert (assigned.topic, assigned.partition, assigned.offset, kafka.assign.call_count) == (TOPIC, 0, 3, 1), "it is read once"

    kafka.topic_id = "second"
    assert kafka.command()[-1] == "open dead letters: 1", "a letter that is read again is not imported again"
    kafka.topic_id, kafka.polled[0] = "third", letter(3, timestamp=(1, 6))
    assert kafka.command()[-1] == "open dead letters: 2", "a letter with another timestamp is from a recreated topic, and is open"


def test_neither_a_closed_letter_nor_the_copy_of_a_stored_one_is_imported(kafka: Kafka) -> None:
    ClosedLetter.objects.create(digest=hashlib.sha256(repr((TOPIC, 0, 3, 5)).encode()).hexdigest())
    kafka.polled = [letter(3), letter(4, HEADERS | {"dlt.stored": b"true"})]
    assert kafka.command() == ["open dead letters: 0"]


def test_earlier_letters_are_found_although_the_group_was_renamed_after_the_migration(kafka: Kafka, settings: Any) -> None:
    call_command("migrate", "servicekit_inbox", "0005", verbosity=0)
    call_command("migrate", "servicekit_inbox", verbosity=0)
    settings.INBOX_GROUP = "billing"
    assert kafka.command("--group", "billing")[-1] == "open dead letters: 2"


def test_a_copied_group_gets_the_open_letters_and_cannot_be_deleted_with_them(kafka: Kafka) -> None:
    mailed: list[Any] = []
    handles("order.placed", topic="orders", group="mail")(mailed.append)
    kafka.unread = list(kafka.polled)
    call_command("inbox_groups", "--copy", "sample_service-inbox", "mail", stdout=io.StringIO())
    with pytest.raises(CommandError, match="mail and sample_service-inbox each have a dead letter orders:2:17; choose one"):
        kafka.command("--replay", "orders:2:17")
    with pytest.raises(CommandError, match="there is no group mial; the groups are mail, sample_service-inbox"):
        kafka.command("--group", "mial")
    assert kafka.command("--replay", "orders:2:17", "--group", "mail")[0] == "orders:2:17 of mail: replayed"
    assert (len(mailed), kafka.handled, DeadLetter.objects.count()) == (1, [], 3)
    handling._handlers["order.placed"].pop()
    with pytest.raises(CommandError, match="the group mail has dead letters"):
        call_command("inbox_groups", "--delete", "mail")
    with pytest.raises(CommandError, match="stay open: 1"):
        kafka.command("--replay", "all", "--group", "mail")
    assert "no handler belongs to the group mail any more" in kafka.output.getvalue()


@pytest.mark.parametrize("is_readable_at_import", [True, False])
def test_a_large_event_is_read_from_its_topic_and_its_replay_leaves_the_position(
    kafka: Kafka, is_readable_at_import: bool
) -> None:
    original = letter(4, {}, topic="orders", value=encode(replace(EVENT, id="large")))
    kafka.read_record.side_effect = [original] if is_readable_at_import else [DependencyDown(), original]
    assert kafka.command("--replay", "all") == ["orders:2:17: replayed", "orders:0:4: replayed", "replayed dead letters: 2"]
    assert kafka.read_record.call_args.args[1:] == ("orders", 0, 4)
    assert [(event.id, event.topic) for event in kafka.handled] == [(EVENT.id, "orders"), ("large", "orders")]
    assert (ConsumedPosition.objects.get().next, DeadLetter.objects.count()) == (20, 0)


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
    for last, warning in (
        (None, f"{TOPIC}-0 sent nothing for 15 s"),
        (letter(4, error=KafkaError(KafkaError._FAIL, "it broke")), "it broke"),
        (letter(5, error=KafkaError(KafkaError._PARTITION_EOF)), ""),
    ):
        kafka.polled = [*silence, letter(3), *silence, last]
        assert kafka.command()[-1] == "open dead letters: 1"
        assert warning in kafka.errors.getvalue()
    assert kafka.errors.getvalue() == ""


def test_without_the_acl_read_only_letters_from_before_the_upgrade_cause_a_warning(kafka: Kafka) -> None:
    kafka.polled = [letter(3, error=KafkaError(KafkaError.TOPIC_AUTHORIZATION_FAILED))]
    for first_of_new, is_warned in (({}, True), ({(TOPIC, 0): 4}, True), ({(TOPIC, 0): 3}, False)):
        kafka.first_of_new = first_of_new
        kafka.command()
        assert (f"may expire in {TOPIC}" in kafka.errors.getvalue()) == is_warned
