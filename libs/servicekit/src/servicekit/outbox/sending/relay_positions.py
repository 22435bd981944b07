"""Keeps the position table up to date for a relay (the loop that sends an outbox to Kafka).

That table has the offsets at which Kafka has stored the events, by which a lost log or database is detected (`position_table`).
Services that have it also choose each event's partition themselves (`partitioning`). In other projects, events are sent as they
are, and nothing is stored.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from servicekit.outbox import position_table
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending.delivery import Delivery
from servicekit.outbox.sending.partitioning import HistoryMissing, Partitioner


class RelayPositions:
    """Where a relay's events go in Kafka. For each batch, call `begin_batch`, `make_delivery` and `record` in this order."""

    def __init__(self) -> None:
        self._partitioner = Partitioner()
        self._sending: position_table.Sending | None = None  # The current batch, or None without a position table.

    def begin_batch(self) -> None:
        """Read the stored positions. In an intact log, the whole batch lands after them."""
        self._sending = position_table.Sending() if position_table.is_enabled() else None

    def make_delivery(self, producer: Any, events: Sequence[OutboxEvent], delivery_class: type[Delivery] = Delivery) -> Delivery:
        """Return a delivery that gives each record its source header and partition. Raises KafkaException if a request fails."""
        if self._sending is None:
            return delivery_class(producer, events)
        # The partitioner needs the topics' past partition counts. If they are missing, `choose` refuses each such row.
        with suppress(HistoryMissing):
            self._partitioner.refresh(producer, {row.topic for row in events})
        return delivery_class(producer, events, self._sending.headers, self._partitioner.choose)

    def record(self, sent: Sequence[OutboxEvent], placed: Sequence[tuple[OutboxEvent, int, int]]) -> None:
        """Store the positions of the rows `sent`, in the transaction that marks them. `placed` is that of their delivery.

        A row that the database has lost gets none, so that its record in Kafka reveals the loss.
        """
        if self._sending is not None:
            ids = {row.id for row in sent}
            self._sending.record(list(ids), [(row, number, offset) for row, number, offset in placed if row.id in ids])
