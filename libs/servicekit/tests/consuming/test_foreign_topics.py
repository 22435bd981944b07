"""Tests the inbox on a real broker with topics that other programs write: tombstones, other formats, and patterns."""

import io
import json
import uuid

import pytest
from confluent_kafka import Producer
from django.core.management import CommandError, call_command
from servicekit.envelope import BadEvent
from servicekit.inbox import TOMBSTONE, Record, decoders, decodes, handles, handling, plain_json
from servicekit.inbox.handling import make_consumer, make_inbox
from servicekit.inbox.models import ConsumedPosition
from waiting import wait_until

from .test_inbox_letters import consume, dead_letters, joined, project  # noqa: F401 - `project` is a fixture

pytestmark = [
    pytest.mark.ci,
    pytest.mark.usefixtures("database"),
    pytest.mark.parametrize("database", ["sqlite"], indirect=True),
]
NO_LETTERS = ["open dead letters: 0"]


@pytest.fixture(autouse=True)
def no_decoders(monkeypatch):
    monkeypatch.setattr(decoders, "_decoders", {})


@pytest.fixture
def send(kafka, name):
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "linger.ms": 0})

    def send(value, key=b"7", **headers):
        encoded = json.dumps(value).encode() if isinstance(value, dict) else value
        producer.produce(name, encoded, key, headers={header.replace("__", "-"): text for header, text in headers.items()})
        assert producer.flush(30) == 0

    return send


@pytest.mark.full
@pytest.mark.parametrize("in_batches", [False, True])
def test_tombstones_are_skipped(kafka, name, running, settings, send, in_batches):
    settings.INBOX_IN_BATCHES = in_batches
    handled = []
    handles("joined", topic=name)(handled.append)
    kafka.send(name, joined("ada"))
    for number in range(25):
        send(None, b"%d" % number)
    kafka.send(name, joined("bob"))
    consume(running, 27)
    assert [event.subject for event in handled] == ["ada", "bob"]
    assert dead_letters() == NO_LETTERS


@pytest.mark.parametrize("in_batches", [False, True])
def test_a_handler_can_ask_for_tombstones(name, running, settings, send, in_batches):
    settings.INBOX_IN_BATCHES = in_batches
    tombstones, left = [], []
    handles(TOMBSTONE, topic=name)(tombstones.append)
    handles("left", topic=name)(left.append)
    typed = {"ce_specversion": "1.0", "ce_source": "shop"}
    send(None, b"ada")
    send(None, b"ada")
    send(None, None)  # It deletes nothing.
    for _ in range(2):  # The second of each is a duplicate.
        send(None, b"bob", **typed, ce_id="1", ce_type="left")
        send(None, b"eve", **typed, ce_id="2", ce_type="has no handler")
    send(b"", b"joe", **typed, ce_id="3", ce_type="left")  # An empty value is no tombstone.
    consume(running, 8)
    assert [(event.subject, event.is_tombstone) for event in tombstones] == [(key, True) for key in ("ada", "ada", "bob", "eve")]
    assert [(event.subject, event.data, event.is_tombstone) for event in left] == [("bob", {}, True), ("joe", {}, False)]


@pytest.mark.full
@pytest.mark.parametrize("in_batches", [False, True])
def test_plain_json_is_read_beside_cloud_events_and_tombstones(kafka, name, running, settings, send, in_batches):
    settings.INBOX_IN_BATCHES = in_batches
    handled = []
    decodes(name)(plain_json)
    handles("joined", topic=name)(handled.append)
    send({"type": "joined", "id": 1})
    send({"type": "joined", "id": 1})  # Nothing says that it is the same event.
    send({"type": "has no handler"})
    send(None)
    send(b"not JSON")
    for _ in range(2):
        send({"type": "of the data"}, ce_specversion="1.0", ce_id="9", ce_source="shop", ce_type="joined")
    whole = {"specversion": "1.0", "id": "10", "source": "shop", "type": "joined", "data": {"name": "whole"}}
    send(whole, content__type="application/cloudevents+json")
    consume(running, 8)
    assert [event.data for event in handled] == [*[{"type": "joined", "id": 1}] * 2, {"type": "of the data"}, {"name": "whole"}]
    assert (handled[1].subject, handled[1].source, handled[1].topic, handled[1].offset) == ("7", name, name, 1)
    letter, _ = dead_letters()
    assert letter.startswith(f"{name}:0:4: ") and "it is not JSON" in letter


@pytest.mark.full
def test_a_field_can_identify_events(name, running, send):
    handled = []
    decodes(f"^{name}$")(lambda record: plain_json(record, id_field="event"))
    handles("joined", topic=name)(handled.append)
    for data in ({"event": 1}, {"event": "1"}, {"event": 2}, {}):
        send({"type": "joined", **data})
    send({"type": "needs no id, because it has no handler"})
    consume(running, 5)
    assert len(dead_letters()) == 2
    assert [event.id for event in handled] == ["1", "2"]
    assert "event: a text or a whole number is needed as the event's id, found None" in dead_letters()[0]


@pytest.mark.full
def test_a_record_in_another_format_names_the_remedy(name, running, send):
    handles("joined", topic=name)(print)
    send({"name": "ada"})
    consume(running, 1)
    assert "give it a decoder with @decodes" in dead_letters()[0]


