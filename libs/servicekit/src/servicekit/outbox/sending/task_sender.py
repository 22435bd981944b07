"""Hands the outbox's Celery tasks to Celery, in a background thread of the relay (the loop that sends the outbox's rows).

Celery's broker need not be Kafka, and a call to it may block without a timeout. In a separate thread such a call delays neither
events nor the renewal of the relay's lease. Only the relay's own thread reads and marks rows.
A `Delivery` here only collects outcomes: the rows that were `acknowledged`, and those `refused`, which are retried later.
"""

import logging
import threading
import time
from collections import deque
from collections.abc import Sequence
from queue import SimpleQueue

from django.db import connections

from servicekit.outbox import refusals, tasks
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.refusals import TASK_NOT_SENT
from servicekit.outbox.sending.delivery import Delivery

log = logging.getLogger(__name__)
# A task whose sending takes longer is shown as refused until the call returns.
STALLED_SECONDS = 10.0
# A batch with a failure stops once it has run this long, so that new tasks do not wait behind many that fail slowly.
FAILING_BATCH_SECONDS = 2.0


def send(rows: Sequence[OutboxEvent], delivery: Delivery) -> None:
    """Hand each row to Celery, and record it in `delivery` as acknowledged or refused. A row's error is never raised."""
    for row in rows:
        try:
            from servicekit.outbox import task_messages  # noqa: PLC0415 - Celery is optional

            task_messages.send(bytes(row.value), row.key, is_service=tasks.is_service())
        except refusals.BrokerFailed as error:
            if row.refusal != refusals.TASK_NOT_SENT:
                log.warning("the task %s waits in the outbox: %s", row.key, error)
            delivery.refused[row] = refusals.TASK_NOT_SENT
        # The project's code runs here: its modules, routers, serializers and signal receivers.
        except (Exception, SystemExit) as error:  # noqa: BLE001
            delivery.refused[row] = refusals.of_exception(row, error)
        else:
            delivery.acknowledged.append(row.id)


class _Batch:
    def __init__(self, rows: Sequence[OutboxEvent]) -> None:
        # New tasks first, then those whose retry has been due for the longest time.
        self.waiting = sorted(rows, key=lambda row: (row.retry_at is not None, row.retry_at, row.id))
        self.outcomes: deque[Delivery] = deque()
        self.current: tuple[OutboxEvent, float] | None = None  # The row that is being sent, and since when.
        self.is_cancelled = False
        self.done = threading.Event()

    def send(self) -> None:
        began, has_failed = time.monotonic(), False
        for row in self.waiting:
            if self.is_cancelled or (has_failed and time.monotonic() - began > FAILING_BATCH_SECONDS):
                break
            outcome = Delivery(None, [])  # An empty one, which the function `send` fills.
            self.current = row, time.monotonic()
            send([row], outcome)
            self.current = None
            self.outcomes.append(outcome)
            has_failed = has_failed or bool(outcome.refused)


class TaskSender:
    """Sends one batch of tasks at a time. Its thread is reused for all batches, because Celery has connections per thread."""

    def __init__(self) -> None:
        self._batch: _Batch | None = None
        self._batches: SimpleQueue[_Batch | None] | None = None

    @property
    def is_busy(self) -> bool:
        """Whether there is a batch whose outcome `collect` has not yet reported in full."""
        return self._batch is not None

    def start(self, rows: Sequence[OutboxEvent]) -> None:
        assert not self.is_busy
        if self._batches is None:
            self._batches = SimpleQueue()
            threading.Thread(target=_work, args=(self._batches,), name="relay tasks", daemon=True).start()
        self._batch = _Batch(rows)
        self._batches.put(self._batch)

    def collect(self, delivery: Delivery, wait_seconds: float) -> None:
        """Wait up to `wait_seconds` for the batch, and add to `delivery` what was sent or refused since the last call."""
        if (batch := self._batch) is None:
            return
        if batch.done.wait(wait_seconds):
            self._batch = None
        while batch.outcomes:
            outcome = batch.outcomes.popleft()
            delivery.acknowledged += outcome.acknowledged
            delivery.refused |= outcome.refused
        row, started_at = batch.current or (None, 0.0)
        if row is not None and time.monotonic() - started_at > STALLED_SECONDS:
            log.warning("Celery's broker or result backend has not answered for %g s; tasks wait in the outbox", STALLED_SECONDS)
            delivery.refused[row] = TASK_NOT_SENT
            batch.current = None  # Report the stalled row only once.

    def cancel(self) -> None:
        """Skip the rows of the batch that have not begun. They stay unsent in the outbox."""
        if self._batch is not None:
            self._batch.is_cancelled = True

    def close(self) -> None:
        self.cancel()
        if self._batches is not None:
            self._batches.put(None)  # This ends the thread.
            self._batches = None


def _work(batches: SimpleQueue[_Batch | None]) -> None:
    while (batch := batches.get()) is not None:
        try:
            batch.send()
            # The project's signal receivers may have opened database connections in this thread.
            connections.close_all()
        finally:
            batch.done.set()
