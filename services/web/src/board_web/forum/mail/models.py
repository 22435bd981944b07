"""Database models for mail and subscriptions. They have the label of the app `personal`, whose migrations create their tables.

Most of them hold the arguments of a Celery task, whose message carries only its id, so that no personal data gets into Kafka.
"""

from django.db import models

from board_web.accounts.models import EMAIL_MAX, User
from board_web.base.task_rows import TaskRow


class ResetMail(TaskRow):
    """A pending request for a password reset link. What the visitor typed is not stored."""

    user_ids = models.JSONField()  # The accounts that still need their mail; empty if no account has that name or address.
    language = models.CharField(max_length=16)
    # Whether the rate limit on mails has been applied, so that a retry does not count again.
    is_counted = models.BooleanField(default=False)

    class Meta:
        app_label = "personal"
        db_table = "reset_mail"


class Frequency(models.TextChoices):
    AT_ONCE = "at_once"
    DAILY = "daily"
    NEVER = "never"


class Subscription(models.Model):
    """How a member wants notifications by mail. Without this row they get none."""

    user = models.OneToOneField(User, on_delete=models.CASCADE, primary_key=True, related_name="+")
    frequency = models.CharField(max_length=10, choices=Frequency)
    language = models.CharField(max_length=16)
    confirmed_email = models.CharField(max_length=EMAIL_MAX, default="")  # Mail is sent only while this is the account's address.
    # The secret in unsubscribe links. It is stored rather than signed, so that old links outlive a change of the board's keys.
    unsubscribe_key = models.CharField(max_length=32, unique=True)
    since = models.DateTimeField()  # Notifications from before this time are not mailed.
    is_limited = models.BooleanField(default=False, db_default=False)  # To staff notices, replies and mentions.

    class Meta:
        app_label = "personal"
        db_table = "mail_subscription"

    @property
    def is_confirmed(self) -> bool:
        return bool(self.confirmed_email) and self.confirmed_email == self.user.email

    @property
    def is_active(self) -> bool:
        return self.frequency != Frequency.NEVER and self.is_confirmed and self.user.is_active


class ConfirmationMail(TaskRow):
    """A pending mail with the link that confirms a member's address."""

    subscription = models.ForeignKey(Subscription, on_delete=models.CASCADE, related_name="+")

    class Meta:
        app_label = "personal"
        db_table = "confirmation_mail"


class ApprovalMail(TaskRow):
    """A pending mail that tells a user that staff have approved their account."""

    # The table was released without a database constraint, so only Django deletes this row with its account.
    user = models.ForeignKey(User, on_delete=models.CASCADE, db_constraint=False, related_name="+")

    class Meta:
        app_label = "personal"
        db_table = "approval_mail"


class MailItem(models.Model):
    """A notification to be mailed. It has no text, and is kept for some days afterwards to prevent duplicates.

    Mailing a post adds an item with the post's key as its `cause` and no `due_at`, so that no other notification mails it again.
    """

    subscription = models.ForeignKey(Subscription, on_delete=models.CASCADE, db_index=False, related_name="+")
    cause = models.CharField(max_length=40)  # The notification service's key for the event that caused the notification.
    at = models.DateTimeField(db_index=True)  # The time of that event.
    is_bulk = models.BooleanField()  # True for daily digests and for events with many recipients; False for personal mail.
    due_at = models.DateTimeField(null=True)  # When to send the item; null once it has been sent or dropped.
    failure = models.TextField(null=True)  # Why the last attempt failed, if the operator has to know.

    class Meta:
        app_label = "personal"
        db_table = "mail_item"
        constraints = (models.UniqueConstraint(fields=("subscription", "cause"), name="mail_item_once"),)
        indexes = (models.Index(fields=("due_at",), name="mail_item_due", condition=models.Q(due_at__isnull=False)),)


class MailBatch(TaskRow):
    """A task that sends due `MailItem`s. At most one exists for bulk and one for personal mail, leaving threads for others."""

    is_bulk = models.BooleanField(unique=True)

    class Meta:
        app_label = "personal"
        db_table = "mail_batch"


class SentMail(models.Model):
    """Written just before the server gets a mail's text, so that no retry sends it again. A refusal deletes it (ADR 0115)."""

    key = models.CharField(max_length=64, primary_key=True)  # From `mailer.key_of`.
    waits_until = models.DateTimeField(db_index=True)  # When the wait for the server's reply ends, or has ended.
    is_confirmed = models.BooleanField(default=False)
    # A mail has a row for each of its causes. Only the first one counts towards the daily budget.
    is_counted = models.BooleanField(default=True, db_default=True)

    class Meta:
        app_label = "personal"
        db_table = "sent_mail"


class MailPace(models.Model):
    """What holds bulk mail back: one row, or none. `pacing` reads and writes it."""

    id = models.SmallIntegerField(primary_key=True)
    daily_budget = models.PositiveIntegerField(null=True)  # Null for no limit.
    paused_until = models.DateTimeField(null=True)
    refusing_since = models.DateTimeField(null=True)  # The first pause since the server last accepted a mail.
    limited_at = models.DateTimeField(null=True)  # When mail last had to wait for the budget or for the server's own limit.

    class Meta:
        app_label = "personal"
        db_table = "mail_pace"


class MailServer(models.Model):
    """The mail server that staff have set: one row, or none. `smtp` reads and writes it."""

    id = models.SmallIntegerField(primary_key=True)
    host = models.TextField(default="")  # Empty if the row only records that the server in BOARD_SMTP_URL was tested.
    port = models.IntegerField(default=0)
    encryption = models.TextField(default="")
    username = models.TextField(default="")
    password = models.TextField(default="")  # Encrypted with Fernet.
    sender = models.TextField(default="")
    # Identifies the deployment that saved this row. Any other deployment, such as a restored backup, sends no mail with it.
    place = models.TextField(default="")
    tested = models.TextField(default="")  # A keyed hash of the settings with which a test message was last sent.

    class Meta:
        app_label = "personal"
        db_table = "mail_server"
