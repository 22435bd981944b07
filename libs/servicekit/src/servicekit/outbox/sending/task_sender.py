"""Hands the outbox's Celery tasks to Celery, in background threads of the relay (the loop that sends the outbox's rows).

Celery's broker need not be Kafka, and a call to it may block without a timeout. In a separate thread such a call delays neither
events nor the renewal of the relay's lease. Only the relay's own thread reads and marks rows.
A `Delivery` here only collects outcomes: the rows that were `acknowledged`, and those `refused`, which are retried later.
"""

import logging
import math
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
# Celery waits for the broker's fsync after each task, so a backlog is sent by several threads, whose tasks then share an fsync.
# They stay below Celery's default `broker_pool_limit` of 10 connections.
THREADS_MAX = 8
ROWS_PER_THREAD = 10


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
            delivery.acknowledged.append(row)


class _Batch:
    """The tasks that `thread_count` threads send. Each calls `send` and then `leave`."""

    def __init__(self, rows: Sequence[OutboxEvent]) -> None:
        # New tasks first, then those whose retry has been due for the longest time.
        self._waiting = deque(sorted(rows, key=lambda row: (row.retry_at is not None, row.retry_at, row.id)))
        self.thread_count = self._threads_left = min(THREADS_MAX, math.ceil(len(rows) / ROWS_PER_THREAD))
        self._lock = threading.Lock()
        self.outcomes: deque[Delivery] = deque()
        self.in_flight: dict[int, tuple[OutboxEvent, float]] = {}  # The rows that are being sent, and since when, by id.
        self.is_cancelled = False
        self.done = threading.Event()

    def send(self) -> None:
        began, has_failed = time.monotonic(), False
        while (row := self._next_row()) is not None:
            if self.is_cancelled or (has_failed and time.monotonic() - began > FAILING_BATCH_SECONDS):
                break
            outcome = Delivery(None, [])  # An empty one, which the function `send` fills.
            self.in_flight[row.id] = row, time.monotonic()
            send([row], outcome)
            self.in_flight.pop(row.id, None)
            self.outcomes.append(outcome)
            has_failed = has_failed or bool(outcome.refused)

    def _next_row(self) -> OutboxEvent | None:
        with self._lock:
            return self._waiting.popleft() if self._waiting else None

    def leave(self) -> None:
        with self._lock:
            self._threads_left -= 1
            if not self._threads_left:
                self.done.set()


class TaskSender:
    """Sends one batch of tasks at a time. Its threads are reused for all batches, because Celery has connections per thread."""

    def __init__(self) -> None:
        self._batch: _Batch | None = None
        self._batches: SimpleQueue[_Batch | None] = SimpleQueue()
        self._thread_count = 0

    @property
    def is_busy(self) -> bool:
        """Whether there is a batch whose outcome `collect` has not yet reported in full."""
        return self._batch is not None

    def start(self, rows: Sequence[OutboxEvent]) -> None:
        assert rows and not self.is_busy
        self._batch = _Batch(rows)
        while self._thread_count < self._batch.thread_count:
            threading.Thread(target=_work, args=(self._batches,), name="relay tasks", daemon=True).start()
            self._thread_count += 1
        for _ in range(self._batch.thread_count):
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
        stalled = [row for row, since in batch.in_flight.copy().values() if time.monotonic() - since > STALLED_SECONDS]
        if stalled:
            log.warning("Celery's broker or result backend has not answered for %g s; tasks wait in the outbox", STALLED_SECONDS)
        for row in stalled:
            delivery.refused[row] = TASK_NOT_SENT
            batch.in_flight.pop(row.id, None)  # Report a stalled row only once.

    def cancel(self) -> None:
        """Skip the rows of the batch that have not begun. They stay unsent in the outbox."""
        if self._batch is not None:
            self._batch.is_cancelled = True

    def close(self) -> None:
        self.cancel()
        for _ in range(self._thread_count):
            self._batches.put(None)  # This ends a thread.
        self._thread_count = 0


def _work(batches: SimpleQueue[_Batch | None]) -> None:
    while (batch := batches.get()) is not None:
        try:
            batch.send()
            # The project's signal receivers may have opened database connections in this thread.
            connections.close_all()
        finally:
            batch.leave()
