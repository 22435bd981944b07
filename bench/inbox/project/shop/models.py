"""The row that the handler writes for each event."""

from django.db import models


class Parcel(models.Model):
    order = models.IntegerField()  # Not unique, so that an event that is handled twice leaves two rows.
    handled_at = models.FloatField()  # In seconds of the worker's monotonic clock.
