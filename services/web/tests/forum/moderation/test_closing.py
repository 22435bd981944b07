"""Tests of closing reports after decisions through the REST API. `services.decision` logs one in the fake of a service."""

import threading
import time
from collections.abc import Callable

import pytest
from board_services import BoardServices
from board_web.forum.moderation import subjects
from board_web.forum.moderation.closing import ReportCloser
from board_web.forum.moderation.models import Report
from page_visitor import Visitor

Join = Callable[..., Visitor]
pytestmark = pytest.mark.ci


def open_after_a_run(closer: ReportCloser) -> list[str]:
    """Return the notes of the reports that stay open."""
    closer.run_once(threading.Event())
    return list(Report.objects.filter(is_open=True).order_by("id").values_list("note", flat=True))


def report(member: Visitor, path: str, note: str) -> None:
    time.sleep(0.002)  # Decisions are dated to the millisecond.
    assert member.post(f"/report/{path}", reason="spam", note=note).status == 303


def test_a_decision_closes_the_earlier_reports_about_its_texts(join: Join, services: BoardServices) -> None:
    closer, mina, jun, pest = ReportCloser(), join("mina"), join("jun"), join("pest")
    assert open_after_a_run(closer) == [] and services.asked == [] and not closer.needs_polling()
    post, spam = services.article()["id"], services.article(writer_id=pest.id)["id"]
    comment = services.comment(post, writer_id=pest.id)["id"]
    for path, note in ((f"article/{post}", "early"), (f"article/{spam}", "spam"), (f"comment/{comment}", "comment")):
        report(mina, path, note)
    services.decision("article", "lock", post)
    report(jun, f"article/{post}", "late")
    for _ in range(25):  # More than a page of decisions follows.
        services.decision("article", "pin", services.article()["id"])
    assert open_after_a_run(closer) == ["spam", "comment", "late"] and closer.needs_polling()

    services.decision("article", "remove_likes", pest.id, kind="user")
    assert open_after_a_run(closer) == ["spam", "comment", "late"]
    services.decision("article", "remove_articles", pest.id, kind="user")
    services.decision("comment", "delete", comment)
    services.down.add("article")
    assert open_after_a_run(closer) == ["spam", "late"]
    services.down.clear()
    assert open_after_a_run(closer) == ["late"]


def test_a_report_that_staff_did_not_see_on_the_page_stays_open_until_the_next_decision(
    join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    closer, post, decide = ReportCloser(), services.article()["id"], subjects.decide
    report(join("mina"), f"article/{post}", "seen")
    seen_id = Report.objects.get().id
    report(join("jun"), f"article/{post}", "unseen")
    # The worker also runs between the decision and the end of the page's request.
    monkeypatch.setattr(subjects, "decide", lambda *args, **given: (decide(*args, **given), open_after_a_run(closer))[0])
    assert join("olga", is_staff=True).post(f"/mod/article/{post}", action="lock", up_to=seen_id).status == 303
    assert open_after_a_run(closer) == ["unseen"]
    time.sleep(0.002)
    services.decision("article", "hide", post)
    assert open_after_a_run(closer) == []
