"""Tests of the lessons' stored results on both databases. Those of their pages, in `learn`, use only SQLite."""

import json
from dataclasses import replace
from typing import Any

import pytest
from board_web.accounts.models import User
from board_web.accounts.services import account_create
from board_web.kafka.learn import progress
from board_web.kafka.learn.control import Run
from page_visitor import PASSWORD
from servicekit.upkeep import dumps

FACTS = {"old_leader": 2, "new_leader": 3, "lost": 0}
STEPS = [{"seconds": 1.2, "ko": "브로커 2를 끕니다", "en": "broker 2 is killed"}]


def finish(user: User, run_id: str, predicted: int) -> None:
    run = Run(run_id, "leader-dies", user.name, 3, "2026-12-24T15:00:00", "running", [], None, None)
    progress.record_start(user, run, predicted)
    progress.record_end(replace(run, state="finished", steps=STEPS, outcome={"answer": 1, "holds": True, "facts": FACTS}))


@pytest.mark.ci
def test_last_result_keeps_the_order_of_its_measurements_and_is_in_a_backup(database: Any) -> None:
    user = account_create(name="minji", password=PASSWORD)
    finish(user, "first", predicted=0)
    finish(user, "second", predicted=1)
    result = progress.graded_results(user)["leader-dies"]
    assert result == progress.last_result(user, "leader-dies") and result.as_expected
    assert result.outcome is not None and list(result.outcome["facts"]) == list(FACTS)
    rows = [json.loads(line) for line in dumps.dump()]
    assert sum(isinstance(row, list) and STEPS in row for row in rows) == 2
