"""A periodic job of the background worker that enqueues lost mail and export tasks again, and deletes expired work.

Each of these Celery tasks has a database row (`task_rows`), whose `due_at` is its next attempt, or null once the task has ended.
"""

import logging
import threading
from datetime import timedelta

from servicekit.outbox import tasks
from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.outbox.publishing import now, unit_of_work

from board_web.club.personal import export_files
from board_web.club.personal.export_files import EXPORTS
from board_web.forum.mail.approval_mail import APPROVALS
from board_web.forum.mail.models import MailBatch, ResetMail
from board_web.forum.mail.notification_mail import BATCHES, too_old
from board_web.forum.mail.reset_mail import RESET_MAILS
from board_web.forum.mail.subscriptions import CONFIRMATIONS

log = logging.getLogger(__name__)
INTERVAL_SECONDS = 60.0
# A task this late counts as lost, and its row gets a new task id. Should the old task still run, it finds no row and stops.
OVERDUE = timedelta(minutes=15)
KINDS = (RESET_MAILS, EXPORTS, CONFIRMATIONS, BATCHES, APPROVALS)


class RetrySweeper(LeaderPeriodic):
    """Sweeps in the leading worker only. The first sweep is delayed, so that tasks still queued after a downtime run first."""

    name = "errands"  # The job's name among the worker's components.

    def __init__(self) -> None:
        super().__init__(INTERVAL_SECONDS, initial_delay_seconds=INTERVAL_SECONDS, errors=(OSError,))
        self._late_mails = 0
        self._is_batch_late = False

    def run_once(self, stop: threading.Event) -> None:
        self.sweep()

    def sweep(self) -> None:
        self._late_mails = ResetMail.objects.filter(due_at__isnull=False, created_at__lt=now() - OVERDUE).count()
        if (given_up := ResetMail.objects.filter(due_at__isnull=True)).exists():
            with unit_of_work():
                given_up.delete()
        self._is_batch_late = MailBatch.objects.filter(due_at__isnull=False, created_at__lt=now() - OVERDUE).exists()
        if too_old().exists():
            with unit_of_work():
                count = too_old().update(due_at=None)
            log.error("%d notifications could not be mailed in time, and are given up", count)
        # Tasks reach the queue through the outbox table. While the outbox is stuck, a late task is not lost but still unsent.
        if not tasks.is_stuck(now() - OVERDUE):
            for kind in KINDS:
                if count := kind.renew(due_at__lt=now() - OVERDUE):
                    log.warning("%d tasks %s were overdue, and are enqueued again", count, kind.task)
        export_files.remove_expired()

    def warning(self) -> str | None:
        """Return a health warning if the last sweep found late mail."""
        if self.has_handed_over:  # Another worker is the leader now, so the last sweep is out of date.
            return None
        if self._is_batch_late and not self._late_mails:
            return "notification mails are late; see the log of this worker"
        return f"{self._late_mails} reset mails are late; see the log of this worker" if self._late_mails else None


def renew_all() -> None:
    """Enqueue every unfinished task again, after the queue may have been lost."""
    for kind in KINDS:
        kind.renew()


def make_retry_sweeper() -> RetrySweeper:
    return RetrySweeper()
