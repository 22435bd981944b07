"""The inbox on a real broker: a failing event becomes a dead letter, and `manage.py dead_letters` lists and replays it.

The inbox is a consumer that calls the functions registered with `@handles`, and records each event (`ConsumedEvent`) and the next
offset (`ConsumedPosition`) in the same database transaction. A dead letter's id is TOPIC:PARTITION:OFFSET, and it is "open" until
it is replayed or dropped.
"""

import io
import re
import threading
import uuid
from contextlib import suppress
from datetime import UTC, datetime, timedelta

import pytest
from confluent_kafka import TopicPartition
from django.core.management import CommandError, call_command
from django.db import IntegrityError
from servicekit.consuming import replaying
from servicekit.envelope import BadEvent, Envelope
from servicekit.inbox import Record, decoders, decodes, handling, letters
from servicekit.inbox.handling import RetryLater, handles, make_consumer, make_inbox
from servicekit.inbox.letter_rows import record_of
from servicekit.inbox.letter_watch import make_letter_watch
from servicekit.inbox.models import ConsumedEvent, ConsumedPosition, DeadLetter
from servicekit.upkeep import dumps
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


@pytest.mark.full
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


@pytest.mark.full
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


def fail_once(kafka, name, running, event):
    """Make a dead letter of the event. Return the list of the events that the handler takes from then on."""
    handled = []

    @handles("joined", topic=name)
    def add(event):
        if not DeadLetter.objects.exists():
            raise KeyError("item")
        handled.append(event)

    kafka.send(name, event)
    consume(running, 1)
    return handled


@pytest.mark.full
def test_a_letter_outlasts_both_topics_and_a_new_name_of_its_group(kafka, name, running, settings, monkeypatch):
    handled = fail_once(kafka, name, running, joined("ada", text="x" * 1_010_000))  # It is too large for its copy.
    for future in kafka.admin.delete_topics([name, f"{name}.{name}.dlt"]).values():
        future.result(30)
    settings.INBOX_GROUP = "billing"
    call_command("inbox_groups", "--rename", name, "billing", stdout=io.StringIO())
    assert re.search(r"KeyError\('item'\), in the handler \S+\.add, at \S+test_inbox_letters\.py:\d+$", dead_letters()[0])
    assert '        raise KeyError("item")' in dead_letters("--show", "all")

    # The command needs no broker either.
    monkeypatch.setattr("servicekit.consuming.topics.TIMEOUT_SECONDS", 0.1)
    settings.KAFKA_BOOTSTRAP_SERVERS = "127.0.0.1:1"
    call_command("dead_letters", "--replay", "all", stdout=io.StringIO(), stderr=(errors := io.StringIO()))
    assert "earlier releases cannot be read from 127.0.0.1:1" in errors.getvalue()
    assert ([len(event.data["text"]) for event in handled], DeadLetter.objects.count()) == ([1_010_000], 0)


def test_the_worker_imports_earlier_letters_and_warns_of_all_open_ones(kafka, name, running, settings):
    fail_once(kafka, name, running, joined("ada"))
    kafka.send(f"{name}.{name}.dlt", joined("bob"))
    settings.CONSOLE_HAS_DEAD_LETTERS = True
    assert make_letter_watch() is None, "the board's console has the letters"
    settings.CONSOLE_HAS_DEAD_LETTERS = False
    watch = make_letter_watch()
    with running(watch):
        wait_until(lambda: DeadLetter.objects.count() > 1, "the import")
    assert (watch.warning(), watch.problem()) == (f"open dead letters: 2 of {name}; see `manage.py dead_letters`", None)
    dead_letters("--drop", "all")
    assert watch.warning() is None


def test_an_old_letter_is_closed_if_its_event_has_been_handled_since(kafka, name, running):
    ada = joined("ada")
    handled = fail_once(kafka, name, running, ada)
    DeadLetter.objects.update(failed_at=datetime.now(UTC) - timedelta(days=20))
    letters.close_handled(threading.Event())
    assert (DeadLetter.objects.count(), ConsumedEvent.objects.count(), handled) == (1, 0, [])
    kafka.send(name, ada)
    consume(running, 2)
    letters.close_handled(threading.Event())
    assert (DeadLetter.objects.count(), len(handled)) == (0, 1)


def test_a_replay_from_the_log_closes_the_letter(kafka, name, running):
    handled = fail_once(kafka, name, running, joined("ada"))
    replaying.replay(kafka.bootstrap_servers, make_inbox(), name, 0, 0)
    assert (DeadLetter.objects.count(), len(handled)) == (0, 1)


def test_neither_a_backup_nor_a_purge_leaves_the_text_of_a_letter(kafka, name, running):
    began = datetime.now(UTC)
    fail_once(kafka, name, running, joined("ada"))
    assert b"KeyError" not in b"".join(dumps.dump())
    for moment, count in ((began, 1), (datetime.now(UTC), 0)):
        call_command("purge", "after", "--began", moment.isoformat(), stdout=io.StringIO())
        assert DeadLetter.objects.count() == count


@pytest.mark.full
def test_a_record_that_fails_again_keeps_one_letter_which_names_its_decoder(kafka, name, running, monkeypatch):
    monkeypatch.setattr(decoders, "_decoders", {})
    handles("joined", topic=name)(print)

    @decodes(name)
    def decode(record):
        raise BadEvent("name", "\0 and \ud800")

    kafka.send_raw(name, b"\xff", key=b"\0")
    consume(running, 1)
    ConsumedPosition.objects.update(next=0)
    consume(running, 1)
    letter = DeadLetter.objects.get()
    assert letter.reason.startswith(rf"name: \x00 and \ud800, in the decoder {letter.handler}, at {__file__}:")
    assert letter.handler.endswith(".decode") and letter.cause == "BadEvent"
    assert record_of(letter) == Record(name, b"\xff", b"\0", {"trace": b"t-1"}, 0, 0, letter.timestamp_ms)
