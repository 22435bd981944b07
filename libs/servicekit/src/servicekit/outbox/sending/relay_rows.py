"""The queries by which a relay (the loop that sends an outbox to Kafka) reads unsent rows, marks them, and deletes old ones.

A row holds an event or a Celery task. One that could not be sent may be marked as refused, and is retried later (`refusals`).
"""

from collections.abc import Collection, Sequence, Sized
from datetime import timedelta

from django.db import transaction

from servicekit.db import plain_sql
from servicekit.db.pruning import Pruning
from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox import refusals, tasks
from servicekit.outbox.models import IdempotencyKey, OutboxEvent
from servicekit.outbox.sending import selection
from servicekit.outbox.sending.delivery import Delivery
from servicekit.outbox.sending.relay_positions import RelayPositions
from servicekit.runtime import crash_points

BATCH_ROWS = 500
# A batch ends with the row that reaches this size. While it is sent, it takes about three times as much memory.
BATCH_BYTES = 8 << 20
KEEP = timedelta(days=1)  # How long sent events and idempotency keys are kept.
_ANY_UNSENT_ROW = "SELECT id FROM outbox_event WHERE sent_at IS NULL LIMIT 1"
_MARK_AS_SENT = "UPDATE outbox_event SET sent_at = %s, refusal = '', retry_at = NULL WHERE {}"
_IDS = "SELECT id FROM outbox_event WHERE {}"


class RelayRows:
    """The outbox table of the database `alias`. It remembers a summary of the refused rows, so that /readyz needs no query."""

    def __init__(self, alias: str) -> None:
        self._alias = alias
        self.is_batch_full = False  # Whether the rows that were read last have reached BATCH_BYTES.
        self._refused: list[refusals.Refused] = []
        self._pruning = Pruning(KEEP, {OutboxEvent: "sent_at", IdempotencyKey: "created_at"}, alias)

    def read_unsent(
        self, *, is_sending_tasks: bool, are_events_failing: bool, failing_topics: Collection[str] = ()
    ) -> tuple[list[OutboxEvent], list[OutboxEvent]]:
        """Return the next events and the next tasks. While one kind is stuck, it must not crowd the other out of the batch.

        Nor must the large events of `failing_topics` crowd out those of other topics.
        """
        if not self.is_batch_full:  # Small events need no help: a whole batch of them is soon refused (`FailingTopics`).
            failing_topics = ()
        if is_sending_tasks:  # The previous tasks are still being sent, so read only events.
            return self._read(are_tasks=False, failing_topics=failing_topics), []
        # An idle relay runs only this query, which is much cheaper without the ORM.
        if not plain_sql.rows(_ANY_UNSENT_ROW, using=self._alias):
            self.forget_refused()
            return [], []
        if are_events_failing:  # They may pile up, so tasks get a limit of their own.
            events, task_rows = self._read(are_tasks=False, failing_topics=failing_topics), self.read_tasks()
        else:
            rows = self._read(are_tasks=None)
            events = [row for row in rows if row.topic != tasks.QUEUE]
            task_rows = [row for row in rows if row.topic == tasks.QUEUE]
        if not events and not task_rows:  # All unsent rows are refused, or blocked by a refused one.
            self._refused = refusals.summary(self._alias)
        return events, task_rows

    def read_tasks(self) -> list[OutboxEvent]:
        return self._read(are_tasks=True)

    def _read(self, *, are_tasks: bool | None, failing_topics: Collection[str] = ()) -> list[OutboxEvent]:
        rows = selection.sendable(BATCH_ROWS, self._alias, tasks=are_tasks, bytes_max=BATCH_BYTES, failing_topics=failing_topics)
        if not are_tasks:  # Tasks alone are sent in the background, and do not pace the relay.
            self.is_batch_full = sum(_size(row.value) for row in rows) >= BATCH_BYTES
        return rows

    def mark(self, delivery: Delivery, positions: RelayPositions | None = None) -> None:
        """Mark the rows of a delivery as sent or refused, and store their `positions` in Kafka, in one transaction.

        If the process dies before this, the rows are sent again. Rows that a failover has lost meanwhile are left out.
        """
        if delivery.acknowledged:
            crash_points.reach("outbox.after-send-before-mark")
        if delivery.acknowledged or delivery.refused:
            with write_lock(self._alias), transaction.atomic(self._alias):
                sent = self._mark_as_sent(delivery.acknowledged)
                refusals.mark({row: delivery.refused[row] for row in self._still_stored(delivery.refused)}, self._alias)
                if positions is not None:
                    positions.record(sent, delivery.placed)
        if delivery.refused or self._refused:
            self._refused = refusals.summary(self._alias)

    def _mark_as_sent(self, rows: list[OutboxEvent]) -> list[OutboxEvent]:
        """Mark those of the rows that the database still has, and return them."""
        now = plain_sql.current_time(self._alias)
        condition, values = selection.where_same(rows)
        count = plain_sql.execute(_MARK_AS_SENT.format(condition), now, *values, using=self._alias)
        return rows if count == len(rows) else self._still_stored(rows)

    def _still_stored(self, rows: Collection[OutboxEvent]) -> list[OutboxEvent]:
        """Return those of the rows that the database still has. For the rest of the transaction, their ids identify them."""
        if not rows:
            return []
        condition, values = selection.where_same(rows)
        ids = {row_id for (row_id,) in plain_sql.rows(_IDS.format(condition), *values, using=self._alias)}
        return [row for row in rows if row.id in ids]

    def prune_if_due(self) -> None:
        self._pruning.prune_if_due()

    @property
    def has_refused(self) -> bool:
        return bool(self._refused)

    def forget_refused(self) -> None:
        self._refused = []

    def problem(self) -> str | None:
        """Describe the topics that accept no events at all, if there are any."""
        return _describe([refusal for refusal in self._refused if refusal.error in refusals.OF_TOPIC])

    def warning(self) -> str | None:
        """Describe the single events that were refused, if there are any."""
        return _describe([refusal for refusal in self._refused if refusal.error not in refusals.OF_TOPIC])


def _size(value: object) -> int:
    return len(value) if isinstance(value, Sized) else 0  # On SQLite, a damaged row can have a value of any type.


def _describe(refused: Sequence[refusals.Refused]) -> str | None:
    return f"events wait, see `manage.py outbox`. {'. '.join(map(str, refused))}" if refused else None
