"""The tables of the inbox (an idempotent Kafka consumer): its offsets, the handled events, and the closed dead letters."""

from django.db import models, router

EVENT_ID_MAX = 255


def database() -> str:
    """The alias of the inbox's database. Its reads go there too, because a router may send reads to a replica that lags."""
    return router.db_for_write(ConsumedPosition)


class ConsumedPosition(models.Model):
    """The offset of the next record of a partition."""

    topic = models.CharField(max_length=249)
    partition = models.PositiveIntegerField()
    next = models.PositiveBigIntegerField()
    # Kafka's id of the topic, which reveals a recreated one. Empty until the consumer has asked the cluster.
    topic_id = models.TextField(default="", db_default="")
    # The last record before the position, which reveals a log that went back (see `servicekit.consuming.last_records`).
    last_record = models.TextField(default="", db_default="")

    class Meta:
        db_table = "consumed_position"
        constraints = [  # noqa: RUF012 - Django's own shape
            models.UniqueConstraint(fields=["topic", "partition"], name="consumed_position_of_partition")
        ]


class ConsumedEvent(models.Model):
    """An event that has taken effect. It may arrive again at another offset, because publishers repeat uncertain sends."""

    event_id = models.CharField(max_length=EVENT_ID_MAX, primary_key=True)
    # An id is unique only within its source. Empty in rows of earlier releases, which stand for any source.
    source = models.TextField(default="", db_default="")
    consumed_at = models.DateTimeField(auto_now_add=True, db_index=True)

    class Meta:
        db_table = "consumed_event"


class ClosedLetter(models.Model):
    """A dead letter that was replayed or dropped. The letter itself stays in its topic, where nothing can be changed."""

    digest = models.CharField(max_length=64, primary_key=True)  # A hash of the letter's place in Kafka (`Letter.digest`).
    closed_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        db_table = "closed_letter"
