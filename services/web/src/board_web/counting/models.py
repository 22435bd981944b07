"""Database models for the view counts of posts."""

from datetime import datetime

from django.db import models
from servicekit.upkeep.republishing.tables import day_of


class Views(models.Model):
    """A post's view count, with a version that increases at each change."""

    article_id = models.BigIntegerField(primary_key=True)
    view_count = models.PositiveBigIntegerField(default=0)
    view_version = models.PositiveBigIntegerField(default=0)
    # The count, version and time of the last change on the first day that the post was viewed. Popular posts are ranked by that
    # count. It is stored so that its event can be published again if Kafka loses its log.
    first_day_count = models.PositiveBigIntegerField(default=0, db_default=0)
    first_day_version = models.PositiveBigIntegerField(default=0, db_default=0)
    first_day_at = models.DateTimeField(null=True)
    # How many different people other than the author have opened the post. It is null unless they were counted from the first
    # view on, and then stays null: a count that began later would lack the earlier viewers.
    viewer_count = models.PositiveBigIntegerField(null=True)

    class Meta:
        db_table = "article_views"

    def change(self, count: int, time: datetime) -> None:
        """Set a new count and increment the version. During the first day, update the `first_day_*` fields too."""
        self.view_count, self.view_version = count, self.view_version + 1
        if self.view_version == 1 or (self.first_day_at is not None and day_of(self.first_day_at) == day_of(time)):
            self.first_day_count, self.first_day_version, self.first_day_at = count, self.view_version, time


class CountedBatch(models.Model):
    """Marks a batch of views as stored, so that it is not counted again if it is still in Valkey."""

    id = models.UUIDField(primary_key=True)
    counted_at = models.DateTimeField(db_index=True)

    class Meta:
        db_table = "counted_batch"
