"""Makes Celery tasks durable: each has a database row, written in the transaction that enqueues it (ADR 0068).

A row is unfinished while its `due_at` is set. Invariants: a task does its work only while an unfinished row has its id, so a
duplicate, late or restored task does nothing. A row whose task was lost or dead-lettered gets a new task (`retry_sweeper`).
"""

import logging
import traceback
import uuid
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Generic, TypeVar

from django.db import DatabaseError, InterfaceError, models
from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox.publishing import now, unit_of_work
from servicekit.outbox.tasks import enqueue
from servicekit.rest.problems import Unavailable
from servicekit.runtime.outages import is_database_outage

log = logging.getLogger(__name__)
# The pause before a retry is a quarter of the time since the request, within these bounds: an exponential back-off.
PAUSE_MIN, PAUSE_MAX = timedelta(seconds=2), timedelta(minutes=10)
running = ContextVar("running", default="")  # Names the row that this thread works on, in the same way at every attempt.


class TaskRow(models.Model):
    """The base of rows that are saved with a task, so that a lost task can be enqueued again (`Kind`)."""

    task_id = models.UUIDField(unique=True)
    created_at = models.DateTimeField()
    due_at = models.DateTimeField(null=True)  # When the task should run next; null when it has ended.
    # Why the last attempt failed, if it is a problem that the operator has to fix (`TryAgain`).
    failure = models.TextField(null=True)

    class Meta:
        abstract = True


E = TypeVar("E", bound=TaskRow)


class TryAgain(Exception):
    """The work has failed, and may succeed later. The message is logged, so it must contain no personal data.

    `failure` is the cause for the operator. It is stored in the row, and `./board status` shows it for mail.
    """

    def __init__(self, message: str = "", failure: str | None = None) -> None:
        super().__init__(message)
        self.failure = failure


def pause_after(age: timedelta) -> timedelta:
    """Return the pause before the next attempt at work that has waited for this long."""
    return min(max(age / 4, PAUSE_MIN), PAUSE_MAX)


@dataclass(frozen=True)
class Kind(Generic[E]):
    """A type of durable task. `work` finishes a row or raises an exception, and is retried until the row is `timeout` old."""

    task: str  # The name of the Celery task. Outbox rows and queues store it, so it must never change.
    model: type[E]
    work: Callable[[E], None]
    timeout: timedelta

    def begin(self, row: E) -> None:
        """Save a new row and enqueue its task. Call it in a transaction."""
        row.created_at = row.due_at = now()
        row.task_id = enqueue(self.task)  # Writes to the outbox table, so the task is sent only if the row is committed.
        row.save(force_insert=True)

    def attempt(self, task_id: uuid.UUID) -> timedelta | None:
        """Run the work for this task's row. Return the pause before the next attempt, or None if none is needed."""
        unfinished = self.model._default_manager.filter(task_id=task_id, due_at__isnull=False)
        try:
            row = unfinished.first()
            if row is None:
                return None
            pause, failure = self._work(row)
            with write_lock():
                unfinished.update(due_at=now() + pause if pause else None, failure=failure)
        except (DatabaseError, InterfaceError) as error:
            if is_database_outage(error):
                log.warning("%s cannot use the database, will retry: %s", self.task, type(error).__name__)
                return PAUSE_MIN
            stack = "".join(traceback.format_tb(error.__traceback__))  # The error's message could contain personal data.
            log.error("%s raised %s, will retry\n%s", self.task, type(error).__name__, stack)
            return PAUSE_MAX
        return pause

    def _work(self, row: E) -> tuple[timedelta | None, str | None]:
        """Return the pause before the next attempt and the failure, or None for both if the work has ended."""
        age = now() - row.created_at
        if age > self.timeout:
            log.error("%s is given up: it has not succeeded within %s", self.task, self.timeout)
            return None, None
        token = running.set(f"{self.task} {row.pk} {row.created_at.timestamp()}")
        try:
            self.work(row)
        except Exception as error:  # noqa: BLE001 - Celery would log a traceback, which could contain personal data
            cause = error if isinstance(error, TryAgain) else f"{self.task} raised {type(error).__name__}"
            log.log(logging.WARNING if isinstance(error, TryAgain | Unavailable) else logging.ERROR, "%s, will retry", cause)
            return pause_after(age), error.failure if isinstance(error, TryAgain) else None
        finally:
            running.reset(token)
        return None, None

    def renew(self, **conditions: datetime) -> int:
        """Enqueue new tasks for the unfinished rows that match these filters, and return their number."""
        rows = self.model._default_manager.filter(due_at__isnull=False, **conditions)
        keys = list(rows.values_list("pk", flat=True))
        for key in keys:
            with unit_of_work():
                rows.filter(pk=key).update(task_id=enqueue(self.task), due_at=now())
        return len(keys)
