"""Keeps a learner's predictions for the drills (failure experiments), and the measured results.

They belong to the account. Only a guest's choices are in the session, until `sessions` moves them at the log-in.
A result is compared with the prediction made before its run began; choosing again does not change it.
An account keeps at most two results of a drill: that of its last run, and the last graded one before it.
"""

import json
from typing import Any

from django.contrib.auth import SESSION_KEY
from django.db.models import F, QuerySet
from django.http import HttpRequest
from servicekit.outbox.publishing import now, unit_of_work

from board_web.accounts.models import User
from board_web.kafka.learn.control import Run
from board_web.kafka.learn.models import GRADED, UNFINISHED, Choice, Result
from board_web.kafka.learn.sessions import CHOICES
from board_web.shared.ui.signed_in import user_of

STEPS_BYTES_MAX = 256 * 1024  # A result keeps as many of its steps as fit into this much JSON.


def choose(request: HttpRequest, drill: str, answer: int) -> None:
    """Remember the chosen answer, even if the visitor has to sign up before the drill can start."""
    if (user := user_of(request)) is not None:
        with unit_of_work():
            Choice.objects.update_or_create(user=user, drill=drill, defaults={"answer": answer})
        return
    if _is_left_by_account(request):
        request.session.flush()
    request.session[CHOICES] = request.session.get(CHOICES, {}) | {drill: answer}


def choice(request: HttpRequest, drill: str) -> int | None:
    if (user := user_of(request)) is not None:
        return Choice.objects.filter(user=user, drill=drill).values_list("answer", flat=True).first()
    choices: dict[str, int] = {} if _is_left_by_account(request) else request.session.get(CHOICES, {})
    return choices.get(drill)


def _is_left_by_account(request: HttpRequest) -> bool:
    """Return whether a guest has the session of a suspended or deleted account. Django does not empty such a session."""
    return SESSION_KEY in request.session


def graded_results(user: User | None) -> dict[str, Result]:
    """Return the last graded result of each drill, by its name. A later run that fails takes none away."""
    if user is None:
        return {}
    oldest_first = _results_of(user).filter(GRADED).defer("steps").reverse()
    return {result.drill: result for result in oldest_first}


def last_result(user: User | None, drill: str) -> Result | None:
    """Return the result of the drill's last run, even if that is unfinished, has failed, or had one replica."""
    return None if user is None else _results_of(user).filter(drill=drill).first()


def _results_of(user: User) -> QuerySet[Result]:
    """Return the user's results, the newest first."""
    return Result.objects.filter(user=user).order_by(F("began_at").desc(nulls_last=True), "-id")


def record_start(user: User, run: Run, answer: int) -> bool:
    """Store the prediction for a run that has just started. Return False if the run already has one, which then stays."""
    fields = {"drill": run.name, "began_at": now(), "predicted": answer, "replicas": run.replicas}
    with unit_of_work():
        result, is_new = Result.objects.get_or_create(user=user, run_id=run.id, defaults=fields)
        earlier = _results_of(user).filter(drill=run.name).exclude(id=result.id)
        kept_ids = list(earlier.filter(GRADED).values_list("id", flat=True)[:1])
        earlier.exclude(id__in=kept_ids).delete()
    return is_new


def record_end(run: Run | None) -> None:
    """Store how a run has ended, for whoever started it, because the next run replaces the supervisor's report."""
    if run is None or run.is_running:
        return
    unfinished = Result.objects.filter(UNFINISHED, run_id=run.id)
    if not unfinished.exists():  # Most calls find nothing, and need not wait for the write lock.
        return
    ending = {"problem": run.problem or run.state} if run.outcome is None else {"outcome_json": json.dumps(run.outcome)}
    with unit_of_work():
        unfinished.update(steps=_steps_that_fit(run.steps), **ending)


def _steps_that_fit(steps: list[dict[str, Any]]) -> list[dict[str, Any]]:
    size = 0
    for count, step in enumerate(steps):
        size += len(json.dumps([step]))  # The brackets count for the separators.
        if size > STEPS_BYTES_MAX:
            return steps[:count]
    return steps
