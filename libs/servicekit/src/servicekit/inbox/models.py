"""The positions in the topics, and the events that have taken effect."""

from django.db import models

EVENT_ID_MAX = 255


class ConsumedPosition(models.Model):
    """The offset of the next record of a partition."""

    topic = models.CharField(max_length=249)
    partition = models.PositiveIntegerField()
    next = models.PositiveBigIntegerField()
    # Empty until the consumer has asked the cluster.
    topic_id = models.TextField(default="", db_default="")

    class Meta:
        db_table = "consumed_position"
        constraints = [  # noqa: RUF012 - Django's own shape
            models.UniqueConstraint(fields=["topic", "partition"], name="consumed_position_of_partition")
        ]


class ConsumedEvent(models.Model):
    """An event that has taken effect. It may arrive again at another offset, because the relay repeats uncertain sends."""

    event_id = models.CharField(max_length=EVENT_ID_MAX, primary_key=True)
    # An id is unique only within its source. Empty in rows of earlier releases, which stand for any source.
    source = models.TextField(default="", db_default="")
    consumed_at = models.DateTimeField(auto_now_add=True, db_index=True)

    class Meta:
        db_table = "consumed_event"
