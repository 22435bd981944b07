"""Handles outbox rows that cannot be sent (poison messages): classifies the errors, marks the rows, and schedules retries.

A refused row stays in the outbox until it is accepted or an operator drops it. It blocks later rows of its topic and key, and no
others. It is retried periodically, because somebody may have created the topic, granted an ACL or raised a limit.
"""

import logging
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta

from django.db.models import Count, QuerySet
from django.utils import timezone

from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox.models import REFUSAL_LENGTH_MAX, OutboxEvent

log = logging.getLogger(__name__)
TOPIC_RETRY_SECONDS = 5.0
EVENT_RETRY_SECONDS = 60.0
SUMMARY_MAX = 20
_MISSING = "the topic does not exist; create it"
_TOO_LARGE = "the event is too large; raise the topic's max.message.bytes, or message.max.bytes in KAFKA_OPTIONS"
TASK_NOT_SENT = "TASK_NOT_SENT"  # The row holds a Celery task, which Celery's broker did not take.
# The cluster responds, but the row's topic has been failing for a while with errors that are usually temporary.
NOT_ACKNOWLEDGED = "NOT_ACKNOWLEDGED"
# The relay (the outbox's sender) holds the row back itself, because it cannot tell the partition of its key (`partitioning`).
NO_HISTORY = "NO_PARTITION_HISTORY"
_RAISED = "! "  # The prefix of a refusal that quotes a Python exception.
# Errors that affect a whole topic (OF_TOPIC) or a single event (OF_EVENT), by librdkafka's names, with advice for the operator.
# Any other error is not the fault of a row, so the relay tries the whole batch again.
OF_TOPIC = {
    "UNKNOWN_TOPIC_OR_PART": _MISSING,
    "UNKNOWN_TOPIC_ID": _MISSING,
    "_UNKNOWN_TOPIC": _MISSING,
    "_UNKNOWN_PARTITION": _MISSING,
    "TOPIC_AUTHORIZATION_FAILED": "this client may not write to the topic; grant it WRITE",
    NO_HISTORY: (
        "the topic partition-history is missing, incomplete or hidden, so events could lose their order; grant this client READ "
        "on it, or start the board once with BOARD_RECOVER_PARTITIONS=1"
    ),
    TASK_NOT_SENT: "no broker has taken the task; see the worker's log",
    NOT_ACKNOWLEDGED: "the brokers do not acknowledge it; check the topic's min.insync.replicas, and the worker's log",
}
OF_EVENT = {
    "MSG_SIZE_TOO_LARGE": _TOO_LARGE,
    "RECORD_LIST_TOO_LARGE": _TOO_LARGE,
    "INVALID_RECORD": "the broker finds the record invalid; see its log",
    "INVALID_TIMESTAMP": "the record's time is out of the topic's range; check the clocks",
    "POLICY_VIOLATION": "a policy of the cluster forbids the record",
    "TOPIC_EXCEPTION": "the topic is internal, or its name is not valid",
    "_INVALID_ARG": "the topic's name is not valid",
}


class BrokerFailed(Exception):
    """Celery's broker or result backend did not take a task."""


@dataclass(frozen=True)
class Refused:
    """How many rows one topic refuses with one error."""

    topic: str
    error: str
    count: int

    @property
    def reason(self) -> str:
        return reason_of(self.error)

    def __str__(self) -> str:
        return f"{self.count} refused by {self.topic}: {self.reason}"


def reason_of(error: str) -> str:
    """Explain a value of the column `refusal` to an operator."""
    if error.startswith(_RAISED):
        return f"sending it raises {error.removeprefix(_RAISED)}; see the worker's log"
    return OF_TOPIC.get(error) or OF_EVENT.get(error, error)


def of_exception(row: OutboxEvent, error: BaseException) -> str:
    """Return the value of the column `refusal` for a row whose sending has raised `error`, and log it if it is new."""
    text = "".join(letter if letter.isprintable() else " " for letter in f"{_RAISED}{type(error).__name__}: {error}")
    refusal = text if len(text) <= REFUSAL_LENGTH_MAX else text[: REFUSAL_LENGTH_MAX - 1] + "…"
    if row.refusal != refusal:
        log.warning("row %d of the outbox cannot be sent", row.id, exc_info=error)
    return refusal


def refused(using: str | None = None) -> QuerySet[OutboxEvent]:
    return OutboxEvent.objects.db_manager(using).filter(retry_at__isnull=False)


def retry_now(rows: QuerySet[OutboxEvent]) -> int:
    """Let the relay send these `refused` rows again without waiting for their time. Return their number."""
    with write_lock(rows.db):  # Queues for SQLite's write lock.
        return rows.update(retry_at=timezone.now())


def summary(using: str | None = None) -> list[Refused]:
    groups = refused(using).values_list("topic", "refusal").annotate(count=Count("id")).order_by("topic", "refusal")
    return [Refused(*group) for group in groups[:SUMMARY_MAX]]


def mark(errors: Mapping[OutboxEvent, str], using: str | None = None) -> None:
    """Store each row's error and the time of its next retry. Only a row's first refusal is logged."""
    groups: dict[tuple[str, str], list[OutboxEvent]] = defaultdict(list)
    for row, error in errors.items():
        groups[row.topic, error].append(row)
    for (topic, error), rows in groups.items():
        retry_at = timezone.now() + timedelta(seconds=TOPIC_RETRY_SECONDS if error in OF_TOPIC else EVENT_RETRY_SECONDS)
        unsent = OutboxEvent.objects.db_manager(using).filter(id__in=[row.id for row in rows], sent_at__isnull=True)
        unsent.update(refusal=error, retry_at=retry_at)
        if count := sum(row.retry_at is None for row in rows):
            log.error("%s. Later events of the same key wait; see `manage.py outbox`", Refused(topic, error, count))
