"""The outbox's tables: events and tasks to send, the lease of the relay (the sender), idempotency keys, and offsets in Kafka."""

from typing import ClassVar, Self, TypeVar

from django.db import models

from servicekit.outbox import databases

M = TypeVar("M", bound=models.Model)
KEY_LENGTH_MAX = 64
REFUSAL_LENGTH_MAX = 64
# The value of `topic` in a row that holds a Celery task. It is not a valid name of a Kafka topic.
TASK_QUEUE = "(task queue)"


class PrimaryManager(models.Manager[M]):
    """Uses the outbox's main database unless `using()` names another, because a router might send reads to a replica."""

    def get_queryset(self) -> models.QuerySet[M]:
        return super().get_queryset().using(self._db or databases.main())


class OutboxEvent(models.Model):
    """One event or Celery task. `sent_at` is null until the broker has acknowledged it.

    The rows of one key have ids in the order of their commits, provided that the publisher has locked the subject's row.
    """

    id = models.BigAutoField(primary_key=True)
    topic = models.CharField(max_length=249)
    # The record's key: the id of the object that the event is about (its subject), or a hash of it (`servicekit.outbox.keys`).
    key = models.CharField(max_length=KEY_LENGTH_MAX)
    value = models.BinaryField()  # For an event, `servicekit.outbox.records` makes the record's value and headers of this.
    created_at = models.DateTimeField(auto_now_add=True)
    sent_at = models.DateTimeField(null=True)
    # While Kafka refuses the event: the name of the error, and when it is tried again.
    refusal = models.CharField(max_length=REFUSAL_LENGTH_MAX, default="", db_default="")
    retry_at = models.DateTimeField(null=True)

    objects: ClassVar[PrimaryManager[Self]] = PrimaryManager()

    class Meta:
        db_table = "outbox_event"
        indexes = [  # noqa: RUF012 - Django's own shape
            models.Index(fields=["id"], name="outbox_unsent", condition=models.Q(sent_at__isnull=True)),
            models.Index(fields=["sent_at"], name="outbox_sent"),
            models.Index(fields=["topic", "key"], name="outbox_refused", condition=models.Q(retry_at__isnull=False)),
        ]

    def __str__(self) -> str:
        return f"row {self.id} in {self._state.db}: topic {self.topic}, key {self.key}"


class RelayLease(models.Model):
    """The row that says which relay may send, and those of `repair_lease`. `expires_ms` counts from the Unix epoch."""

    name = models.CharField(max_length=64, primary_key=True)
    holder = models.UUIDField()
    expires_ms = models.BigIntegerField()

    objects: ClassVar[PrimaryManager[Self]] = PrimaryManager()

    class Meta:
        db_table = "relay_lease"


class IdempotencyKey(models.Model):
    """An `Idempotency-Key` of one caller, with the id of the object that its request has created."""

    caller_id = models.BigIntegerField()
    key = models.CharField(max_length=255)
    digest = models.CharField(max_length=64)  # The SHA-256 of the request's data in hexadecimal.
    created_id = models.BigIntegerField()
    created_at = models.DateTimeField(auto_now_add=True)

    objects: ClassVar[PrimaryManager[Self]] = PrimaryManager()

    class Meta:
        db_table = "idempotency_key"
        constraints = [  # noqa: RUF012 - Django's own shape
            models.UniqueConstraint(fields=["caller_id", "key"], name="idempotency_key_of_caller")
        ]
        indexes = [models.Index(fields=["created_at"], name="idempotency_key_age")]  # noqa: RUF012


class LogStanding(models.Model):
    """The single row that identifies this database in record headers, and says whether Kafka's log agrees with it."""

    only = models.PositiveSmallIntegerField(primary_key=True, default=1)  # Always 1, so that there is only one row.
    database = models.UUIDField()
    created_at = models.DateTimeField(null=True)  # Null if the database had already published events before this table was added.
    # The highest id of a sent event. That event's row may have been pruned since.
    highest_sent = models.BigIntegerField(default=0)
    is_examined = models.BooleanField(default=False)  # Whether the log has ever been compared with this database up to its end.
    fault = models.CharField(max_length=20, default="")  # A `faults.Fault`, or empty while log and database agree.
    evidence = models.TextField(default="")  # What revealed the fault, for the operator.
    noticed_at = models.DateTimeField(null=True)
    # Incremented by each fault and each repair. A finding that was made under an earlier revision is discarded.
    revision = models.BigIntegerField(default=0)

    objects: ClassVar[PrimaryManager[Self]] = PrimaryManager()

    class Meta:
        db_table = "log_standing"


class LogPosition(models.Model):
    """How far this database's events reach in one partition, by which a lost log is detected (see `position_table`)."""

    topic = models.CharField(max_length=249)
    partition = models.IntegerField()
    topic_id = models.CharField(max_length=100, default="")
    # The offset after the last sent event, and a digest of that event.
    sent = models.BigIntegerField(default=0)
    digest = models.CharField(max_length=32, default="")
    # Before this offset every event of the service is known to come from this database.
    examined = models.BigIntegerField(default=0)
    # From this offset on the service has published its whole state again, so earlier records may be deleted without loss.
    covered = models.BigIntegerField(default=0)

    objects: ClassVar[PrimaryManager[Self]] = PrimaryManager()

    class Meta:
        db_table = "log_position"
        constraints = [  # noqa: RUF012 - Django's own shape
            models.UniqueConstraint(fields=["topic", "partition"], name="log_position_of_partition")
        ]
