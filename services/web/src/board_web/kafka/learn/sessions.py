"""Moves progress in the lessons from a session to its account, and never overwrites what the account has.

A guest's session has choices. One that release 1.4.0 has written also has results. A migration copies those of all stored
sessions, and `move_to_account` takes the ones that such a process adds during a rolling upgrade.
"""

import json
from collections.abc import Mapping
from typing import Any

from django.apps import apps as installed_apps
from django.apps.registry import Apps
from django.http import HttpRequest
from servicekit.outbox.publishing import unit_of_work

from board_web.accounts.models import User
from board_web.kafka.learn.models import GRADED

# The session's keys. Each has a dictionary by the names of drills; "single" means a run with one replica.
KEYS = CHOICES, RESULTS, SINGLE_RESULTS = "choices", "results", "single-results"


def move_to_account(request: HttpRequest, user: User | None, **_signal_arguments: object) -> None:
    """Move the session's progress to the user's account. This also receives the signals of a log-in and a log-out."""
    if user is None or not any(key in request.session for key in KEYS):
        return
    with unit_of_work():
        copy_to_account(dict(request.session.items()), user.id, installed_apps)
    for key in KEYS:
        request.session.pop(key, None)


def copy_to_account(session: Mapping[str, Any], user_id: int, apps: Apps) -> None:
    """Add what the account lacks. The models come from `apps`, so that a migration can pass those of its time."""
    if not apps.get_model("accounts", "User").objects.filter(id=user_id).exists():  # A log-out follows a deletion.
        return
    choices = apps.get_model("learn", "Choice").objects
    results = apps.get_model("learn", "Result").objects
    for drill, answer in session.get(CHOICES, {}).items():
        choices.get_or_create(user_id=user_id, drill=drill, defaults={"answer": answer})
    started_drills = set(results.filter(user_id=user_id).values_list("drill", flat=True))
    graded_drills = set(results.filter(GRADED, user_id=user_id).values_list("drill", flat=True))
    # A session has a result with one replica only if that is the later one, so it is added last.
    for drill, result in (*session.get(RESULTS, {}).items(), *session.get(SINGLE_RESULTS, {}).items()):
        is_graded = result["outcome"] is not None and result["replicas"] > 1
        if drill in (graded_drills if is_graded else started_drills):
            continue
        fields = {
            "drill": drill,
            "predicted": result["predicted"],
            "replicas": result["replicas"],
            "outcome_json": "" if result["outcome"] is None else json.dumps(result["outcome"]),
            "problem": result["problem"] or "",
        }
        results.update_or_create(user_id=user_id, run_id=result["run"], defaults=fields)