@pytest.mark.full
@pytest.mark.parametrize("in_batches", [False, True])
def test_a_decoder_that_fails_is_retried_and_its_letter_is_replayed_as_the_same_event(name, running, settings, send, in_batches):
    settings.INBOX_IN_BATCHES = in_batches
    handled, ids, failures = [], {}, [b"once", *[b"always"] * 100]

    @decodes(name)
    def decode(record):
        event = record.event("joined", record.value)
        assert ids.setdefault(record.value, event.id) == event.id
        if record.value in failures:
            failures.remove(record.value)
            raise ConnectionError("the schema registry is down")
        return None if record.value == b"skipped" else event

    handles("joined", topic=name)(lambda event: handled.append(event.data))
    for text in (b"once", b"first", b"always", b"skipped", b"last"):
        send(text)
    consume(running, 5)
    assert handled == [b"once", b"first", b"last"]
    assert "the decoder failed 3 times: ConnectionError" in dead_letters()[0]
    with pytest.raises(CommandError, match="failed again"):
        call_command("dead_letters", "--replay", "all", stdout=io.StringIO())
    failures.clear()
    assert dead_letters("--replay", "all")[-1] == "replayed dead letters: 1"
    assert handled[3:] == [b"always"]


@pytest.mark.quick
def test_a_decoder_gets_tombstones_only_if_it_asks():
    handles(TOMBSTONE, topic="numbers")(print)
    handles(TOMBSTONE, topic="texts")(print)
    decodes("numbers", tombstones=True)(lambda record: record.event(TOMBSTONE, {}, subject=int.from_bytes(record.key)))
    decodes("texts")(plain_json)
    assert make_inbox().decode_record(Record("numbers", None, b"\0\0\1\0")).subject == "256"
    assert make_inbox().decode_record(Record("texts", None, b"ada")).subject == "ada"


@pytest.mark.quick
def test_a_record_at_the_same_offset_of_a_recreated_topic_is_another_event():
    first, second = (plain_json(Record("orders", b'{"type": "click"}', timestamp_ms=time)) for time in (1000, 2000))
    assert first.id != second.id


def test_a_misspelt_type_or_topic_is_logged_once(name, running, send, caplog):
    decodes(name)(plain_json)
    decodes("misspelt")(plain_json)
    handles("joind", topic=name)(print)
    handling.make_consumers()  # The worker does this, which checks the decoders against the topics of all groups.
    for _ in range(3):
        send({"type": "joined"})
    consume(running, 3)
    assert caplog.text.count(f"has no handler for 'joined' on {name}") == 1
    assert caplog.text.count("is not used") == caplog.text.count("the decoder of misspelt is not used") == 1


@pytest.mark.quick
def test_binary_ids_and_keys_stay_different():
    records = [Record("orders", b"{}", text, {"id": text}) for text in (b"\x80", b"\x81")]
    first, second = (record.event("placed", {}, id=record.header("id")) for record in records)
    assert first.id != second.id and first.subject != second.subject


@pytest.mark.full
def test_tries_run_out_although_the_decoder_makes_a_new_id_each_time(name, running, send):
    decodes(name)(lambda record: record.event("joined", {}, id=uuid.uuid4()))
    handles("joined", topic=name)(lambda event: event.data["a bug"])
    send({})
    consume(running, 1)
    assert "the effect failed 3 times" in dead_letters()[0]


@pytest.mark.quick
def test_mistakes_with_decoders_are_explained():
    with pytest.raises(TypeError, match='write @decodes\\("TOPIC"\\)'):
        decodes(plain_json)
    decodes("orders")(lambda record: {"type": "placed"})
    with pytest.raises(ValueError, match="has a decoder already"):
        decodes("orders")(plain_json)
    with pytest.raises(TypeError, match=r"must return record.event\(...\) or None, found dict"):
        make_inbox().decode_record(Record("orders", b"{}"))
    with pytest.raises(BadEvent, match="`type_field` names the field"):
        plain_json(Record("orders", b"{}"))
    with pytest.raises(BadEvent, match="id: it is empty"):
        plain_json(Record("orders", b'{"type": "placed", "id": ""}'), id_field="id")


def test_a_pattern_leaves_out_dead_letter_topics(kafka, name, running, send):
    own_letters, other_letters = f"{name}.{name}.dlt", f"{name}.other-group.dlt"
    kafka.create(other_letters, partitions=1)
    calls = []

    @handles("joined", topic=f"^{name}([.].*)?$")
    def fail_for_ada(event):
        calls.append(event.subject)
        assert event.subject != "ada"

    kafka.send(other_letters, joined("eve"))
    kafka.send(name, joined("ada"))
    with running(consumer := make_consumer()):
        wait_until(lambda: ConsumedPosition.objects.filter(next=1).exists(), "the dead letter")
        assert {(own_letters, 0), (other_letters, 0)} < next(iter(kafka.members(name).values()))
        kafka.send(name, joined("bob"))
        wait_until(lambda: "bob" in calls and consumer.problem() is None, "the next event")
    assert calls == ["ada", "ada", "ada", "bob"]
    assert [row.topic for row in ConsumedPosition.objects.all()] == [name]
    assert set(kafka.committed(name)) == {(name, 0)}
