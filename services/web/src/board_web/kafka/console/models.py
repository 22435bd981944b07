"""Staff's decisions about dead letters (records that a consumer could not process). The records themselves stay in Kafka."""

from django.conf import settings
from django.db import models


class Decision(models.Model):
    """Closes a dead letter, whose record was either replayed or dropped."""

    class Action(models.TextChoices):
        REPLAY = "replay"
        DROP = "drop"

    # The address of the dead letter, not of the original record.
    topic = models.CharField(max_length=249)
    # A recreated topic has a new id, and other dead letters at the same offsets.
    topic_id = models.CharField(max_length=36)
    partition = models.PositiveIntegerField()
    offset = models.PositiveBigIntegerField()
    action = models.CharField(max_length=10, choices=Action.choices)
    by = models.ForeignKey(settings.AUTH_USER_MODEL, on_delete=models.PROTECT, related_name="+")
    at = models.DateTimeField(auto_now_add=True)

    class Meta:
        db_table = "letter_decision"
        constraints = [  # noqa: RUF012 - Django's own shape
            models.UniqueConstraint(fields=["topic_id", "partition", "offset"], name="one_decision_each")
        ]
