"""Copies records that a group cannot handle to its dead letter topic, `<topic>.<group>.dlt`, with headers that say why.

A copy that is too large omits the value, and if necessary the key and the original headers. The original topic still has them.
A store that implements `StoresLetters` also keeps the whole record, so that the topic's retention loses nothing.
"""

import logging
from dataclasses import dataclass
from datetime import UTC, datetime
from traceback import format_exception
from typing import Protocol, Self, runtime_checkable

from confluent_kafka import KafkaError, KafkaException, Message, Producer
from tinykraft_wire.client.delivery_reports import produce_and_wait
from tinykraft_wire.client.failover import with_failover

from servicekit.config import kafka_config
from servicekit.config.project import kafka_options
from servicekit.consuming import records
from servicekit.consuming.positions import Step
from servicekit.envelope import format_time
from servicekit.telemetry import metrics

log = logging.getLogger(__name__)
ACKNOWLEDGE_SECONDS = 10.0
# An exception may quote a whole response, and a letter that is too large even without its value could never be sent.
REASON_MAX = 2000
NOTES_MAX = 500
TRACEBACK_MAX = 20_000
IS_STORED = "dlt.stored"  # The header of a copy whose letter is kept by the group's store.
Headers = records.Headers


def explain(summary: str, error: BaseException) -> str:
    """Return a summary of an error, followed by the error's notes, which name the handler or the decoder and its line."""
    notes = "".join(f", {note}" for note in getattr(error, "__notes__", ()))[-NOTES_MAX:]
    return summary[: REASON_MAX - len(notes)] + notes


@dataclass(frozen=True)
class Failure:
    """Why a record is a dead letter. `cause` is the name of the exception's class. What is not known is empty."""

    reason: str
    event_type: str = ""
    handler: str = ""
    cause: str = ""
    traceback: str = ""

    @classmethod
    def of(cls, error: BaseException, reason: str, event_type: str = "") -> Self:
        # Each part is cut by itself, so that a long message does not displace the frames.
        parts = (part if len(part) <= REASON_MAX else f"{part[:REASON_MAX]}…\n" for part in format_exception(error))
        handler = getattr(error, "inbox_handler", "")
        return cls(reason, event_type, handler, type(error).__name__, "".join(parts)[-TRACEBACK_MAX:])


@runtime_checkable
class StoresLetters(Protocol):
    """An optional interface of a store of positions that keeps dead letters. Both methods raise DependencyDown in an outage."""

    def skip_with_letter(self, step: Step, record: records.Record, failure: Failure) -> None:
        """Store the letter and advance the position, in one transaction. Raises PositionMoved as `skip` does."""

    def close_letter(self, record: records.Record) -> None:
        """Delete the letter of a record that has now been applied, if there is one."""


def dead_letter_topic(topic: str, group: str) -> str:
    return f"{topic}.{group}.dlt"


class DeadLetterFailed(Exception):
    """The broker did not accept the dead letter, so the record is not done."""


class DeadLetters:
    """Sends the dead letters of one group synchronously, so that each is acknowledged before its record counts as done."""

    def __init__(self, bootstrap_servers: str, group: str) -> None:
        self._bootstrap_servers, self._group = bootstrap_servers, group
        self._make_producer()  # This makes an invalid option fail at startup.
        # The real producer is created with the first letter: it costs threads and connections, and is rarely needed.
        self._producer: Producer | None = None

    def _make_producer(self) -> Producer:
        config = {
            "bootstrap.servers": self._bootstrap_servers,
            **kafka_options(),
            "client.id": f"{self._group}-dead-letters",
            "enable.idempotence": True,
            "acks": "all",
            "delivery.timeout.ms": int(ACKNOWLEDGE_SECONDS * 1000),
            "partitioner": "murmur2_random",
            **kafka_config.for_producer(),
        }
        return Producer(with_failover(config))

    def close(self) -> None:
        """Drop the producer, and so its threads and connections. The next letter gets a new one."""
        self._producer = None

    def send(self, message: Message, reason: str, *, is_stored: bool = False) -> None:
        """Send a dead letter, and wait for it. Raises DeadLetterFailed if the broker does not acknowledge it."""
        reason = reason[:REASON_MAX]
        reason_headers: Headers = [
            ("dlt.reason", reason.encode(errors="backslashreplace")),
            ("dlt.topic", str(message.topic()).encode()),
            ("dlt.partition", str(message.partition()).encode()),
            ("dlt.offset", str(message.offset()).encode()),
            ("dlt.timestamp", str(message.timestamp()[1]).encode()),
            ("dlt.group", self._group.encode()),
            ("dlt.time", format_time(datetime.now(UTC)).encode()),
        ]
        if is_stored:
            reason_headers.append((IS_STORED, b"true"))
        if self._producer is None:
            self._producer = self._make_producer()
        producer = self._producer
        original_headers, left_out = records.headers_of(message), ("dlt.value", b"left out: it is too large")
        for key, value, headers in (  # Try ever smaller copies until one fits.
            (message.key(), message.value(), [*original_headers, *reason_headers]),
            (message.key(), None, [*original_headers, *reason_headers, left_out]),
            (None, None, [*reason_headers, left_out]),
        ):
            error = self._deliver(producer, dead_letter_topic(str(message.topic()), self._group), key, value, headers)
            if error is None or error.code() != KafkaError.MSG_SIZE_TOO_LARGE:
                break
        if error is not None:
            # After a fatal error the producer would refuse everything, and a queued letter must not arrive after its retry.
            producer.purge()
            self._producer = None
            raise DeadLetterFailed(f"the dead letter was not acknowledged: {error.str()}") from KafkaException(error)
        metrics.count("board_dead_letters_total", self._group)
        log.error("dead letter from %s-%s at offset %s: %s", message.topic(), message.partition(), message.offset(), reason)

    def _deliver(
        self, producer: Producer, topic: str, key: bytes | None, value: bytes | None, headers: Headers
    ) -> KafkaError | None:
        try:
            produce_and_wait(producer, topic, key=key, value=value, headers=headers, timeout_seconds=ACKNOWLEDGE_SECONDS)
        except KafkaException as error:
            kafka_error: KafkaError = error.args[0]
            return kafka_error
        return None
