"""Events that wait to be sent, the lease of the relay, the keys of completed requests, and what is known of the log."""

from typing import ClassVar, Self, TypeVar

from django.db import models

from servicekit.outbox import databases

M = TypeVar("M", bound=models.Model)
KEY_LENGTH_MAX = 64
REFUSAL_LENGTH_MAX = 64
# In place of the topic of a row that is a Celery task; no topic can have this name.
TASK_QUEUE = "(task queue)"


class PrimaryManager(models.Manager[M]):
    """Reads and writes the main database of the outbox unless `using()` names another. A router would choose a replica."""

    def get_queryset(self) -> models.QuerySet[M]:
        return super().get_queryset().using(self._db or databases.main())


class OutboxEvent(models.Model):
    """One event. Rows of one key have ids in the order of their commits, if the publisher has locked the key's aggregate."""

    id = models.BigAutoField(primary_key=True)
    topic = models.CharField(max_length=249)
    # See `keys`.
    key = models.CharField(max_length=KEY_LENGTH_MAX)
    value = models.BinaryField()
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


class RelayLease(models.Model):
    """Which process relays: one row, `expires_ms` in milliseconds since the epoch."""

    name = models.CharField(max_length=64, primary_key=True)
    holder = models.UUIDField()
    expires_ms = models.BigIntegerField()

    objects: ClassVar[PrimaryManager[Self]] = PrimaryManager()

    class Meta:
        db_table = "relay_lease"


class IdempotencyKey(models.Model):
    """The object that a caller's request with this key has created."""

    caller_id = models.BigIntegerField()
    key = models.CharField(max_length=255)
    # The SHA-256 of the request's data in hexadecimal.
    digest = models.CharField(max_length=64)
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
    """One row: who this database is to the log, and whether the two agree. See `ledger`."""

    only = models.PositiveSmallIntegerField(primary_key=True, default=1)
    database = models.UUIDField()
    # Null for a database that has published before there was this row.
    created_at = models.DateTimeField(null=True)
    # The highest id of a sent event; its row may be deleted.
    highest_sent = models.BigIntegerField(default=0)
    # Whether the log has ever been examined to its end.
    is_examined = models.BooleanField(default=False)
    # Empty while log and database agree.
    fault = models.CharField(max_length=20, default="")
    evidence = models.TextField(default="")
    noticed_at = models.DateTimeField(null=True)
    # Grows with each fault and each repair: a finding that was made before is void.
    revision = models.BigIntegerField(default=0)

    objects: ClassVar[PrimaryManager[Self]] = PrimaryManager()

    class Meta:
        db_table = "log_standing"


class LogPosition(models.Model):
    """What the database remembers of one partition."""

    topic = models.CharField(max_length=249)
    partition = models.IntegerField()
    topic_id = models.CharField(max_length=100, default="")
    # The offset behind the last sent event, and a digest of that event.
    sent = models.BigIntegerField(default=0)
    digest = models.CharField(max_length=32, default="")
    # Before this offset every event of the service is known to come from this database.
    examined = models.BigIntegerField(default=0)
    # Where the last complete republish began: the log may start anywhere up to here.
    covered = models.BigIntegerField(default=0)

    objects: ClassVar[PrimaryManager[Self]] = PrimaryManager()

    class Meta:
        db_table = "log_position"
        constraints = [  # noqa: RUF012 - Django's own shape
            models.UniqueConstraint(fields=["topic", "partition"], name="log_position_of_partition")
        ]
