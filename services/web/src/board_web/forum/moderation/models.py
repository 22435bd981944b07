"""Database models for reports, blocks and bulk removals. They refer to texts by id; only `ReportedText` holds a copy."""

from datetime import timedelta

from board_rules.decisions.models import REASON_MAX
from django.db import models
from django.db.models.functions import Now
from django.utils.translation import gettext_lazy as _

from board_web.accounts.models import User
from board_web.shared.markup.picture_addresses import ID_LENGTH

NOTE_MAX = 500
# How long the copy of a reported text is kept after its last report is closed. Pages and docs mention this duration.
COPY_RETENTION = timedelta(days=30)


class Kind(models.TextChoices):
    ARTICLE = "article"
    COMMENT = "comment"


class Reason(models.TextChoices):
    SPAM = "spam", _("Spam or advertising")
    ABUSE = "abuse", _("Insults or harassment")
    PRIVACY = "privacy", _("Personal information")
    OTHER = "other", _("Something else")


class ReportedText(models.Model):
    """The copy of a post or a comment as it was reported. Open reports about the same wording share one."""

    title = models.TextField(blank=True)  # Empty for a comment.
    content = models.TextField(blank=True)
    # The text was blanked. The row stays until the purge (the job that scrubs deleted texts from the database's files) has run.
    is_erased = models.BooleanField(default=False)
    # A deletion by staff from this time on erases the copy. Null if they have chosen to keep it.
    erasable_from = models.DateTimeField(null=True, db_default=Now())

    class Meta:
        db_table = "reported_text"


class ReportedPicture(models.Model):
    """A picture in a reported text. Its files are kept for staff while this row exists, also when it or its owner is deleted."""

    text = models.ForeignKey(ReportedText, on_delete=models.CASCADE, related_name="pictures")
    # Not foreign keys, because this row outlives both.
    picture_id = models.CharField(max_length=ID_LENGTH, db_index=True)
    owner_id = models.BigIntegerField(db_index=True)

    class Meta:
        db_table = "reported_picture"


class Report(models.Model):
    """A member's report about a post or comment. Only staff close it. Closed reports still count towards the rate limit."""

    reporter = models.ForeignKey(User, on_delete=models.CASCADE, related_name="reports")
    kind = models.CharField(max_length=10, choices=Kind)
    subject_id = models.BigIntegerField()  # The id of the reported post or comment.
    # The post below which a reported comment stands, and its author. Reports of releases up to 1.4.0 have neither.
    article_id = models.BigIntegerField(null=True)
    article_writer_id = models.BigIntegerField(null=True)
    # Who wrote the subject, if that person has an account.
    writer = models.ForeignKey(User, on_delete=models.SET_NULL, null=True, related_name="+")
    reason = models.CharField(max_length=10, choices=Reason)
    # Cleared when the report is closed, because it may quote what has to be erased.
    note = models.CharField(max_length=NOTE_MAX, blank=True)
    is_open = models.BooleanField(default=True, db_index=True)
    created_at = models.DateTimeField()
    # Null once the copy is erased. Earlier releases stored neither this nor `closed_at`.
    text = models.ForeignKey(ReportedText, on_delete=models.SET_NULL, null=True, related_name="reports")
    closed_at = models.DateTimeField(null=True)
    closable_from = models.DateTimeField(db_default=Now())  # Only decisions from this time on close it.

    class Meta:
        db_table = "report"
        indexes = (models.Index(fields=("subject_id", "kind"), name="report_subject"),)


class Block(models.Model):
    """`user` does not want to see what `blocked` writes."""

    user = models.ForeignKey(User, on_delete=models.CASCADE, related_name="blocks")
    blocked = models.ForeignKey(User, on_delete=models.CASCADE, related_name="+")
    created_at = models.DateTimeField()

    class Meta:
        db_table = "block"
        constraints = (models.UniqueConstraint(fields=("user", "blocked"), name="block_once"),)


class Removal(models.Model):
    """A job to remove everything that a suspended user wrote. The worker resumes it, and staff see its progress."""

    user = models.OneToOneField(User, on_delete=models.CASCADE, primary_key=True, related_name="+")
    staff = models.ForeignKey(User, on_delete=models.SET_NULL, null=True, related_name="+")
    reason = models.CharField(max_length=REASON_MAX)
    started_at = models.DateTimeField()
    watch_until = models.DateTimeField()  # Until then a token of the user may still be accepted, so more may be written.
    clean_at = models.DateTimeField(null=True)  # When the services last had nothing left to remove. Null while something is left.
    is_delayed = models.BooleanField(default=False)  # Whether a service failed in the last attempt.
    # Whether a service ever failed. The counts may then lack a batch whose response was lost.
    was_delayed = models.BooleanField(default=False, db_default=False)
    # How many items of each kind have been removed.
    articles = models.PositiveIntegerField(default=0)
    comments = models.PositiveIntegerField(default=0)
    likes = models.PositiveIntegerField(default=0)

    class Meta:
        db_table = "removal"
