"""Celery tasks in the outbox: a task is enqueued if, and only if, its transaction commits (ADR 0068).

The relay (the outbox's sender) hands these rows to Celery. Celery is imported lazily, so projects without tasks do not need it.
"""

import uuid
from datetime import datetime
from importlib.util import find_spec
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.db import transaction

from servicekit.config.project import service_setting
from servicekit.outbox import databases
from servicekit.outbox.models import TASK_QUEUE, OutboxEvent
from servicekit.outbox.waking import wake_relay
from servicekit.worker import hooks

QUEUE = TASK_QUEUE
# The size limit of a task of this message board's own services (see `is_service`).
MESSAGE_BYTES_MAX = 10_000
# The size limit of a task for a project's own Celery app. In base64 it still fits into a Kafka record.
APP_MESSAGE_BYTES_MAX = 500_000


def enqueue(task: Any, *arguments: Any, using: str | None = None, **keywords: Any) -> uuid.UUID:
    """Write a Celery task into the outbox, and return its id. It is sent after the commit, and never after a rollback.

    `task` is a Celery task, its name, or a signature, which can carry options such as `countdown`. The other arguments are those
    of `delay()`, except `using`, which names the transaction's database as for `publish`.

    A task may be sent more than once, so it must be idempotent. Pass ids rather than personal data: the arguments stay in topics,
    dead letters and logs, from which deleted personal data is not erased.

    Raises TransactionManagementError outside a transaction, and ImproperlyConfigured without Celery or a Celery app. Raises
    TypeError if `task` is not a single task or does not take these arguments, and ValueError if the task cannot be serialized or
    is too large.
    """
    alias = databases.of_transaction(using, "a task is enqueued", function="enqueue")
    if find_spec("celery") is None:
        raise ImproperlyConfigured("enqueue() needs Celery, which is not installed")
    from servicekit.outbox import task_messages  # noqa: PLC0415 - Celery is optional

    message = task_messages.make(task, arguments, keywords, is_service=is_service())
    allowed = MESSAGE_BYTES_MAX if message.is_for_service else APP_MESSAGE_BYTES_MAX
    if len(message.value) > allowed:
        raise ValueError(
            f"the task {message.name} has {len(message.value):,} bytes, and {allowed:,} are allowed; pass the id of a row"
        )
    OutboxEvent.objects.using(alias).create(topic=QUEUE, key=str(message.id), value=message.value)
    transaction.on_commit(wake_relay, using=alias, robust=True)
    return message.id


def is_service() -> bool:
    """Return whether the project uses `servicekit.settings`, from which `servicekit.tasks.jobs` builds a Celery app."""
    return bool(service_setting("SERVICE")) and isinstance(service_setting("JOBS"), dict)


def is_stuck(since: datetime) -> bool:
    """Return whether a task that was enqueued at or before `since` is still unsent."""
    return OutboxEvent.objects.filter(topic=QUEUE, sent_at__isnull=True, created_at__lte=since).exists()


def renew_lost() -> None:
    """Have the apps enqueue again what the queue may have lost, by calling the functions they list in `after_lost_tasks`."""
    for function in hooks.functions("after_lost_tasks"):
        function()
