"""Work that a task owes to a person. The task's message has only its id; what it is about stays in these rows."""

from django.db import models

from board_web.accounts.models import User


class TaskRow(models.Model):
    """The row that is written with a task, so that a lost task can be enqueued again (`task_rows.Kind`)."""

    task_id = models.UUIDField(unique=True)
    created_at = models.DateTimeField()
    # When the task should run next; null when it has ended.
    due_at = models.DateTimeField(null=True)

    class Meta:
        abstract = True


class ResetMail(TaskRow):
    """Somebody has asked for a reset link. What they typed is not kept."""

    # The accounts that have not got their mail yet; none if nobody has that name or address.
    user_ids = models.JSONField()
    language = models.CharField(max_length=16)
    # Whether the limit of mails to an address has been applied: a retry is no further mail.
    is_counted = models.BooleanField(default=False)

    class Meta:
        db_table = "reset_mail"


class Export(TaskRow):
    """The latest file with their data that a person has asked for."""

    user = models.OneToOneField(User, on_delete=models.CASCADE, related_name="+")
    # In the storage of uploads; empty until it is complete, and after a failure.
    file_name = models.CharField(max_length=100, default="")

    class Meta:
        db_table = "data_export"
