"""Sends the rows of a hot key together, where `Delivery` would wait for Kafka after each of them (ADR 0197).

No row can overtake an older one of its key, for three reasons:

1. An idempotent producer numbers its records, and a broker that knows the producer accepts only the next number.
2. A key's first row goes alone. Once it is acknowledged with an offset, every in-sync replica of its partition knows the
   producer. The other rows follow it into that partition.
3. The producer never gives up a record and renumbers the later ones (GAPLESS_SETTINGS).

This is only a fast path, which blames no row. After any error, `Delivery` sends the rest and finds the cause.
"""

import logging
import math
import time
from collections import Counter, deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import islice
from typing import Any

from confluent_kafka import KafkaError, KafkaException, Message
from django.core.exceptions import ImproperlyConfigured

from servicekit.outbox import keys
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending.delivery import POLL_SECONDS, Delivery, Rows
from servicekit.outbox.sending.relay_positions import RelayPositions

log = logging.getLogger(__name__)
_FALLBACK = "the events of a hot key could not be sent together, and go one at a time: %s"
_PURGES_MAX = 10
_RETRIES_MAX = 2**31 - 1
GAPLESS_SETTINGS = {
    "enable.gapless.guarantee": True,  # The producer stops for good when a broker refuses a record.
    # That guarantee does not cover a record that runs out of time or retries. A project may have set either name of each limit.
    "delivery.timeout.ms": 0,
    "message.timeout.ms": 0,
    "retries": _RETRIES_MAX,
    "message.send.max.retries": _RETRIES_MAX,
    "linger.ms": 10,
}
HOT_KEY_ROWS = 5  # A key with this many rows in one batch is hot.
# The records have no timeout, so the relay discards the whole producer after this long without a delivery report.
TIMEOUT_SECONDS = 10.0
PAUSE_SECONDS = 60.0  # How long the relay does without pipelining after an error.
KEEP_SECONDS = 10.0  # How long an unused producer keeps its threads and connections.


class PipelinedDelivery(Delivery):
    """A delivery in two steps: the first row of each key, and then all other rows. It produces nothing more after an error."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        first_rows = [rows[0] for rows in self._ready]
        later_rows = [row for rows in self._ready for row in islice(rows, 1, None)]
        self._steps = deque([first_rows, later_rows])
        # By topic and key: the rows that are not acknowledged yet, and the partition in which the first row is stored.
        self._unacknowledged = {_topic_and_key(rows[0]): rows for rows in self._ready}
        self._partitions: dict[tuple[str, str], int | None] = {}

    def is_done(self) -> bool:
        return not self._in_flight and (not self._steps or self._has_failed())

    def advance(self) -> bool:
        if not self._in_flight:
            for row in self._steps.popleft():
                if self._has_failed():
                    break
                self._produce(deque([row]), is_alone=True)
        in_flight_before = self._in_flight
        if in_flight_before:
            self._producer.poll(POLL_SECONDS)
        return self._in_flight < in_flight_before

    def _has_failed(self) -> bool:
        return bool(self.refused or self.errors)

    def _partition_of(self, row: OutboxEvent, key: bytes) -> int | None:
        """Keep a key where its first row is. The client might move it to an added partition, which does not know the producer."""
        partition = self._partitions.get(_topic_and_key(row))
        return super()._partition_of(row, key) if partition is None else partition

    def _acknowledge(self, rows: Rows, message: Message | None) -> None:
        """Count a row only after all older ones of its key. Otherwise an older one would be resent alone, and end up last."""
        row = rows[0]
        topic_and_key = _topic_and_key(row)
        unacknowledged = self._unacknowledged[topic_and_key]
        if unacknowledged[0] is not row:
            return
        unacknowledged.popleft()
        if message is not None:
            self._partitions[topic_and_key] = message.partition()
        super()._acknowledge(rows, message)

    def _record_error(self, rows: Rows, error: KafkaError, *, is_alone: bool) -> None:
        self.errors.append(f"{rows[0].topic}: {error.str()}")


def _topic_and_key(row: OutboxEvent) -> tuple[str, str]:
    return row.topic, keys.for_order(row)


class Pipelining:
    """Decides which batches of a relay are pipelined, and owns their producer. Without a `producer_factory`, none are."""

    def __init__(self, producer_factory: Callable[[], Any] | None, positions: RelayPositions) -> None:
        self._producer_factory = producer_factory
        self._positions = positions
        self._producer: Any = None
        self._used_at = -math.inf
        self._paused_until = -math.inf

    def suits(self, events: Sequence[OutboxEvent]) -> bool:
        """Return whether the batch has a hot key, and no error is to be expected."""
        if self._producer_factory is None or time.monotonic() < self._paused_until:
            return False
        if any(row.refusal for row in events):
            return False
        row_counts = Counter((row.topic, row.key) for row in events)
        return any(count >= HOT_KEY_ROWS for count in row_counts.values())

    def send(self, events: Sequence[OutboxEvent], wait_for: Callable[[Delivery, float], None]) -> Delivery:
        """Send a batch that `suits`. Rows that are not acknowledged stay unsent, and none counts as refused."""
        assert self._producer_factory is not None
        outcome = Delivery(None, [])
        try:
            if self._producer is None:
                self._producer = self._producer_factory()
            delivery = self._positions.make_delivery(self._producer, events, PipelinedDelivery)
            outcome.acknowledged = delivery.acknowledged
            outcome.placed = delivery.placed
            wait_for(delivery, TIMEOUT_SECONDS)
            if not delivery.is_done():  # The relay has given up waiting, which it reports as an outage.
                outcome.errors += delivery.errors
            elif delivery.errors:
                log.warning(_FALLBACK, delivery.errors[0])
        except (KafkaException, ImproperlyConfigured) as error:
            # A handler may keep the log record, and the exception's traceback would then keep the producer alive.
            log.warning(_FALLBACK, str(error))
        finally:
            self._used_at = time.monotonic()
            if len(outcome.acknowledged) < len(events):
                self._paused_until = self._used_at + PAUSE_SECONDS
                self._drop_producer()
        return outcome

    def close_if_unused(self) -> None:
        if time.monotonic() - self._used_at > KEEP_SECONDS:
            self._drop_producer()

    def _drop_producer(self) -> None:
        producer, self._producer = self._producer, None
        if producer is None:
            return
        # The callback of each record refers to the producer, which is freed only when all of them have run. One purge is not
        # enough, because a response can put records back into the queue meanwhile.
        for _ in range(_PURGES_MAX):
            with suppress(KafkaException):  # The producer raises its fatal error, which interrupts the callbacks.
                producer.purge()
                if not producer.flush(POLL_SECONDS):
                    return
