"""Rows of reports, blocks and removals. They name posts, comments and people by id; only `ReportedText` has a copy of a text."""

from datetime import timedelta

from board_rules.decisions.models import REASON_MAX
from django.db import models
from django.utils.translation import gettext_lazy as _

from board_web.accounts.models import User
from board_web.markup.picture_addresses import ID_LENGTH

NOTE_MAX = 500
# How long the copy of a reported text outlasts its last report. Pages and the docs name this time.
COPY_RETENTION = timedelta(days=30)


class Kind(models.TextChoices):
    """What can be reported."""

    ARTICLE = "article"
    COMMENT = "comment"


class Reason(models.TextChoices):
    SPAM = "spam", _("Spam or advertising")
    ABUSE = "abuse", _("Insults or harassment")
    PRIVACY = "privacy", _("Personal information")
    OTHER = "other", _("Something else")


class ReportedText(models.Model):
    """The copy of a post or a comment as it was reported. Open reports about the same wording share one."""

    # Empty for a comment.
    title = models.TextField(blank=True)
    content = models.TextField(blank=True)
    # The text is gone from this row. The row stays until a purge has removed the text from the database's files too.
    is_erased = models.BooleanField(default=False)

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
    """A member asks staff to look at a post or a comment. Only staff close it. A closed one stays, and counts for the limit."""

    reporter = models.ForeignKey(User, on_delete=models.CASCADE, related_name="reports")
    kind = models.CharField(max_length=10, choices=Kind)
    subject_id = models.BigIntegerField()
    # Who wrote the subject, if that person has an account.
    writer = models.ForeignKey(User, on_delete=models.SET_NULL, null=True, related_name="+")
    reason = models.CharField(max_length=10, choices=Reason)
    # Emptied when the report is closed: it may quote what has to be erased.
    note = models.CharField(max_length=NOTE_MAX, blank=True)
    is_open = models.BooleanField(default=True, db_index=True)
    created_at = models.DateTimeField()
    # Null once the copy is erased. Earlier releases stored neither this nor `closed_at`.
    text = models.ForeignKey(ReportedText, on_delete=models.SET_NULL, null=True, related_name="reports")
    closed_at = models.DateTimeField(null=True)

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
    """All that a suspended person wrote is to be removed. The row is how the worker knows, and how staff see what was done."""

    user = models.OneToOneField(User, on_delete=models.CASCADE, primary_key=True, related_name="+")
    staff = models.ForeignKey(User, on_delete=models.SET_NULL, null=True, related_name="+")
    reason = models.CharField(max_length=REASON_MAX)
    started_at = models.DateTimeField()
    # Until then a token of the person may still be valid, and write more.
    watch_until = models.DateTimeField()
    # When the services last had nothing left; null while they have.
    clean_at = models.DateTimeField(null=True)
    # Whether a service failed at the last try.
    is_delayed = models.BooleanField(default=False)
    # Whether one ever did. It may have removed a batch without saying so, which the counts then lack.
    was_delayed = models.BooleanField(default=False, db_default=False)
    # How many have been removed.
    articles = models.PositiveIntegerField(default=0)
    comments = models.PositiveIntegerField(default=0)
    likes = models.PositiveIntegerField(default=0)

    class Meta:
        db_table = "removal"
