"""A background worker component that enqueues lost mail and export tasks again, and deletes abandoned and expired work."""

import logging
import threading
from datetime import timedelta

from servicekit.outbox import tasks
from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.outbox.publishing import now, unit_of_work

from board_web.personal import export_files
from board_web.personal.approval_mail import APPROVALS
from board_web.personal.export_files import EXPORTS
from board_web.personal.mail import RESET_MAILS
from board_web.personal.models import MailBatch, MailItem, ResetMail
from board_web.personal.notification_mail import AGE_MAX, BATCHES
from board_web.personal.subscriptions import CONFIRMATIONS

log = logging.getLogger(__name__)
INTERVAL_SECONDS = 60.0
# A task that is this late counts as lost. If it was only slow, it later finds no row and does nothing.
OVERDUE = timedelta(minutes=15)
KINDS = (RESET_MAILS, EXPORTS, CONFIRMATIONS, BATCHES, APPROVALS)


class RetrySweeper(LeaderPeriodic):
    """Its first sweep is delayed, so that a worker that was stopped for long first runs the tasks that are still queued."""

    name = "errands"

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
        if (too_old := MailItem.objects.filter(due_at__isnull=False, at__lt=now() - AGE_MAX)).exists():
            with unit_of_work():
                count = too_old.update(due_at=None)
            log.error("%d notifications could not be mailed within %s, and are given up", count, AGE_MAX)
        # While the outbox relay is behind, a late task may not have been sent to the queue yet.
        if not tasks.is_stuck(now() - OVERDUE):
            for kind in KINDS:
                if count := kind.renew(due_at__lt=now() - OVERDUE):
                    log.warning("%d tasks %s were overdue, and are enqueued again", count, kind.task)
        export_files.remove_expired()

    def warning(self) -> str | None:
        if self.has_handed_over:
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
