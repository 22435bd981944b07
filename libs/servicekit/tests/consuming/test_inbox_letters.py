"""The inbox on a real broker: a failing event becomes a dead letter, and `manage.py dead_letters` lists and replays it.

The inbox is a consumer that calls the functions registered with `@handles`, and records each event (`ConsumedEvent`) and the next
offset (`ConsumedPosition`) in the same database transaction. A dead letter's id is TOPIC:PARTITION:OFFSET, and it is "open" until
it is replayed or dropped.
"""

import io
import uuid
from contextlib import suppress
from datetime import UTC, datetime

import pytest
from confluent_kafka import TopicPartition
from django.core.management import CommandError, call_command
from django.db import IntegrityError
from servicekit.envelope import Envelope
from servicekit.inbox import handling
from servicekit.inbox.handling import RetryLater, handles, make_consumer
from servicekit.inbox.models import ConsumedEvent, ConsumedPosition
from waiting import wait_until

pytestmark = [
    pytest.mark.ci,
    pytest.mark.usefixtures("database"),
    pytest.mark.parametrize("database", ["sqlite"], indirect=True),
]


@pytest.fixture(autouse=True)
def project(kafka, name, settings, monkeypatch):
    kafka.create(name, f"{name}.{name}.dlt", partitions=1)
    settings.KAFKA_BOOTSTRAP_SERVERS, settings.INBOX_GROUP = [kafka.bootstrap_servers], name
    settings.INBOX_RETRY_DELAYS, settings.INBOX_RETRY_LATER_SECONDS = [0, 0.05], 0.15
    monkeypatch.setattr(handling, "_handlers", {})


def joined(name, **data):
    """Return an event of the type "joined", whose subject and Kafka key are this person's name."""
    return Envelope(str(uuid.uuid4()), "shop", "joined", 1, datetime.now(UTC), name, None, None, "a-test", data)


def consume(running, count):
    """Run the inbox until it has consumed `count` records."""
    with running(make_consumer()):
        wait_until(lambda: ConsumedPosition.objects.filter(next=count).exists(), "all records to be done")


def dead_letters(*arguments):
    call_command("dead_letters", *arguments, stdout=(out := io.StringIO()))
    return out.getvalue().splitlines()


@pytest.mark.ci
@pytest.mark.parametrize("in_batches", [False, True])
def test_swallowed_integrity_error_becomes_a_dead_letter_and_later_events_are_handled(kafka, name, running, settings, in_batches):
    settings.INBOX_IN_BATCHES = in_batches

    @handles("joined", topic=name)
    def add(event):
        with suppress(IntegrityError):
            # This table only stands in for a table of customers. The second "ada" violates its primary key.
            ConsumedEvent.objects.create(pk=event.subject, source="customers")

    kafka.send(name, *map(joined, ["ada", "ada", "bob", "eve"]))
    consume(running, 4)
    assert sorted(row.pk for row in ConsumedEvent.objects.filter(source="customers")) == ["ada", "bob", "eve"]
    letter, total = dead_letters()
    assert letter.startswith(f"{name}:0:1: ") and "key ada: the effect failed 3 times" in letter and "for rollback" in letter
    assert total == "open dead letters: 1"


@pytest.mark.ci
def test_dead_letters_can_be_dropped_or_replayed_once_even_after_retention(kafka, name, running):
    # The errors by subject. Bob's name has an escape character, and his error is too large for a record.
    handled, broken = [], {"ada": RetryLater("closed", delay=0), "bob\x1b": ValueError("x" * 2_000_000)}

    @handles("joined", topic=name)
    def add(event):
        if event.subject in broken:
            raise broken[event.subject]
        handled.append(event.subject)

    assert dead_letters() == ["open dead letters: 0"]
    ada = joined("ada")
    kafka.send(name, ada, joined("bob\x1b", item="tea"), ada)
    kafka.send_raw(name, b"no event")
    consume(running, 4)
    # Delete the original records, as retention would.
    for future in kafka.admin.delete_records([TopicPartition(name, 0, 4)]).values():
        future.result(30)
    listed = dead_letters()
    assert "failed 3 times: RetryLater('closed')" in listed[0] and r"key bob\x1b" in listed[1] and "not JSON" in listed[3]
    assert '"item":"tea"' in dead_letters("--show", f"{name}:0:1")[0]

    # An unknown id replays nothing. Replaying all handles Ada's duplicated event once, and the other two letters fail again.
    del broken["ada"]
    with pytest.raises(CommandError, match="no open dead letter has the id 17"):
        dead_letters("--replay", f"{name}:0:0", "17")
    assert handled == []
    with pytest.raises(CommandError, match="failed again and stay open: 2"):
        dead_letters("--replay", "all")
    assert handled == ["ada"]
    broken.clear()
    assert dead_letters("--replay", f"{name}:0:1") == [f"{name}:0:1: replayed", "replayed dead letters: 1"]
    assert dead_letters("--drop", f"{name}:0:3") == [f"{name}:0:3: dropped"]
    assert (dead_letters(), handled) == (["open dead letters: 0"], ["ada", "bob\x1b"])


def test_without_a_broker_the_command_fails(name, settings, monkeypatch):
    monkeypatch.setattr("servicekit.consuming.topics.TIMEOUT_SECONDS", 0.1)
    settings.KAFKA_BOOTSTRAP_SERVERS = "127.0.0.1:1"
    handles("joined", topic=name)(print)
    with pytest.raises(CommandError, match=r"cannot be read from 127\.0\.0\.1:1"):
        dead_letters()
