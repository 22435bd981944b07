"""Tests of erasing the copies of reported texts before their 30 days are over: with a decision, later, or by a deletion."""

import re
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from board_services import BoardServices
from board_web.forum.moderation import erasing
from board_web.forum.moderation.closing import ReportCloser
from board_web.forum.moderation.models import Report, ReportedText
from board_web.forum.pictures import removing
from board_web.forum.pictures.models import Picture
from django.core.files.uploadedfile import SimpleUploadedFile
from django.utils import timezone
from page_visitor import Visitor
from servicekit.upkeep.erasing.waiting import NotErased

Join = Callable[..., Visitor]
NUMBER = "010-5555-0100"
pytestmark = pytest.mark.ci


@pytest.fixture
def staff(join: Join) -> Visitor:
    return join("olga", is_staff=True, language="en")


@pytest.fixture
def member(join: Join) -> Visitor:
    return join("mina", language="en")


def report(member: Visitor, subject: dict[str, Any], reason: str = "abuse") -> None:
    path = f"/report/{'article' if 'title' in subject else 'comment'}/{subject['id']}"
    assert member.post(path, reason=reason, note=f"it says {subject['content']}").status == 303


def submit(staff: Visitor, page: str, to: str = "", **fields: Any) -> None:
    """Send a form with its checkbox for erasing as the page has it, unless `fields` change that."""
    html = staff.get(page).html
    choices = {name: int(bool(mark)) for name, mark in re.findall(r'"checkbox" name="(erase\w*)" value="1"( checked)?', html)}
    assert choices, "the page does not offer to erase"
    assert staff.post(to or page, form_at=page, **choices | fields).status == 303


def stored() -> set[str]:
    """Return the texts of all copies and notes."""
    return {*ReportedText.objects.values_list("content", flat=True), *Report.objects.values_list("note", flat=True)} - {""}


@pytest.mark.full
@pytest.mark.parametrize("has_old_reports", [False, True])
def test_deleting_a_post_erases_all_its_copies_and_those_of_its_comments(
    staff: Visitor, member: Visitor, services: BoardServices, has_old_reports: bool
) -> None:
    post, other = services.article(content=f"first {NUMBER}"), services.article(content="other")
    report(member, post)
    staff.post(f"/mod/article/{post['id']}/dismiss", form_at="/")
    post["content"] = f"second {NUMBER}"
    for subject in (post, services.comment(post["id"], content=f"third {NUMBER}"), other):
        report(member, subject)
    if has_old_reports:
        Report.objects.update(article_id=None, article_writer_id=None)
    submit(staff, f"/a/{post['id']}/delete")
    assert stored() == {"other", "it says other"} and Report.objects.filter(is_open=True).count() == 1
    assert NUMBER not in staff.get("/mod").text + staff.get("/mod/closed").text and erasing.needs_purge()


def test_a_copy_that_staff_keep_outlasts_the_deletion_until_they_erase_it(
    staff: Visitor, member: Visitor, services: BoardServices
) -> None:
    comment = services.comment(services.article()["id"], content=f"first {NUMBER}")
    report(member, comment)
    staff.post(f"/mod/comment/{comment['id']}/dismiss", form_at="/")
    comment["content"] = f"second {NUMBER}"
    report(member, comment)
    submit(staff, f"/c/{comment['id']}/delete", erase_deleted=0)
    services.decision("comment", "delete", comment["id"])
    erasing.erase_due(timezone.now())
    paths = re.findall(r'action="(/mod/copy/\d+)"', staff.get("/mod/closed").html)
    assert len(paths) == 2 and member.post(paths[0], form_at="/").status == 403 and len(stored()) == 2
    for _ in range(2):
        assert "The copies are erased" in staff.get(staff.post(paths[0], form_at="/").location).text
    assert stored() == set() and staff.get(paths[1]).status == 404


@pytest.mark.full
@pytest.mark.parametrize("is_reported", [True, False])
def test_the_files_of_a_deleted_text_go_with_the_next_purge_although_nobody_has_opened_them(
    staff: Visitor, member: Visitor, join: Join, services: BoardServices, settings: Any, tmp_path: Path, is_reported: bool
) -> None:
    settings.MEDIA_ROOT = tmp_path / "uploads"
    author = join("troll")
    author.post("/pictures", form_at="/", pictures=SimpleUploadedFile("list.txt", NUMBER.encode()))
    address = Picture.objects.get().address
    post = services.article(writer_id=author.id, content=address.markdown("list"))
    if is_reported:
        report(member, post)
        post["content"] = "edited by its author"
    assert staff.post(f"/a/{post['id']}/delete").status == 303
    assert [visitor.client.get(address.path).status_code for visitor in (staff, author)] == [404, 404]
    removing.erase_unused(timezone.now())
    assert not list(settings.MEDIA_ROOT.rglob("*.txt"))


