"""Decides when a relay (the loop that sends an outbox to Kafka) starts the outbox's Celery tasks, and when it marks them as sent.

Tasks and events must not delay each other. So background threads hand the tasks to Celery (`task_sender`), and this module,
which runs in the relay's thread, waits for them only briefly. An empty `Delivery` here only collects the outcomes of tasks.
"""

import logging
import math
import time
from collections.abc import Sequence

from django.db import Error

from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending import relay_pacing
from servicekit.outbox.sending.delivery import Delivery
from servicekit.outbox.sending.relay_rows import RelayRows
from servicekit.outbox.sending.task_sender import TaskSender

log = logging.getLogger(__name__)


class RelayTasks:
    """The tasks that one relay is sending."""

    def __init__(self, rows: RelayRows) -> None:
        self._rows = rows
        self._sender = TaskSender()
        self._poll_at = math.inf  # When `poll_if_due` next reads the outbox.

    @property
    def is_busy(self) -> bool:
        """Whether tasks were started whose outcomes have not all been collected."""
        return self._sender.is_busy

    def start(self, task_rows: Sequence[OutboxEvent]) -> None:
        """Begin to send these tasks in the background, if there are any."""
        if task_rows:
            self._sender.start(task_rows)

    def collect(self, delivery: Delivery, wait_seconds: float) -> None:
        """Wait up to `wait_seconds` for the started tasks, and add those that were sent or refused to `delivery`."""
        self._sender.collect(delivery, wait_seconds)

    def schedule_poll(self) -> None:
        self._poll_at = time.monotonic() + relay_pacing.POLL_SECONDS

    def poll_if_due(self) -> None:
        """Mark finished tasks and start new ones while events are in flight, so that tasks do not wait for Kafka's timeout."""
        if time.monotonic() < self._poll_at:
            return
        outcomes = Delivery(None, [])
        self.collect(outcomes, 0)
        self._rows.mark(outcomes)
        if not self.is_busy:
            self.start(self._rows.read_tasks())
        self.schedule_poll()

    def cancel(self) -> None:
        """Skip the tasks that have not begun. They stay unsent in the outbox."""
        self._sender.cancel()

    def finish(self, wait_seconds: float) -> None:
        """At shutdown, mark the tasks that were sent since the last batch, so that the next relay does not repeat them."""
        self._sender.close()
        if not self.is_busy:
            return
        outcomes = Delivery(None, [])
        self.collect(outcomes, wait_seconds)
        try:
            self._rows.mark(outcomes)
        except Error as error:
            log.warning("%d tasks were sent, and will be sent again: %s", len(outcomes.acknowledged), error)
