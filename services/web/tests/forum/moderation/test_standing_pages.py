"""Tests of the staff page of an account: suspending it, removing all that it wrote, and making it staff.

A `Removal` row is the job that removes a member's texts in batches. The staff's request works on it for ROUND_SECONDS, and the
worker continues it with `removals.resume_all()`, which returns whether more remains.
"""

from collections.abc import Callable
from datetime import timedelta

import pytest
from board_services import BoardServices
from board_web.accounts import revoking
from board_web.accounts.models import User
from board_web.forum.moderation import removals, reports
from board_web.forum.moderation.models import Removal
from django.utils import timezone
from page_visitor import Visitor

Join = Callable[..., Visitor]
REMOVE = {"action": "suspend", "days": "0", "reason": "Spam", "remove": "on"}  # 0 days means permanently.


@pytest.fixture(autouse=True)
def _no_head_start(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the worker take a job over at once, instead of leaving it to the staff's request for a few seconds."""
    monkeypatch.setattr(removals, "HEAD_START", timedelta(0))


@pytest.mark.ci
def test_staff_suspend_an_account_and_grant_or_revoke_staff_status(join: Join) -> None:
    staff, member = join("olga", is_staff=True, language="en"), join("minji")
    assert staff.get("/mod/u?name=MINJI").location == "/mod/u/minji" and staff.get("/mod/u/nobody").status == 404
    for invalid_fields in (
        {"action": "suspend", "days": "7"},
        {"action": "suspend", "days": "-1", "reason": "x"},
        {"action": "x"},
    ):
        assert staff.post("/mod/u/minji", **invalid_fields).status == 422
    assert "cannot suspend yourself" in staff.post("/mod/u/olga", **REMOVE).text
    assert "last member of staff" in staff.post("/mod/u/olga", action="revoke_staff").text

    assert "Suspended until" in staff.get(staff.post("/mod/u/minji", action="suspend", days="7", reason="Cool off").location).text
    assert (User.objects.get(id=member.id).suspended_until - timezone.now()).days == 6
    assert member.get("/settings/blocks").status == 302 and "Recently suspended minji" in staff.get("/mod/u").text
    staff.post("/mod/u/minji", action="unsuspend")
    staff.post("/mod/u/minji", action="grant_staff")
    assert staff.post("/mod/u/olga", action="revoke_staff").location == "/u/olga" and staff.get("/mod").status == 403
    assert [(user.name, user.is_suspended) for user in User.objects.filter(is_staff=True)] == [("minji", False)]


@pytest.mark.ci
def test_one_action_suspends_a_spammer_and_removes_all_their_texts(
    join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    staff, spammer = join("olga", is_staff=True, language="en"), join("spammer")
    good_post = services.article()["id"]
    spam = [services.article(title="Pills", writer_id=spammer.id)["id"] for _ in range(5)]
    comment = services.comment(good_post, writer_id=spammer.id)
    staff.post(f"/report/article/{spam[0]}", reason="spam")
    services.now.votes[good_post, spammer.id] = ["yes"]
    services.batch = 2  # A service removes at most two texts for each request.
    services.hold()
    services.down.add("comment")
    page = staff.get(staff.post("/mod/u/spammer", **REMOVE).location)
    assert "Suspended permanently" in page.text and "A service is not responding" in page.text
    assert "Pills" not in staff.get("/b/free").text and reports.count_cases() == 0

    # The worker continues the job, even if the person who started it is no longer staff.
    services.down.clear()
    User.objects.filter(id=staff.id).update(is_staff=False)
    while removals.resume_all():
        pass
    User.objects.filter(id=staff.id).update(is_staff=True)
    # The page warns that its counts "may be too low", because a service was down for a while.
    assert comment["deleted"] and list(services.now.articles) == [good_post] and not services.now.votes
    page = staff.get("/mod/u/spammer")
    assert "Posts removed: 5. Comments: 1. Likes: 0. Nothing was left" in page.text and "may be too low" in page.text

    # The spammer can write until the services learn from Valkey that the tokens are revoked. So the job watches for new posts
    # until `watch_until`, and extends that time while `announce` cannot reach Valkey. The real `announce` fails here, because
    # this test has no Valkey, and the stub succeeds. A job that is still watching sends more requests (`services.asked`).
    for announce, is_watching in ((revoking.announce, True), (lambda: None, False)):
        monkeypatch.setattr(revoking, "announce", announce)
        Removal.objects.update(watch_until=timezone.now())
        services.article(writer_id=spammer.id)
        removals.resume_all()
        assert list(services.now.articles) == [good_post]
        services.asked.clear()
        removals.resume_all()
        assert bool(services.asked) == is_watching


def test_a_removal_continues_after_the_clock_was_set_back(
    join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    staff, member = join("olga", is_staff=True, language="en"), join("minji")
    services.article(writer_id=member.id)
    with monkeypatch.context() as patch:
        # The staff's request gets no time to remove anything, so all is left to the worker.
        patch.setattr(removals, "ROUND_SECONDS", 0)
        staff.post("/mod/u/minji", **REMOVE)
    assert len(services.now.articles) == 1
    # After the clock is set back, the job's start lies in the future.
    Removal.objects.update(started_at=timezone.now() + timedelta(days=5))
    removals.resume_all()
    assert not services.now.articles


def test_removal_stops_when_the_suspension_is_lifted(
    join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    staff, member = join("olga", is_staff=True, language="en"), join("minji")
    services.article(writer_id=member.id)
    # The staff's request gets no time to remove anything, as if there were very many posts.
    with monkeypatch.context() as patch:
        patch.setattr(removals, "ROUND_SECONDS", 0)
        assert "The rest is being removed" in staff.get(staff.post("/mod/u/minji", **REMOVE).location).text
    # The suspension ends now.
    User.objects.filter(id=member.id).update(suspended_until=timezone.now())
    assert not removals.resume_all() and len(services.now.articles) == 1 and not Removal.objects.exists()


def test_removal_stops_when_the_suspension_is_lifted_after_the_worker_has_read_the_job(
    join: Join, services: BoardServices
) -> None:
    now = timezone.now()
    member = User.objects.create(id=1, name="minji", folded_name="minji", created_at=now, suspended_reason="Spam")
    services.article(writer_id="1")
    job = Removal.objects.create(user=member, started_at=now, watch_until=now)
    User.objects.update(suspended_reason="")
    assert not removals.run_round(job) and len(services.now.articles) == 1
