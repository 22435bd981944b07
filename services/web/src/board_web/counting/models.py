"""Rows of views."""

from datetime import datetime

from django.db import models
from django.utils.timezone import localdate


class Views(models.Model):
    """How many have read an article, and the version that grows with each change."""

    article_id = models.BigIntegerField(primary_key=True)
    view_count = models.PositiveBigIntegerField(default=0)
    view_version = models.PositiveBigIntegerField(default=0)
    # Both at their last change on the first day with a view: popular posts are ranked by that, also after the log was lost.
    first_day_count = models.PositiveBigIntegerField(default=0, db_default=0)
    first_day_version = models.PositiveBigIntegerField(default=0, db_default=0)
    first_day_at = models.DateTimeField(null=True)

    class Meta:
        db_table = "article_views"

    def change(self, count: int, time: datetime) -> None:
        """Take a new count, in a new version."""
        self.view_count, self.view_version = count, self.view_version + 1
        if self.view_version == 1 or (self.first_day_at is not None and localdate(self.first_day_at) == localdate(time)):
            self.first_day_count, self.first_day_version, self.first_day_at = count, self.view_version, time


class CountedBatch(models.Model):
    """A batch of views that is in the rows: found in Valkey once more, it is not counted again."""

    id = models.UUIDField(primary_key=True)
    counted_at = models.DateTimeField(db_index=True)

    class Meta:
        db_table = "counted_batch"
