"""A fast path for republishing a database: events that only repeat the log go straight to Kafka, and consumers skip them.

To erase deleted data, a purge publishes every row again as events, and then deletes the older log (ADR 0049). A redundant event
repeats what consumers have applied, and needs no outbox: if it is lost, the republish is unfinished, and the old log is kept.
Each key keeps its order, because an event is sent while its row is locked, and only if none of its key waits in the outbox.
"""

import json
from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from confluent_kafka import KafkaError, KafkaException, Message, Producer
from tinykraft_wire.client.delivery_reports import delivery_error

from servicekit.consuming import marks, redundant
from servicekit.consuming.positions import Partition
from servicekit.envelope import CONTENT_TYPE
from servicekit.outbox import keys, position_table, records
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import NewEvent, unit_of_work
from servicekit.outbox.sending.partitioning import Partitioner
from servicekit.upkeep.republishing.tables import Logged, Table, fact_of

BATCH_ROWS = 250
# How long rows stay locked while Kafka has not acknowledged their events. Writers must not wait for a broker that is down.
LOCKED_SECONDS = 1.0


@dataclass(frozen=True)
class Consumed:
    """What the board's consumers have applied: all records before `ends`, except those that became `dead_letters`."""

    ends: Mapping[Partition, int]
    dead_letters: Container[tuple[str, int, int]]

    @classmethod
    def read(cls, path: Path) -> Self:
        """Read a JSON object with both fields as lists of [topic, partition, offset]. Raises ValueError if that fails."""
        try:
            fields = json.loads(path.read_bytes())
            ends = {(topic, int(number)): int(offset) for topic, number, offset in fields["ends"]}
            return cls(ends, {(topic, int(number), int(offset)) for topic, number, offset in fields["dead_letters"]})
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise ValueError(f"{path} must list `ends` and `dead_letters` as [topic, partition, offset]: {error!r}") from error

    def has(self, partition: Partition, offset: int) -> bool:
        return offset < self.ends.get(partition, 0) and (*partition, offset) not in self.dead_letters


def is_redundant(table: Table, logged: Mapping[int, Logged], event: NewEvent) -> bool:
    """Return whether consumers have applied an event equal to this one. `logged` is the log's state of each row, by its id."""
    fact = fact_of(table, event)  # the value that the event gives one part of a row, such as its like count
    in_log = logged.get(fact.row_id)
    # The event is needed if the log lacks the row or this part, differs from the database, or a consumer has missed an event.
    if in_log is None or in_log.is_corrected or not in_log.is_applied or (part := in_log.parts.get(fact.part)) is None:
        return False
    return part.digest == fact.digest


class BulkSender:
    """Sends the redundant events of one run. `starts` are the log start offsets from which the run has read the log.

    For each batch, call `prepare`, then `send` while the rows are locked, and then `confirm`. All raise KafkaException.
    """

    def __init__(self, producer: Producer, starts: Mapping[Partition, int]) -> None:
        self._producer = producer
        self._partitioner = Partitioner()  # chooses the same partitions as the outbox does
        self._sending = position_table.Sending()  # supplies the `outbox` header, and stores the offsets of sent records
        # Read the history of partition counts only once: it covers every key in the log, and a reread could fail in a failover.
        self._partitioner.refresh(producer, {topic for topic, _ in starts})
        self._last_messages: dict[Partition, Message] = {}
        self._is_confirmed = True
        # Every record has a header with its outbox row's id, by which a restored older database is detected. These records have
        # no rows, so they share the id of a row that is created, counted as sent, and deleted.
        with unit_of_work():
            row = OutboxEvent.objects.create(topic="", key="", value=b"")
            shared_headers = [("content-type", CONTENT_TYPE), *self._sending.headers(row)]
            self._sending.record([row.id], [])
            row.delete()
        self._headers: dict[Partition, Any] = {  # Consumers skip a record while its partition begins at `start`.
            partition: [*shared_headers, (redundant.HEADER, str(start))] for partition, start in starts.items()
        }

    def prepare(self) -> None:
        self._is_confirmed = True

    def send(self, rows: Sequence[OutboxEvent], changed_keys: set[str]) -> list[OutboxEvent]:
        """Send the unsaved rows whose keys have only redundant events, and return the others, which belong in the outbox."""
        unsent = OutboxEvent.objects.filter(sent_at__isnull=True, key__in={row.key for row in rows})
        outbox_keys = changed_keys | set(unsent.values_list("key", flat=True))
        # Only the relay sends an event that has headers of its own, or is bare.
        outbox_keys |= {row.key for row in rows if records.has_options(bytes(row.value))}
        outbox_rows = []
        partition_numbers = {(row.topic, keys.for_record(row)): -1 for row in rows}  # -1 if unknown; the row goes to the outbox
        for topic, key in partition_numbers:
            if (number := self._partitioner.choose(topic, key)) is not None:
                partition_numbers[topic, key] = number
        for row in rows:
            key = keys.for_record(row)
            number = partition_numbers[row.topic, key]
            if row.key in outbox_keys or (headers := self._headers.get((row.topic, number))) is None:
                outbox_rows.append(row)
            else:
                self._producer.produce(row.topic, bytes(row.value), key, number, headers=headers, on_delivery=self._on_report)
        if self._producer.flush(LOCKED_SECONDS):  # Some events are still in flight, and may land after the rows are unlocked.
            self._is_confirmed = False
        return outbox_rows

    def _on_report(self, error: KafkaError | None, message: Message) -> None:
        if delivery_error(error, message) is None:
            self._last_messages[str(message.topic()), int(message.partition() or 0)] = message
        else:
            self._is_confirmed = False

    def confirm(self) -> bool:
        """Wait for all outcomes. Return False if an event may be lost, or was so late that it may follow a newer one."""
        if self._producer.flush(marks.FLUSH_SECONDS):  # returns the number of events that are still in flight
            raise KafkaException(KafkaError(KafkaError._TIMED_OUT))
        return self._is_confirmed

    def record_positions(self) -> None:
        """Store the offset of each partition's last event, as the outbox relay does, so that its loss from the log is noticed."""
        placed = [
            (OutboxEvent(topic=topic, value=message.value() or b""), number, int(message.offset() or 0))
            for (topic, number), message in self._last_messages.items()
        ]
        for placement in placed:
            # With one row in each transaction, this cannot deadlock with the relay.
            with unit_of_work():
                self._sending.record([], [placement])
