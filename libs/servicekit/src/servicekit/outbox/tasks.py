"""Celery tasks in the outbox: a task is enqueued if and only if its transaction commits (ADR 0068).

The relay hands these rows to Celery in place of its producer. As with events, one may be sent twice. A task's arguments lie in
topics, dead letters and logs, and no purge erases them: pass ids.
"""

import json
import logging
import uuid
from collections.abc import Sequence
from datetime import datetime

from django.apps import apps
from django.db import connection, transaction
from django.db.transaction import TransactionManagementError
from django.utils.module_loading import import_string

from servicekit.outbox.delivery import Delivery
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.refusals import TASK_NOT_SENT
from servicekit.outbox.waking import wake_relay

log = logging.getLogger(__name__)
# In place of a row's topic; no topic can have this name.
QUEUE = "(task queue)"
MESSAGE_BYTES_MAX = 10_000


def enqueue(task: str, *arguments: str | int) -> uuid.UUID:
    """Write the task of this name for the service's queue, and return its id. It never runs after a rollback.

    TransactionManagementError outside of a transaction; ValueError.
    """
    if not connection.in_atomic_block:
        raise TransactionManagementError(
            "a task is enqueued in the transaction that changes the rows: inside of transaction.atomic() or unit_of_work()"
        )
    task_id, value = uuid.uuid4(), json.dumps({"task": task, "arguments": arguments}).encode()
    if len(value) > MESSAGE_BYTES_MAX:
        raise ValueError(f"the task {task} has {len(value):,} bytes, and {MESSAGE_BYTES_MAX:,} are allowed; pass the id of a row")
    OutboxEvent.objects.create(topic=QUEUE, key=str(task_id), value=value)
    transaction.on_commit(wake_relay, robust=True)
    return task_id


def is_stuck(since: datetime) -> bool:
    """Whether a task from before that time has not left the outbox."""
    return OutboxEvent.objects.filter(topic=QUEUE, sent_at__isnull=True, created_at__lte=since).exists()


def renew_lost() -> None:
    """The queue may have lost its tasks: run the functions that the installed apps name in `after_lost_tasks`."""
    for app in apps.get_app_configs():
        for path in getattr(app, "after_lost_tasks", ()):
            import_string(path)()


def send(rows: Sequence[OutboxEvent], delivery: Delivery) -> None:
    """Note each row in `delivery`. After a failure the rest count as refused, so that they hold back no event."""
    # A project without tasks need not install Celery.
    from servicekit import jobs  # noqa: PLC0415

    for done, row in enumerate(rows):
        message = json.loads(bytes(row.value))
        try:
            jobs.send(message["task"], message["arguments"], row.key)
        except jobs.NOT_SENT as error:
            log.warning("%d tasks wait in the outbox: %s", len(rows) - done, error)
            delivery.refused |= dict.fromkeys(rows[done:], TASK_NOT_SENT)
            return
        delivery.acknowledged.append(row.id)
