"""The database models of an account's progress in the lessons. `progress` has the rules, and limits the number of rows.

The foreign keys have no database constraint, because release 1.4.0 does not know these tables and must still delete accounts.
"""

import json
from typing import Any

from django.db import models

from board_web.accounts.models import User

NAME_MAX = 64


class Choice(models.Model):
    """The answer that a member has last chosen on a drill's page."""

    user = models.ForeignKey(User, on_delete=models.CASCADE, db_constraint=False, db_index=False, related_name="+")
    drill = models.CharField(max_length=NAME_MAX)
    answer = models.PositiveSmallIntegerField()  # An index into the drill's answers.

    class Meta:
        db_table = "lesson_choice"
        constraints = (models.UniqueConstraint(fields=("user", "drill"), name="lesson_choice_once"),)


class Result(models.Model):
    """A run that a member has started, with the prediction that preceded it. Its end fills in `outcome` or `problem`."""

    user = models.ForeignKey(User, on_delete=models.CASCADE, db_constraint=False, related_name="+")
    drill = models.CharField(max_length=NAME_MAX)
    run_id = models.CharField(max_length=NAME_MAX)
    began_at = models.DateTimeField(null=True, db_index=True)  # A result from a session of release 1.4.0 has no time.
    predicted = models.PositiveSmallIntegerField()  # An index into the drill's answers.
    replicas = models.PositiveSmallIntegerField()
    # This is no JSONField, because PostgreSQL would sort the keys, and the measurements are shown in the drill's order.
    outcome_json = models.TextField(default="")
    problem = models.TextField(default="")  # Why the run failed.
    steps = models.JSONField(default=list)  # They carry the events of the timeline.

    class Meta:
        db_table = "lesson_result"
        constraints = (models.UniqueConstraint(fields=("run_id", "user"), name="lesson_result_once"),)

    @property
    def outcome(self) -> dict[str, Any] | None:
        """What was measured. None until the run has ended, and if it has failed."""
        return json.loads(self.outcome_json) if self.outcome_json else None

    @property
    def as_expected(self) -> bool | None:
        """Whether the prediction was right. None if nothing was measured, or the run had one replica."""
        return None if self.outcome is None or self.replicas == 1 else self.outcome["answer"] == self.predicted


# The questions are about a replicated topic, so a run with one replica is not compared with the prediction.
GRADED = models.Q(replicas__gt=1) & ~models.Q(outcome_json="")
UNFINISHED = models.Q(outcome_json="", problem="")
