"""Tests sending records to a dead letter topic on a real broker: their content, their headers, and failures to send.

`kafka.send_raw` produces a record with the header trace=t-1, and by default with the key 100. The dead letter topic of a group is
TOPIC.GROUP.dlt.
"""

from unittest.mock import Mock

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition
from servicekit.consuming import dead_letters
from servicekit.consuming.dead_letters import DeadLetterFailed, DeadLetters

GROUP = "a-group"


def read(bootstrap_servers: str, topic: str, count: int) -> list[Message]:
    """The first `count` records of a topic of three partitions."""
    consumer = Consumer({"bootstrap.servers": bootstrap_servers, "group.id": "reader", "enable.auto.commit": False})
    try:
        consumer.assign([TopicPartition(topic, number, 0) for number in range(3)])
        found: list[Message] = []
        while len(found) < count:
            messages = consumer.consume(count - len(found), timeout=30)
            assert messages, f"{len(found)} of {count} records came"
            assert not any(message.error() for message in messages)
            found += messages
        return found
    finally:
        consumer.close()


@pytest.mark.ci
@pytest.mark.parametrize(("key", "value"), [(b"100", b"\xff no event"), (b"100", None), (None, b"{}")])
def test_dead_letter_is_the_original_record_with_headers_that_give_the_reason(kafka, name, key, value) -> None:
    kafka.create(name, f"{name}.{GROUP}.dlt")
    kafka.send_raw(name, value, key, partition=1)
    message = read(kafka.bootstrap_servers, name, 1)[0]
    DeadLetters(kafka.bootstrap_servers, GROUP).send(message, "body: it is not JSON")
    letter = read(kafka.bootstrap_servers, f"{name}.{GROUP}.dlt", 1)[0]
    assert (letter.key(), letter.value()) == (key, value)
    headers = dict(letter.headers() or [])
    assert headers.pop("dlt.time").endswith(b"Z")
    assert int(headers.pop("dlt.timestamp")) == message.timestamp()[1]
    assert headers == {
        "trace": b"t-1",
        "dlt.reason": b"body: it is not JSON",
        "dlt.topic": name.encode(),
        "dlt.partition": b"1",
        "dlt.offset": b"0",
        "dlt.group": GROUP.encode(),
    }


@pytest.mark.full
def test_unacknowledged_dead_letter_raises_and_the_sender_works_again_later(kafka, name, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first send fails because the dead letter topic does not exist yet."""
    monkeypatch.setattr(dead_letters, "ACKNOWLEDGE_SECONDS", 3.0)
    kafka.create(name)
    kafka.send_raw(name, b"no event")
    message = read(kafka.bootstrap_servers, name, 1)[0]
    letters = DeadLetters(kafka.bootstrap_servers, GROUP)
    with pytest.raises(DeadLetterFailed):
        letters.send(message, "a reason")
    kafka.create(f"{name}.{GROUP}.dlt")
    letters.send(message, "another reason")
    found = read(kafka.bootstrap_servers, f"{name}.{GROUP}.dlt", 1)
    assert [dict(letter.headers() or [])["dlt.reason"] for letter in found] == [b"another reason"]


@pytest.mark.full
@pytest.mark.parametrize("size", [999_900, 1_040_000])
def test_oversized_dead_letter_is_sent_without_its_value(kafka, name, size: int) -> None:
    """One record is too large by itself, and the other only with the added headers. Either would block its partition."""
    kafka.create(name, f"{name}.{GROUP}.dlt")
    kafka.send_raw(name, b"x" * size, partition=1)
    message = read(kafka.bootstrap_servers, name, 1)[0]
    DeadLetters(kafka.bootstrap_servers, GROUP).send(message, "body: " + "it is not JSON " * 20)
    letter = read(kafka.bootstrap_servers, f"{name}.{GROUP}.dlt", 1)[0]
    headers = dict(letter.headers() or [])
    assert (letter.key(), letter.value()) == (b"100", None)
    assert headers["dlt.value"].startswith(b"left out")
    assert (headers["dlt.topic"], headers["dlt.partition"], headers["dlt.offset"]) == (name.encode(), b"1", b"0")


def test_dead_letter_with_an_oversized_key_is_sent_without_the_key(kafka, name) -> None:
    kafka.create(name, f"{name}.{GROUP}.dlt")
    kafka.send_raw(name, b"no event", key=b"k" * 1_010_000, partition=1)
    DeadLetters(kafka.bootstrap_servers, GROUP).send(read(kafka.bootstrap_servers, name, 1)[0], "a reason")
    letter = read(kafka.bootstrap_servers, f"{name}.{GROUP}.dlt", 1)[0]
    assert (letter.key(), letter.value(), dict(letter.headers() or [])["dlt.offset"]) == (None, None, b"0")


@pytest.mark.ci
@pytest.mark.parametrize("failing", ["produce", "flush"])
def test_a_producer_with_a_fatal_error_is_replaced(kafka, name, failing: str) -> None:
    kafka.create(f"{name}.{GROUP}.dlt")
    letters, message = DeadLetters(kafka.bootstrap_servers, GROUP), Message(topic=name, partition=0, offset=7, value=b"no event")
    letters._producer = Mock(**{f"{failing}.side_effect": KafkaException(KafkaError(KafkaError._FATAL, fatal=True))})
    with pytest.raises(DeadLetterFailed, match="Fatal error"):
        letters.send(message, "a reason")
    letters.send(message, "a reason")
    assert read(kafka.bootstrap_servers, f"{name}.{GROUP}.dlt", 1)[0].value() == b"no event"


def test_a_dead_letter_without_an_offset_is_not_acknowledged(monkeypatch: pytest.MonkeyPatch) -> None:
    producer = Mock(produce=lambda topic, on_delivery, **record: on_delivery(None, Mock(offset=lambda: None)))
    monkeypatch.setattr(dead_letters, "Producer", lambda config: producer)
    with pytest.raises(DeadLetterFailed, match="without an offset"):
        DeadLetters("127.0.0.1:9", GROUP).send(Message(topic="orders", partition=0, offset=0), "a reason")
