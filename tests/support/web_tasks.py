"""A stand-in for the relay and the Celery worker of the web service."""

import json
import uuid
from datetime import timedelta

from board_web.club.personal.retry_sweeper import KINDS
from servicekit.outbox import tasks
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import now


def run_tasks(*, again: bool = False) -> list[timedelta | None]:
    """Run the tasks enqueued since the last call, or all if `again`. Returns the retry delay that each asks for, or None."""
    rows = OutboxEvent.objects.filter(topic=tasks.QUEUE, **({} if again else {"sent_at": None})).order_by("id")
    kinds, found = {kind.task: kind for kind in KINDS}, list(rows)
    rows.update(sent_at=now())
    return [kinds[json.loads(bytes(row.value))["task"]].attempt(uuid.UUID(row.key)) for row in found]
