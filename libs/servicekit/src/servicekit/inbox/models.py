"""The tables of the inbox (an idempotent Kafka consumer): its groups, their offsets, handled events and dead letters."""

import uuid

from django.db import models, router

EVENT_ID_MAX = 255
NAME_MAX = 255
FIRST_GROUP_ID = 1  # The rows of releases before 2.0 belong to this group.


def database() -> str:
    """The alias of the inbox's database. Its reads go there too, because a router may send reads to a replica that lags."""
    return router.db_for_write(ConsumedPosition)


class ConsumerGroup(models.Model):
    """A consumer group of this project. Other rows refer to its id, so they survive a change of its name."""

    id = models.PositiveIntegerField(primary_key=True)
    name = models.CharField(max_length=255, unique=True)
    # This tells the group's workers from those of another database (see `servicekit.inbox.ownership`).
    token = models.UUIDField(default=uuid.uuid4)
    # The names of its handlers by the type of event, or None if they are unknown (see `servicekit.inbox.stored_groups`).
    handlers = models.JSONField(null=True)

    class Meta:
        db_table = "consumer_group"

    def __str__(self) -> str:
        return self.name


class ConsumedPosition(models.Model):
    """The offset of the record that a group reads next in a partition."""

    # There is no constraint, because the positions of releases before 2.0 are older than their group's row.
    group = models.ForeignKey(
        ConsumerGroup,
        models.CASCADE,
        related_name="positions",
        default=FIRST_GROUP_ID,
        db_default=FIRST_GROUP_ID,
        db_constraint=False,
        db_index=False,
    )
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
            models.UniqueConstraint(fields=["group", "topic", "partition"], name="consumed_position_of_partition")
        ]


class ConsumedEvent(models.Model):
    """An event that has taken effect. It may arrive again at another offset, because publishers repeat uncertain sends."""

    # The id follows a prefix that names the group (see `servicekit.inbox.deduplication`).
    event_id = models.CharField(max_length=EVENT_ID_MAX + 15, primary_key=True)
    # An id is unique only within its source. Empty in rows of earlier releases, which stand for any source.
    source = models.TextField(default="", db_default="")
    consumed_at = models.DateTimeField(auto_now_add=True, db_index=True)

    class Meta:
        db_table = "consumed_event"


class DeadLetter(models.Model):
    """A record that a group could not handle. The row stays until somebody replays or drops it."""

    group = models.ForeignKey(ConsumerGroup, models.PROTECT, related_name="letters", db_index=False)
    digest = models.CharField(max_length=64)  # It identifies the record (`letter_rows.digest_of`).
    topic = models.CharField(max_length=249)
    partition = models.PositiveBigIntegerField()
    offset = models.PositiveBigIntegerField()
    timestamp_ms = models.BigIntegerField()
    failed_at = models.DateTimeField()
    # The event's type, the handler or decoder that has failed, and the class of its exception. Each is empty if it is unknown.
    type = models.CharField(max_length=NAME_MAX)
    handler = models.CharField(max_length=NAME_MAX)
    cause = models.CharField(max_length=NAME_MAX)
    reason = models.TextField()
    traceback = models.TextField()
    is_whole = models.BooleanField()  # False if an earlier release left the value out, because it was too large.
    headers = models.TextField()  # A JSON object. PostgreSQL's own type for JSON cannot hold NUL.
    key = models.BinaryField(null=True)
    value = models.BinaryField(null=True)

    class Meta:
        indexes = [models.Index(fields=["failed_at", "id"], name="servicekit_letter_age")]  # noqa: RUF012 - Django's own shape
        constraints = [models.UniqueConstraint(fields=["group", "digest"], name="servicekit_letter_of_record")]  # noqa: RUF012

    def __str__(self) -> str:
        return f"{self.place} of {self.group}"

    @property
    def place(self) -> str:
        """The id by which commands name the letter."""
        return f"{self.topic}:{self.partition}:{self.offset}"


class LetterTopic(models.Model):
    """A topic in which a release before 2.0 may have left dead letters (see `servicekit.inbox.earlier_letters`)."""

    name = models.TextField(primary_key=True)
    # There is no constraint, because the migration adds rows before their group has one.
    group = models.ForeignKey(ConsumerGroup, models.CASCADE, db_constraint=False, db_index=False)
    topic = models.CharField(max_length=249)  # The topic of the records that have failed.
    topic_id = models.TextField(default="")  # Kafka's id of the topic `name`, to which the positions apply.
    positions = models.JSONField(default=dict)  # The offset that the import reads next, by the number of the partition.


class ClosedLetter(models.Model):
    """A dead letter of a release before 2.0 that was replayed, dropped or imported. It stays in its topic all the same."""

    digest = models.CharField(max_length=64, primary_key=True)  # A hash of the letter's place in Kafka.
    closed_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        db_table = "closed_letter"
