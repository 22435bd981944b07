"""The models of the comment service.

A comment's `path` is its parent's path followed by its own id in fixed-width hexadecimal (a materialized path), so sorting by it
gives thread order. `Thread` is the aggregate, with one row for each article. Its row lock serializes the changes of the comments.
"""

from datetime import datetime

from board_rules import text_limits
from board_rules.decisions.models import REASON_MAX
from django.db import models

CONTENT_MAX = text_limits.COMMENT_MAX
DEPTH_MAX = 10  # How deeply replies may be nested.
PATH_PART = 16  # The hexadecimal digits of one id in a path.


class Thread(models.Model):
    """All comments of one article: the number of visible ones, and a version that increases with each change."""

    article_id = models.BigIntegerField(primary_key=True)
    comment_count = models.PositiveBigIntegerField(default=0)
    comment_version = models.PositiveBigIntegerField(default=0)
    last_comment_at = models.DateTimeField(null=True)  # The time of the newest comment that is neither deleted nor hidden.
    closed_at = models.DateTimeField(null=True)  # When the deletion of the article began; see `services.thread_close`.

    class Meta:
        db_table = "thread"

    def grow(self, written_at: datetime) -> None:
        """Count a new or restored comment, and increase the version."""
        self.comment_count += 1
        self.comment_version += 1
        self.last_comment_at = max(written_at, self.last_comment_at or written_at)

    def change(self) -> None:
        """Increase the version for a change that leaves the count as it is."""
        self.comment_version += 1

    def shrink(self) -> None:
        """Uncount a deleted or hidden comment, and increase the version."""
        self.comment_count -= 1
        self.comment_version += 1


class Comment(models.Model):
    """One comment. A deleted one stays as a placeholder without content until its last reply is deleted."""

    id = models.BigIntegerField(primary_key=True)
    article_id = models.BigIntegerField()
    parent = models.ForeignKey("self", null=True, on_delete=models.PROTECT, related_name="children")
    path = models.CharField(max_length=PATH_PART * DEPTH_MAX)
    content = models.CharField(max_length=CONTENT_MAX)
    writer_id = models.BigIntegerField()
    created_at = models.DateTimeField()
    modified_at = models.DateTimeField(null=True)  # The time of its last edit; null if it was never edited.
    edited_by_staff = models.BooleanField(default=False, db_default=False)  # Whether the last edit was not by its author.
    version = models.PositiveBigIntegerField(db_default=1, default=1)  # Counts the changes of its text.
    deleted = models.BooleanField(default=False)
    # Why staff have hidden it; empty if it is public. A hidden comment keeps its place in the thread, and is not counted.
    hidden_reason = models.CharField(max_length=REASON_MAX, default="", db_default="")

    class Meta:
        db_table = "comment"
        constraints = [  # noqa: RUF012 - Django's own shape
            models.UniqueConstraint(fields=["article_id", "path"], name="comment_thread_order")
        ]
        indexes = [  # noqa: RUF012
            models.Index(fields=["writer_id", "-id"], name="comment_writer"),
            models.Index(fields=["article_id", "created_at"], name="comment_thread_time"),
        ]

    @property
    def depth(self) -> int:
        """The nesting level, which is 1 for a comment on the article itself."""
        return len(self.path) // PATH_PART


class Tombstone(models.Model):
    """The id of a deleted comment of `./board import`, so that repeating the import does not bring it back."""

    id = models.BigIntegerField(primary_key=True)
