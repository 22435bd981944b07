"""Tests that progress in the lessons belongs to the account. They use lesson 12; `test_lessons` explains the fixtures."""

import json
import threading
from collections.abc import Callable
from datetime import timedelta

import pytest
from board_web.accounts.models import Departure, User
from board_web.club.personal.account_eraser import AccountEraser
from board_web.kafka.learn import progress
from board_web.kafka.learn.models import Choice, Result
from board_web.kafka.learn.result_collector import ResultCollector
from django.contrib.sessions.models import Session
from django.core.management import call_command
from django.db import connection
from django.test import override_settings
from export_fields import assert_described
from page_visitor import PASSWORD, Visitor
from servicekit.outbox.publishing import now

from .conftest import STEPS, ControlPort

pytestmark = pytest.mark.ci
Join = Callable[..., Visitor]
RIGHT, WRONG = "1", "0"
EVENT = {"seconds": 1.2, "role": "broker", "lane": "2", "kind": "down", "label": {"ko": "종료", "en": "killed"}}


@pytest.fixture
def minji(join: Join) -> Visitor:
    return join("minji", is_staff=True, language="en")


def run_lesson(visitor: Visitor, control: ControlPort, answer: str = RIGHT, **fields: str) -> None:
    """Start the drill and let it finish, without opening its page again."""
    visitor.post("/learn/12", answer=answer, **fields)
    assert control.run is not None
    control.run["steps"] = [STEPS[0] | {"events": [EVENT]}]
    control.end(1, holds=True, taken=128)


def log_in(name: str, visitor: Visitor | None = None) -> Visitor:
    visitor = visitor or Visitor("en")
    assert visitor.post("/login", name=name, password=PASSWORD).status == 303
    return visitor


def log_out(visitor: Visitor) -> None:
    assert visitor.post("/logout", form_at="/settings").status == 303


def chosen(visitor: Visitor, lesson: int = 12) -> list[str]:
    html = visitor.get(f"/learn/{lesson}").html
    return [answer for answer in "012" if f'value="{answer}" required checked' in html]


def assert_whole_result(visitor: Visitor) -> None:
    page = visitor.get("/learn/12")
    assert "As you expected." in page.text and "128 accepted" in page.text
    assert "broker 2 is killed" in page.text and 'class="is-down begins"' in page.html
    assert "1/19" in visitor.get("/learn").text


def keep_as_release_1_4(visitor: Visitor, predicted: int = 1) -> None:
    """Put a finished lesson 12, and a later run of it with one replica, into the session."""
    outcome = {"answer": 1, "holds": True, "facts": {"taken": 77}}
    result = {"run": f"old-{predicted}", "predicted": predicted, "replicas": 3, "outcome": outcome, "problem": None}
    single = result | {"run": f"single-{predicted}", "replicas": 1}
    session = visitor.client.session
    session.update({"choices": {"leader-dies": predicted}, "results": {"leader-dies": result}})
    session.update({"single-results": {"leader-dies": single}})
    session.save()


def assert_progress_of_release_1_4(visitor: Visitor) -> None:
    assert "✓ As expected" in visitor.get("/learn").text and chosen(visitor) == [RIGHT]
    page = visitor.get("/learn/12")
    assert "On a topic with one replica · 77 accepted" in page.text and "Step by step" not in page.text


def test_progress_survives_a_log_out_and_is_in_another_browser(minji: Visitor, control: ControlPort) -> None:
    run_lesson(minji, control)
    assert_whole_result(minji)
    log_out(minji)
    assert_whole_result(log_in("minji", minji))
    elsewhere = log_in("minji")
    assert_whole_result(elsewhere)
    assert chosen(elsewhere) == [RIGHT]


def test_result_keeps_its_steps_and_timeline_when_another_member_runs_a_drill(
    minji: Visitor, join: Join, control: ControlPort
) -> None:
    run_lesson(minji, control)
    join("jun", is_staff=True).post("/learn/13", answer="0")
    assert_whole_result(minji)
    control.fail("no broker answers")
    assert_whole_result(minji)


def test_worker_stores_a_result_that_no_page_has_shown(minji: Visitor, control: ControlPort) -> None:
    collector = ResultCollector()
    run_lesson(minji, control)
    collector.run_once(threading.Event())
    control.begin("acks")
    assert_whole_result(minji)
    collector.run_once(threading.Event())
    assert not collector.needs_polling()


def test_failed_run_keeps_its_steps_and_takes_no_finished_lesson_away(minji: Visitor, control: ControlPort) -> None:
    run_lesson(minji, control)
    minji.post("/learn/12", answer=WRONG)
    control.fail("no broker answers")
    assert "✓ As expected" in minji.get("/learn").text
    control.begin("acks")
    control.end(1, holds=True)
    page = minji.get("/learn/12")
    assert "no broker answers" in page.text and "broker 2 is killed" in page.text


