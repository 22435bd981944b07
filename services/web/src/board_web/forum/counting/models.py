"""Database models for the view counts of posts."""

from django.db import models


class Views(models.Model):
    """A post's view count, with a version that increases at each change."""

    article_id = models.BigIntegerField(primary_key=True)
    view_count = models.PositiveBigIntegerField(default=0)
    view_version = models.PositiveBigIntegerField(default=0)
    # How many different people other than the author have opened the post. It is null unless they were counted from the first
    # view on, and then stays null: a count that began later would lack the earlier viewers.
    viewer_count = models.PositiveBigIntegerField(null=True)

    class Meta:
        db_table = "article_views"


class SuspectCount(models.Model):
    """A post's counts at the upgrade from 1.4.0, which may lack viewers. `visits.lost_viewers` examines and deletes the row."""

    article_id = models.BigIntegerField(primary_key=True)
    view_count = models.PositiveBigIntegerField()
    viewer_count = models.PositiveBigIntegerField()

    class Meta:
        db_table = "suspect_count"


class CountedBatch(models.Model):
    """Marks a batch of views as stored, so that it is not counted again if it is still in Valkey."""

    id = models.UUIDField(primary_key=True)
    counted_at = models.DateTimeField(db_index=True)

    class Meta:
        db_table = "counted_batch"