@pytest.mark.full
@pytest.mark.parametrize(("reason", "is_erased"), [("privacy", True), ("abuse", False)])
@pytest.mark.parametrize("decision", ["dismiss", "hide", "edit"])
def test_other_decisions_preselect_erasing_for_personal_information(
    staff: Visitor, member: Visitor, services: BoardServices, decision: str, reason: str, is_erased: bool
) -> None:
    post = services.article(content=NUMBER)
    report(member, post, reason)
    if decision == "dismiss":
        del services.now.articles[post["id"]]  # Its author has deleted it.
        submit(staff, "/mod", f"/mod/article/{post['id']}/dismiss")
    elif decision == "hide":
        submit(staff, f"/mod/article/{post['id']}", action="hide", reason="private")
    else:
        submit(staff, f"/a/{post['id']}/edit", title="A", content="without it", version=1)
    assert (stored() == set()) == is_erased
    assert ("without it" in staff.get("/mod").text) == (decision == "edit")


def test_only_staff_erase_the_copies_of_their_own_texts(
    staff: Visitor, member: Visitor, join: Join, services: BoardServices
) -> None:
    author = join("troll", language="en")
    own, others = services.article(writer_id=staff.id, content=NUMBER), services.article(writer_id=author.id, content="insult")
    report(member, own)
    report(member, others)
    submit(staff, f"/a/{own['id']}/delete")
    assert "Erase" not in author.get(f"/a/{others['id']}/delete").text
    assert author.post(f"/a/{others['id']}/delete", erase=1, erase_deleted=1).status == 303
    assert stored() == {"insult", "it says insult"}


def test_hiding_instead_of_deleting_keeps_the_copy(staff: Visitor, member: Visitor, services: BoardServices) -> None:
    post = services.article(content="insult")
    report(member, post)
    submit(staff, f"/a/{post['id']}/delete", f"/mod/article/{post['id']}", action="hide", reason="rude")
    assert stored() == {"insult"}


@pytest.mark.full
@pytest.mark.parametrize("way", ["page", "page, keeping", "REST"])
def test_removing_a_spammer_erases_the_copies_of_all_that_goes(
    staff: Visitor, member: Visitor, join: Join, services: BoardServices, way: str
) -> None:
    spammer = join("spammer")
    post, other = services.article(writer_id=spammer.id, content="post"), services.article(content="other")
    comments = services.comment(post["id"], content="below"), services.comment(other["id"], writer_id=spammer.id, content="own")
    for subject in (post, other, *comments):
        report(member, subject)
    time.sleep(0.002)  # Decisions are dated to the millisecond.
    if way != "REST":
        choice = {"erase_deleted": 0} if way == "page, keeping" else {}
        submit(staff, "/mod/u/spammer", action="suspend", reason="spam", days=0, remove="on", **choice)
    services.decision("article", "remove_articles", spammer.id, kind="user")
    services.decision("comment", "remove_comments", spammer.id, kind="user")
    ReportCloser().run_once(threading.Event())
    copies = set(ReportedText.objects.filter(is_erased=False).values_list("content", flat=True))
    assert copies == ({"post", "other", "below", "own"} if way == "page, keeping" else {"other"})


def test_a_purge_erases_the_copies_of_what_staff_have_deleted_through_the_rest_api(
    staff: Visitor, member: Visitor, join: Join, services: BoardServices
) -> None:
    post, path = services.article(content=NUMBER), "/report/article/{id}"
    report(member, post)
    staff.post(f"/mod/article/{post['id']}/dismiss", form_at="/")
    # Another member's form is open during the deletion.
    late = join("jun")
    (shown,) = re.findall(r'name="shown" value="(.*?)"', late.get(path.format(**post)).html)
    time.sleep(0.002)
    del services.now.articles[post["id"]]
    services.decision("article", "delete", post["id"])
    assert late.post(path.format(**post), form_at="/", reason="privacy", note=NUMBER, shown=shown).status == 303
    services.down.add("article")
    with pytest.raises(NotErased, match="which reported texts"):
        erasing.erase_due(timezone.now())
    services.down.clear()
    erasing.erase_due(timezone.now())
    assert stored() == set() and not Report.objects.filter(is_open=True).exists()


@pytest.mark.parametrize(("reason", "is_button"), [("privacy", True), ("abuse", False)])
def test_a_report_of_personal_information_offers_delete_first(
    staff: Visitor, member: Visitor, services: BoardServices, reason: str, is_button: bool
) -> None:
    report(member, services.article(content=NUMBER), reason)
    html = staff.get("/mod").html
    assert html.count("/delete") == 1
    assert (html.index("/delete") < html.index("icon-eye-off")) == is_button