def test_results_and_their_steps_are_bounded(minji: Visitor, control: ControlPort) -> None:
    for replicas in "33113":
        run_lesson(minji, control, replicas=replicas)
    assert control.run is not None
    control.run["steps"] = [STEPS[0] | {"en": "x" * 10_000}] * 100
    minji.get("/learn")
    assert Result.objects.count() == 2
    assert 0 < len(json.dumps(Result.objects.latest("id").steps)) <= progress.STEPS_BYTES_MAX


def test_guests_answers_fill_only_the_gaps_of_the_account(minji: Visitor, control: ControlPort) -> None:
    run_lesson(minji, control)
    guest = Visitor("en")
    guest.post("/learn/12", answer=WRONG)
    guest.post("/learn/13", answer="2")
    log_in("minji", guest)
    assert (chosen(minji), chosen(minji, 13)) == ([RIGHT], ["2"])
    assert_whole_result(guest)


@pytest.mark.full
@pytest.mark.parametrize("way_out", ["log-out", "account is inactive"])
def test_next_user_of_the_browser_sees_no_progress_and_keeps_their_own(
    minji: Visitor, join: Join, control: ControlPort, way_out: str
) -> None:
    join("jun")
    run_lesson(minji, control)
    keep_as_release_1_4(minji)
    if way_out == "log-out":
        log_out(minji)
    else:
        User.objects.filter(id=minji.id).update(is_waiting=True)
    assert "0/19" in minji.get("/learn").text and chosen(minji) == []
    minji.post("/learn/13", answer="2")
    log_in("jun", minji)
    assert "0/19" in minji.get("/learn").text and (chosen(minji), chosen(minji, 13)) == ([], ["2"])


def test_migration_copies_the_sessions_of_release_1_4(minji: Visitor, control: ControlPort) -> None:
    keep_as_release_1_4(minji, predicted=0)
    keep_as_release_1_4(log_in("minji"))
    Visitor().post("/learn/13", answer="2")
    Session.objects.create(session_key="damaged", session_data=".x:y", expire_date=now() + timedelta(days=1))
    call_command("migrate", "learn", "0001", verbosity=0)
    with override_settings(SECRET_KEY="a container that migrates lacks the key"):
        call_command("migrate", verbosity=0)
    assert (Choice.objects.count(), Result.objects.count()) == (1, 2)
    assert_progress_of_release_1_4(log_in("minji"))


@pytest.mark.full
@pytest.mark.parametrize("step", [log_out, chosen], ids=["log-out", "lesson"])
def test_progress_from_a_rolling_upgrade_moves_to_the_account(
    minji: Visitor, control: ControlPort, step: Callable[[Visitor], object]
) -> None:
    keep_as_release_1_4(minji)
    step(minji)
    assert_progress_of_release_1_4(log_in("minji"))


def test_old_session_does_not_overwrite_a_result(minji: Visitor, control: ControlPort) -> None:
    run_lesson(minji, control)
    assert_whole_result(minji)
    keep_as_release_1_4(minji, predicted=0)
    assert_whole_result(minji)
    assert chosen(minji) == [RIGHT] and Result.objects.count() == 1


def test_export_has_the_members_own_progress(minji: Visitor, join: Join, control: ControlPort) -> None:
    run_lesson(minji, control)
    run_lesson(join("jun", is_staff=True), control, WRONG)
    minji.get("/settings")
    token = minji.client.cookies[next(name for name in minji.client.cookies if name.startswith("csrf"))].value
    export = json.loads(minji.client.post("/settings/data", {"csrfmiddlewaretoken": token}).getvalue())
    assert_described(export)
    assert export["lesson_choices"] == [{"drill": "leader-dies", "answer": 1}]
    (result,) = export["lesson_results"]
    assert (result["predicted"], result["steps"][0]["events"]) == (1, [EVENT])
    assert result["outcome"]["facts"] == [{"name": "taken", "value": "128"}]


def test_progress_is_deleted_with_the_account(minji: Visitor, join: Join, control: ControlPort) -> None:
    jun = join("jun", is_staff=True)
    run_lesson(jun, control)
    run_lesson(minji, control)
    keep_as_release_1_4(minji)
    assert minji.post("/settings/delete", password=PASSWORD).location == "/deleted"
    assert Choice.objects.get().user_id == Result.objects.get().user_id == int(jun.id)


def test_progress_is_erased_after_release_1_4_has_deleted_the_account(minji: Visitor, control: ControlPort) -> None:
    run_lesson(minji, control)
    with connection.cursor() as cursor:
        cursor.execute("DELETE FROM account")
    Departure.objects.create(user_id=minji.id, left_at=now(), due_at=now())
    AccountEraser().erase_due(threading.Event())
    assert not Choice.objects.exists() and not Result.objects.exists()
