"""Produces one batch of outbox rows to Kafka, and keeps the order of each key while different keys are in flight together.

A row is produced only after Kafka has acknowledged the previous row of its topic and key, so it cannot overtake a failed one.
Only a delivery report with an offset is an acknowledgement (ADR 0197).
"""

import logging
from collections import defaultdict, deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from confluent_kafka import KafkaError, KafkaException, Message
from tinykraft_wire.client.delivery_reports import NO_OFFSET, delivery_error

from servicekit.outbox import keys
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.records import record_of
from servicekit.outbox.refusals import NO_HISTORY, OF_EVENT, OF_TOPIC, of_exception
from servicekit.outbox.sending.partitioning import HistoryMissing
from servicekit.telemetry.events import SendSpan

log = logging.getLogger(__name__)
POLL_SECONDS = 0.05
# The rows of one topic and key that are not acknowledged yet, oldest first.
Rows = deque[OutboxEvent]
# Returns further headers for a row and its partition, which is None if the client chooses it.
MoreHeaders = Callable[[OutboxEvent, int | None], list[tuple[str, str]]]
# Returns the partition for a topic and a key, or None to leave the choice to the client.
ChoosePartition = Callable[[str, bytes], int | None]


class Delivery:
    """The state of one batch. Call `advance` until `is_done`, and then read the outcome:

    - `acknowledged` has the rows that Kafka has stored, and `placed` has each one's partition and offset.
    - `refused` maps each row that an immediate retry would not help to the name of its error.
    - `failed` has the rows with errors that are probably temporary, and `errors` has the messages of such errors.
    - `cause` is the first of these errors that the client has reported, as an exception.

    A row that is blocked by a refused or failed row of its key is in none of these, and stays unsent.
    """

    def __init__(
        self,
        producer: Any,
        rows: Sequence[OutboxEvent],
        headers: MoreHeaders = lambda row, partition: [],
        choose_partition: ChoosePartition = lambda topic, key: None,
    ) -> None:
        self.acknowledged: list[OutboxEvent] = []
        self.placed: list[tuple[OutboxEvent, int, int]] = []
        self.refused: dict[OutboxEvent, str] = {}
        self.errors: list[str] = []
        self.cause: Exception | None = None
        self.failed: list[OutboxEvent] = []
        self._producer, self._headers, self._choose_partition = producer, headers, choose_partition
        by_key: dict[tuple[str, str], Rows] = defaultdict(deque)
        for row in rows:
            by_key[row.topic, keys.for_order(row)].append(row)
        self._ready = deque(by_key.values())  # The keys whose oldest row may be produced now.
        # A broker rejects a record batch as a whole. To find the bad row, each row is resent while no other is in flight (alone).
        self._suspects: deque[Rows] = deque()
        self._resent: set[int] = set()  # The ids of the rows that were sent again after a report without an offset.
        self._in_flight = 0

    def is_done(self) -> bool:
        return not (self._ready or self._suspects or self._in_flight)

    def advance(self) -> bool:
        """Produce the rows that may go now, poll briefly, and return whether a delivery report has arrived.

        Raises KafkaException after a fatal error of the producer.
        """
        while self._ready:
            self._produce(self._ready.popleft(), is_alone=False)
        if self._suspects and not self._in_flight:
            self._produce(self._suspects.popleft(), is_alone=True)
        in_flight_before = self._in_flight
        if in_flight_before == 1:
            # No other record will join this one, and a flush sends it without waiting for `linger.ms`.
            self._producer.flush(POLL_SECONDS)
        if self._in_flight:
            self._producer.poll(POLL_SECONDS)
        return self._in_flight < in_flight_before

    def _produce(self, rows: Rows, *, is_alone: bool) -> None:
        row = rows[0]
        try:
            record = record_of(row)
            partition = self._partition_of(row, record.key)
            span = SendSpan(row.topic, bytes(row.value))  # The row has the event's trace context, also if the record is bare.
            headers = record.headers | dict(self._headers(row, partition)) | dict(span.headers)
            self._producer.produce(
                row.topic,
                key=record.key,
                value=record.value,
                headers=list(headers.items()),
                on_delivery=partial(self._on_report, rows, is_alone, span),
                **({} if partition is None else {"partition": partition}),
            )
        except HistoryMissing:
            self.refused[row] = NO_HISTORY  # The key's partition cannot be determined.
        except KafkaException as error:  # The client has rejected this very row, so no other row can be the cause.
            self._record_error(rows, error.args[0], is_alone=True)
        except BufferError as error:  # The producer's queue is full. The row stays unsent, for a later batch.
            self.errors.append(str(error))
        except Exception as error:  # noqa: BLE001 - a damaged row can cause any, and must not stop the other rows
            self.refused[row] = of_exception(row, error)
        else:
            self._in_flight += 1

    def _partition_of(self, row: OutboxEvent, key: bytes) -> int | None:
        return self._choose_partition(row.topic, key)

    def _on_report(self, rows: Rows, is_alone: bool, span: SendSpan, error: KafkaError | None, message: Message | None) -> None:
        """Handle the delivery report for the first of `rows`."""
        self._in_flight -= 1
        error = delivery_error(error, message)
        span.end(error.name() if error is not None else None)
        if error is None:
            self._acknowledge(rows, message)
        else:
            self._record_error(rows, error, is_alone=is_alone)

    def _acknowledge(self, rows: Rows, message: Message | None) -> None:
        """Record that Kafka has stored the first of `rows`, so that the next row of that key may go."""
        row = rows.popleft()
        self.acknowledged.append(row)
        if message is not None:  # A caller's own producer may report without one.
            self.placed.append((row, int(message.partition() or 0), int(message.offset() or 0)))
        if rows:
            self._ready.append(rows)

    def _record_error(self, rows: Rows, error: KafkaError, *, is_alone: bool) -> None:
        """Classify an error. A topic error (OF_TOPIC) refuses the row; a record error (OF_EVENT) only if it was sent alone."""
        name = error.name()
        if name in OF_TOPIC or (name in OF_EVENT and is_alone):
            self.refused[rows[0]] = name
        elif name in OF_EVENT:
            self._suspects.append(rows)
        elif name == NO_OFFSET and rows[0].id not in self._resent:
            self._resend(rows, error)
        else:
            self.failed.append(rows[0])
            self.errors.append(f"{rows[0].topic}: {error.str()}")
            self.cause = self.cause or KafkaException(error)

    def _resend(self, rows: Rows, error: KafkaError) -> None:
        """Send a row again with the same producer, which the partition knows by now, since a later batch has succeeded."""
        if not self._resent:
            log.warning("events for %s are sent again: %s", rows[0].topic, error.str())
        self._resent.add(rows[0].id)
        self._ready.append(rows)
