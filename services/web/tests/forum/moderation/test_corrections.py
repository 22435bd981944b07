"""Staff correct a member's post or comment on the pages, or hide it from the page for deleting."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from board_services import BoardServices
from board_web.accounts.models import User
from board_web.forum.moderation import reports
from board_web.forum.moderation.models import Report
from board_web.forum.pictures import adding, removing
from board_web.forum.pictures.models import Picture
from board_web.shared.markup.picture_addresses import find
from django.core.files.uploadedfile import SimpleUploadedFile
from django.utils import timezone
from page_visitor import Visitor

pytestmark = pytest.mark.ci
Text = tuple[str, dict[str, Any]]  # Its path, and the fake service's record of it.


@pytest.fixture
def staff(join: Callable[..., Visitor], settings: Any, tmp_path: Path) -> Visitor:
    settings.MEDIA_ROOT = tmp_path
    return join("olga", is_staff=True, language="en")


@pytest.fixture(params=["a", "c"])
def text(request: pytest.FixtureRequest, join: Callable[..., Visitor], services: BoardServices) -> Text:
    writer_id = join("mina").id
    post = services.article(writer_id=writer_id)
    stored = post if request.param == "a" else services.comment(post["id"], writer_id=writer_id)
    return f"/{request.param}/{stored['id']}", stored


def link_to_new_file(owner_id: int | str) -> str:
    upload = adding.attachment_add(User.objects.get(id=owner_id), SimpleUploadedFile("a.txt", b"rota"), "a.txt")
    return upload.address.markdown("a.txt")


@pytest.mark.full
def test_a_correction_survives_a_conflict_and_is_marked(staff: Visitor, text: Text) -> None:
    path, stored = text
    post_path = f"/a/{stored.get('article_id', stored['id'])}"
    assert f'href="{path}/edit"' in staff.get(post_path).html
    assert "marked as edited by staff" in staff.get(f"{path}/edit").text
    stored |= {"version": 2, "content": "Meanwhile"}
    fields = {"title": "AGM", "content": "In May", "reason": "Wrong date"}
    conflict = staff.post(f"{path}/edit", version=1, **fields)
    assert "Meanwhile" in conflict.text and "Wrong date</textarea>" in conflict.html
    assert staff.post(f"{path}/edit", version=2, **fields).location == path
    assert (stored["content"], stored["reason"]) == ("In May", "Wrong date")
    assert "edited by staff" in staff.get(post_path).text


@pytest.mark.parametrize(("action", "stays_open"), [("edit", True), ("hide", False)])
def test_a_correction_closes_no_report(staff: Visitor, action: str, stays_open: bool) -> None:
    time = timezone.now()
    Report.objects.create(reporter_id=staff.id, kind="article", subject_id=5, created_at=time, closable_from=time)
    reports.close_for({"action": action, "kind": "article", "subject_id": 5, "created_at": time})
    assert Report.objects.get().is_open == stays_open


def test_a_correction_is_kept_while_its_service_is_down(staff: Visitor, text: Text, services: BoardServices) -> None:
    path, _ = text
    services.down = {"article", "comment"}
    page = staff.post(f"{path}/edit", form_at="/settings", version=1, title="AGM", content="In May")
    assert page.status == 503 and "In May</textarea>" in page.html


@pytest.mark.full
def test_the_author_gets_only_the_files_that_staff_add(staff: Visitor, guest: Visitor, text: Text) -> None:
    path, stored = text
    stored["content"] = f"{link_to_new_file(stored['writer_id'])} {link_to_new_file(staff.id)}"
    content = f"{stored['content']} {link_to_new_file(staff.id)}"
    assert staff.post(f"{path}/edit", version=1, title="AGM", content=content).location == path
    removing.sweep(at_once=True)
    responses = [guest.client.get(address.path) for address in find(stored["content"])]
    assert [response.getvalue() == b"rota" for response in responses] == [True, False, True]
    assert not Picture.objects.filter(owner_id=staff.id).exists()


@pytest.mark.full
def test_a_file_beyond_the_authors_quota_is_refused(staff: Visitor, text: Text, settings: Any) -> None:
    path, stored = text
    link = link_to_new_file(staff.id)
    settings.PICTURE_QUOTA_MB = 0
    page = staff.post(f"{path}/edit", version=1, title="AGM", content=link)
    assert "no room for your files" in page.text and link in page.html and stored["version"] == 1


def test_the_page_for_deleting_offers_hiding_until_the_text_is_hidden(staff: Visitor, text: Text) -> None:
    path, stored = text
    hide_url = staff.get(f"{path}/delete").html.partition('value="hide" formaction="')[2].partition('"')[0]
    assert staff.post(hide_url, action="hide", reason="Spam").location == path
    assert stored["hidden_reason"] == "Spam"
    assert "Hide instead" not in staff.get(f"{path}/delete").text


def test_only_staff_get_the_edit_forms_of_a_locked_post(join: Callable[..., Visitor], services: BoardServices) -> None:
    staff, author = join("olga", is_staff=True), join("mina", language="en")
    post = services.article(writer_id=author.id, locked=True)
    comment = services.comment(post["id"], writer_id=author.id)
    for path in (f"/a/{post['id']}/edit", f"/c/{comment['id']}/edit"):
        page = author.get(path)
        assert (page.status, staff.get(path).status) == (403, 200) and "This post is locked." in page.text
