"""The table of leases on worker numbers, which keep the snowflake ids of different processes distinct."""

from django.db import models


class WorkerLease(models.Model):
    """The lease on one worker number. `expires_ms` is in milliseconds since the Unix epoch."""

    number = models.PositiveIntegerField(primary_key=True)
    holder = models.UUIDField()
    expires_ms = models.BigIntegerField()

    class Meta:
        db_table = "worker_lease"
