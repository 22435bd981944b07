"""Tests of the staff's overview page: the set-up checklist, report cards, and waiting applicants.

`staff` is a logged-in member of staff, and `join(name)` makes another logged-in `Visitor` (a wrapper of Django's test client).
`current` caches the site's settings.

The checklist has six steps, which begin with "Choose" (the name), "Decide" (who reads and joins), "Make" (boards), "Invite"
(members), and those for mail and backups. Applicants are new accounts that wait for approval.
"""

import re
from collections.abc import Callable
from importlib import import_module
from types import SimpleNamespace

import pytest
from board_services import BoardServices
from board_web.accounts import admission
from board_web.accounts.models import Delivery, Invitation, User
from board_web.base.site.current import current
from board_web.club.staff import backups, health_notes
from board_web.club.staff.health_findings import Finding, State
from board_web.forum.mail import smtp
from board_web.forum.moderation import reports
from django.apps import apps
from django.db import connection
from page_visitor import PASSWORD, Visitor

PAGE = "/mod/overview"
Join = Callable[..., Visitor]


def completed_steps(staff: Visitor) -> list[str]:
    """The first word of each step that is done."""
    return re.findall(r"Completed: (\w+)", staff.get(PAGE).text)


def test_each_checklist_step_is_completed_by_its_own_action(staff: Visitor, monkeypatch: pytest.MonkeyPatch) -> None:
    # None of these actions completes a step.
    admission.invite(by=None, makes_staff=True)
    staff.post("/mod/settings", mode="club")
    staff.post("/mod/site", content="Be kind")
    assert staff.post("/mod/site", site_name="").status == 422 and "0 of 6 done" in staff.get(PAGE).text
    for _ in range(2):
        # Saving who may read and join completes "Decide", even if nothing changes.
        staff.post("/mod/reading", reading="everybody", mode="open")
    # `saved_steps` is a space-separated list, in which "Decide" is called "access". Two saves add it only once.
    assert completed_steps(staff) == ["Decide"] and current.site.saved_steps == " access"
    staff.post("/mod/site", site_name="Hikers")
    assert "Keep these boards" in staff.get("/mod/settings").text and staff.post(PAGE, action="keep_boards").location == PAGE
    assert completed_steps(staff) == ["Choose", "Decide", "Make"] and "Keep these boards" not in staff.get("/mod/settings").text
    # Create an invitation. `data-copied` marks the button that copies its link.
    assert "data-copied" in staff.post("/mod/sign-up/invitations", PAGE, uses=20, days=7).html
    # The mail step is complete only when a test message has been sent.
    monkeypatch.setattr(smtp, "is_configured", lambda: True)
    assert completed_steps(staff)[3:] == ["Invite"] and "Send a test message" in staff.get(PAGE).text
    monkeypatch.setattr(smtp, "is_tested", lambda: True)
    # Once there is mail, the chair is asked for an address too.
    assert "5 of 7 done" in staff.get(PAGE).text and 'href="/settings/email" aria-current' in staff.get(PAGE).html
    staff.post("/settings/email", email="chair@example.org", password=PASSWORD)
    assert "6 of 7 done" in staff.get(PAGE).text
    monkeypatch.setattr(health_notes, "backup", lambda: Finding(State.WELL, ""))
    assert "6 of 7 done" in staff.get(PAGE).text
    monkeypatch.setattr(backups, "has_copy", lambda: True)
    assert "Your board is ready 7 of 7 done" in staff.get(PAGE).text


def test_an_invitation_that_has_brought_nobody_completes_nothing(staff: Visitor, join: Join) -> None:
    staff.post("/mod/sign-up/invitations", PAGE, uses=20, days=7)
    assert completed_steps(staff) == ["Invite"]
    Invitation.objects.update(delivery=Delivery.FAILED)
    assert completed_steps(staff) == []
    admission.revoke(Invitation.objects.get().id)
    assert completed_steps(staff) == []
    join("mina")
    assert completed_steps(staff) == ["Invite"]


def test_creating_a_board_completes_its_checklist_step(staff: Visitor) -> None:
    assert staff.post("/mod/boards", name_en="Hikes").status == 303 and completed_steps(staff) == ["Make"]


def test_the_checklist_is_hidden_for_all_staff_and_can_come_back(staff: Visitor, join: Join) -> None:
    other = join("mina", is_staff=True, language="en")
    assert staff.post(PAGE, action="hide").status == 303 and "Set up your board" not in other.get(PAGE).text
    assert other.post(PAGE, action="show").status == 303 and "Set up your board" in staff.get(PAGE).text


def test_a_board_that_had_accounts_starts_without_the_checklist(join: Join) -> None:
    # The data migration that marks a site as upgraded if it already has accounts.
    mark_upgraded = import_module("board_web.base.site.migrations.0002_look_and_mode").mark_upgraded
    mark_upgraded(apps, SimpleNamespace(connection=connection))
    assert not current.load().hides_checklist
    staff = join("olga", is_staff=True, language="en")
    current.change(name="Hikers")
    mark_upgraded(apps, SimpleNamespace(connection=connection))
    assert "Set up your board" not in staff.get(PAGE).text and (current.site.name, current.site.is_upgraded) == ("Hikers", True)


def test_reports_are_decided_on_their_cards(staff: Visitor, join: Join, services: BoardServices) -> None:
    spam, unclear, member = services.article(writer_id=7), services.article(writer_id=7), join("mina")
    member.post(f"/report/article/{spam['id']}", reason="other", note="It is my neighbour")
    join("jun").post(f"/report/article/{spam['id']}", reason="spam")
    member.post(f"/report/article/{unclear['id']}", reason="other", note="It is my neighbour")
    html = staff.get(PAGE).html
    # A card's reason is prefilled from a report's category, never from a reporter's private note.
    assert re.findall(r'name="reason"[^>]*>([^<]*)<', html) == ["Spam or advertising", ""]
    # Each card is a form whose action hides the post, and whose "dismiss" button has a `formaction`.
    hide_spam_url = re.findall(r'case" method="post" action="([^"]+)"', html)[0]
    dismiss_unclear_url = re.findall(r'formaction="([^"]+)"', html)[1]
    assert staff.post(hide_spam_url, PAGE, action="hide", reason="Spam or advertising").location == PAGE
    assert staff.post(dismiss_unclear_url, PAGE, reason="").location == PAGE
    assert spam["hidden_reason"] == "Spam or advertising" and not unclear["hidden_reason"] and reports.count_cases() == 0


def test_the_first_applicants_are_shown(staff: Visitor, join: Join, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("board_web.forum.moderation.templatetags.moderation.APPLICANTS", 1)
    monkeypatch.setattr("board_web.club.staff.system.checks", lambda seconds: [])  # They would find this machine's disk and load.
    assert "Nothing is waiting" in staff.get(PAGE).text
    first, _second = join("mina"), join("sora")
    User.objects.filter(is_staff=False).update(is_waiting=True)
    page = staff.get(PAGE)
    assert re.findall(r'action="/members/(\d+)/approve', page.html) == [first.id]
    assert "Waiting for approval: 2" in page.text and "See all who are waiting" in page.text
