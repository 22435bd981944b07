"""Tests of reports: members report posts and comments, and staff work through the queue.

`/mod` is the queue, in which all reports about one text form one case.
"""

from collections.abc import Callable
from datetime import timedelta

import pytest
from board_services import BoardServices
from board_web.forum.moderation import reports
from board_web.forum.moderation.models import Report
from board_web.forum.moderation.views import staff as staff_views
from django.db.models import F
from page_visitor import Visitor
from servicekit.envelope import decode
from servicekit.outbox.models import OutboxEvent

Join = Callable[..., Visitor]


@pytest.mark.ci
def test_member_reports_a_text_once_and_is_rate_limited(
    join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reports, "PER_WINDOW", 1)
    member = join("minji", language="en")
    first, second, own = (f"/report/article/{services.article(writer_id=writer_id)['id']}" for writer_id in (7, 7, member.id))
    assert first in member.get(first.replace("/report/article", "/a")).html
    # Invalid forms: no reason, "other" without a note, an unknown reason, and a NUL in the note.
    for wrong in ({}, {"reason": "other", "note": " \n"}, {"reason": "x"}, {"reason": "spam", "note": "a\0"}):
        assert member.post(first, **wrong).status == 422
    assert "Your report has been sent" in member.get(member.post(first, reason="spam", note="a\r\nb").location).text
    assert member.post(first, reason="abuse").status == 303
    assert "already reported" in member.get(first).text
    assert "You wrote this yourself" in member.post(own, reason="spam").text
    assert list(Report.objects.values_list("reason", "note")) == [("spam", "a b")]

    # The limit is one report a day here.
    refused = member.post(second, reason="spam", note="kept")
    assert refused.status == 429 and "kept</textarea>" in refused.html and int(refused.response["Retry-After"]) > 86_000
    Report.objects.update(created_at=F("created_at") - timedelta(days=1))
    assert member.post(second, reason="spam").status == 303
    assert member.get("/report/comment/5").status == member.get("/report/user/5").status == 404


@pytest.mark.ci
def test_queue_lists_reports_until_staff_dismiss_them_or_delete_the_text(
    join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    staff, minji, jun = join("olga", is_staff=True, language="en"), join("minji"), join("jun")
    assert "No reports are waiting" in staff.get("/mod").text
    # Four reports make three cases: a comment (twice), a post that is then edited, and one that is then deleted.
    post, gone = services.article(title="<Cheap> pills"), services.article()["id"]
    comment = services.comment(post["id"], content="You fool")["id"]
    for member, path in ((minji, f"comment/{comment}"), (minji, f"article/{post['id']}"), (jun, f"comment/{comment}")):
        member.post(f"/report/{path}", reason="abuse", note="<see>")
    jun.post(f"/report/article/{gone}", reason="spam")
    del services.now.articles[gone]
    post["content"] = "edited since"

    services.asked.clear()
    page = staff.get("/mod")
    assert len(services.asked) == 2 and "<see>" not in page.html
    places = [page.text.index(text) for text in ("You fool", "jun", "&lt;Cheap&gt; pills edited since", "deleted or hidden")]
    assert places == sorted(places) and page.text.count("You fool") == 1 and "Reports 3" in page.text

    # With one case on each page and the comment service down, the queue still works, and a failed decision closes nothing.
    monkeypatch.setattr(staff_views, "CASES", 1)
    monkeypatch.setattr(reports, "SHOWN_MAX", 1)
    services.down.add("comment")
    page = staff.get("/mod")
    assert "not available right now" in page.text and "2 reports in all" in page.text and "?page=2" in page.html
    assert "pills" in staff.get("/mod?page=2").text
    assert (staff.get("/mod?page=9").location, staff.get("/mod?page=0").status) == ("/mod", 404)
    failed = staff.post(f"/mod/comment/{comment}", form_at="/", action="hide", reason="Be kind")
    assert "Be kind</textarea>" in failed.html and "not responding" in failed.text and reports.count_cases() == 3
    # Hiding, dismissing (logged once, though sent twice) and deleting each close a case.
    services.down.clear()

    assert staff.post(f"/mod/comment/{comment}?queue=1", action="hide", reason="Be kind").location == "/mod"
    for _ in range(2):
        assert staff.post(f"/mod/article/{gone}/dismiss", form_at="/").location == "/mod"
    events = [decode(bytes(row.value)) for row in OutboxEvent.objects.all()]
    decided = [(event.data["action"], event.data["subject_id"]) for event in events if event.type == "user.decided"]
    assert decided == [("dismiss", gone)] and "Reports about a post dismissed olga" in staff.get("/modlog").text
    assert staff.post(f"/a/{post['id']}/delete", reason="Advertising").status == 303
    assert "No reports are waiting" in staff.get("/mod").text
    assert set(Report.objects.values_list("note", flat=True)) == {""}


@pytest.mark.ci
def test_moderation_pages_require_staff_and_a_csrf_token(guest: Visitor, join: Join, services: BoardServices) -> None:
    member, staff, post = join("minji", language="en"), join("olga", is_staff=True), services.article()
    for path in ("/mod", "/mod/u", "/mod/u/olga", f"/mod/article/{post['id']}", "/mod/comment/5"):
        page = member.get(path)
        assert page.status == 403 and "Only for staff" in page.text
        assert guest.get(path).location.startswith("/login?next=")
    changes = {f"/mod/article/{post['id']}": "hide", f"/mod/article/{post['id']}/dismiss": "", "/mod/u/minji": "grant_staff"}
    for path, action in changes.items():
        assert member.post(path, form_at="/settings", action=action, reason="why").status == 403
        # Neither a POST without a CSRF token nor a GET changes anything.
        assert staff.client.post(path, {"action": action, "reason": "why"}).status_code == 403
        staff.get(f"{path}?action={action}&reason=why")
    assert not post["hidden_reason"] and member.get("/mod").status == 403
