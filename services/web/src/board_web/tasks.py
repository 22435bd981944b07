"""The web service's Celery tasks. They take no arguments: a task's id identifies its database row (`task_rows`)."""

import uuid
from typing import Any

from celery import Task, shared_task

from board_web.base.task_rows import Kind
from board_web.club.personal.export_files import EXPORTS
from board_web.forum.mail.approval_mail import APPROVALS
from board_web.forum.mail.notification_mail import BATCHES
from board_web.forum.mail.reset_mail import RESET_MAILS
from board_web.forum.mail.subscriptions import CONFIRMATIONS


@shared_task(name=RESET_MAILS.task, bind=True, max_retries=None)
def send_reset_mail(task: Task) -> None:
    """Send the requested password reset links."""
    _attempt(task, RESET_MAILS)


@shared_task(name=EXPORTS.task, bind=True, max_retries=None)
def export_data(task: Task) -> None:
    """Write a user's data export."""
    _attempt(task, EXPORTS)


@shared_task(name=CONFIRMATIONS.task, bind=True, max_retries=None)
def send_confirmation(task: Task) -> None:
    """Send the link that confirms an address."""
    _attempt(task, CONFIRMATIONS)


@shared_task(name=BATCHES.task, bind=True, max_retries=None)
def send_notification_mail(task: Task) -> None:
    """Send a batch of the notification mails that are due."""
    _attempt(task, BATCHES)


@shared_task(name=APPROVALS.task, bind=True, max_retries=None)
def send_approval_mail(task: Task) -> None:
    """Tell an applicant that their account has been approved."""
    _attempt(task, APPROVALS)


def _attempt(task: Task, kind: Kind[Any]) -> None:
    if (pause := kind.attempt(uuid.UUID(task.request.id))) is not None:
        raise task.retry(countdown=pause.total_seconds())
