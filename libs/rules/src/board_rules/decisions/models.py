"""The model of the moderation log. A row has only ids, and no title or name, because it outlives deleted posts and accounts."""

from typing import TYPE_CHECKING

from django.db import models
from servicekit.envelope import format_time

if TYPE_CHECKING:
    from board_events.decision import Decided

REASON_MAX = 200
WORD_MAX = 30


class Decision(models.Model):
    """One decision of staff. Its snowflake id is ordered by time, so the logs of several services can be merged by id."""

    id = models.BigIntegerField(primary_key=True)
    # What was done, such as "hide", and to which kind of subject: "article", "comment" or "user".
    action = models.CharField(max_length=WORD_MAX)
    kind = models.CharField(max_length=WORD_MAX)
    subject_id = models.BigIntegerField()
    article_id = models.BigIntegerField(null=True)  # The article on whose page the subject is.
    staff_id = models.BigIntegerField(null=True)  # Null for the operator, who decides on the command line.
    reason = models.CharField(max_length=REASON_MAX)
    created_at = models.DateTimeField()

    class Meta:
        db_table = "decision"
        indexes = [models.Index(fields=["subject_id"], name="decision_subject")]  # noqa: RUF012 - Django's own shape

    def as_data(self) -> "Decided":
        """Return the payload of the Kafka event that announces this decision."""
        return {
            "decision_id": str(self.id),
            "action": self.action,
            "kind": self.kind,
            "subject_id": str(self.subject_id),
            "article_id": None if self.article_id is None else str(self.article_id),
            "staff_id": None if self.staff_id is None else str(self.staff_id),
            "reason": self.reason,
            "created_at": format_time(self.created_at),
        }
