"""Tests of the copy of a reported text, which survives edits and deletion until 30 days after staff have closed the report.

`/mod` is the staff's queue of reports. The report form's field `shown` is a signed copy of the text that the reporter saw. The
staff's field `up_to` names the newest report on their page, so that a decision closes no later one. A purge erases deleted data
from the database's files: its step "needed" asks whether there is any, and "after" erases it.

A copy is a `ReportedText` row. `erasing.erase_expired()` is the worker's hourly job that blanks expired copies, and
`erasing.delete_erased` is the purge's step that deletes their rows. `reports.count_cases()` counts the texts with open reports.
"""

import io
import json
import re
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from board_services import BoardServices
from board_web.forum.moderation import erasing, reports, shown
from board_web.forum.moderation.models import Report, ReportedPicture, ReportedText
from board_web.forum.pictures import removing
from board_web.forum.pictures.models import Picture
from django.core.files.uploadedfile import SimpleUploadedFile
from django.core.management import call_command
from django.db import connection
from django.db.migrations.executor import MigrationExecutor
from django.db.models import F
from django.utils import timezone
from interleaving import just_before
from page_visitor import PASSWORD, Visitor
from photos import photo

Join = Callable[..., Visitor]
INSULT = "you are a fool"
# What the queue says about a reported text that has changed.
GONE, EDITED = "deleted or hidden in the meantime", "edited since it was reported"


@pytest.fixture
def staff(join: Join) -> Visitor:
    return join("olga", is_staff=True, language="en")


@pytest.fixture
def author(join: Join) -> Visitor:
    return join("troll", language="en")


@pytest.fixture
def member(join: Join) -> Visitor:
    return join("mina", language="en")


def hidden_field(html: str, name: str) -> str:
    return str(re.findall(rf'name="{name}" value="(.*?)"', html)[0])


def report(member: Visitor, subject: dict[str, Any]) -> None:
    """Report a post or a comment through its form, with the note "look". Only a post has a title."""
    path = f"/report/{'article' if 'title' in subject else 'comment'}/{subject['id']}"
    response = member.post(path, reason="abuse", note="look", shown=hidden_field(member.get(path).html, "shown"))
    assert "Your report has been sent" in member.get(response.location).text


def dismiss(staff: Visitor, post: dict[str, Any], queue: str | None = None) -> None:
    """Dismiss the post's reports from the present queue page, or from the HTML of an earlier one."""
    up_to = hidden_field(queue or staff.get("/mod").html, "up_to")
    assert staff.post(f"/mod/article/{post['id']}/dismiss", form_at="/", up_to=up_to).location == "/mod"


def upload(owner: Visitor) -> Picture:
    assert owner.post("/pictures", form_at="/", pictures=SimpleUploadedFile("a.jpg", photo())).status == 201
    return Picture.objects.latest("created_at")


def time_passes(days: int) -> None:
    """Make all reports this many days older."""
    Report.objects.update(closed_at=F("closed_at") - timedelta(days=days), created_at=F("created_at") - timedelta(days=days))


def purge(step: str) -> dict[str, Any]:
    """Run one step of the purge command, and return the JSON result on its last line."""
    output = io.StringIO()
    call_command("purge", step, "--began", timezone.now().isoformat(), stdout=output)
    return dict(json.loads(output.getvalue().splitlines()[-1]))


def test_staff_see_both_the_reported_and_the_edited_text(
    staff: Visitor, author: Visitor, member: Visitor, services: BoardServices
) -> None:
    post = services.article(writer_id=author.id, content=f"{INSULT} <script>")
    report(member, post)
    assert staff.get("/mod").text.count(INSULT) == 1 and EDITED not in staff.get("/mod").text
    author.post(f"/a/{post['id']}/edit", title=post["title"], content="have a nice day", version=1)
    for page in (staff.get("/mod"), staff.get(f"/mod/article/{post['id']}")):
        assert page.text.index(INSULT) < page.text.index(EDITED) < page.text.index("have a nice day")
        assert f"{INSULT} &lt;script&gt;" in page.html
    services.down.add("article")
    assert INSULT in staff.get("/mod").text


@pytest.mark.full
@pytest.mark.parametrize("way", ["page", "page, with comments", "comment", "REST", "account"])
def test_report_stays_open_when_the_author_deletes_the_text(
    way: str, staff: Visitor, author: Visitor, member: Visitor, services: BoardServices
) -> None:
    """`way` says how the text goes: deleted on its page, as a comment, through the REST API, or with its author's account."""
    post = services.article(writer_id=author.id, content=INSULT)
    if way == "page, with comments":
        services.comment(post["id"])
    subject = services.comment(post["id"], writer_id=author.id, content=INSULT) if way == "comment" else post
    report(member, subject)
    if way == "REST":
        del services.now.articles[post["id"]]
    elif way == "account":
        assert author.post("/settings/delete", password=PASSWORD).location == "/deleted"
    else:
        assert author.post(f"/{'c' if way == 'comment' else 'a'}/{subject['id']}/delete").status == 303
    time_passes(100)
    erasing.erase_expired()
    queue = staff.get("/mod").text
    assert INSULT in queue and GONE in queue and "look" in queue and ("troll" in queue) == (way != "account")


@pytest.mark.full
def test_report_keeps_the_text_that_its_form_showed(
    staff: Visitor, author: Visitor, member: Visitor, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    post, other_post = services.article(writer_id=author.id, content=INSULT), services.article(content="harmless")
    path = f"/report/article/{post['id']}"
    signed_copy = hidden_field(member.get(path).html, "shown")
    del services.now.articles[post["id"]]
    # The signed copy is rejected if it is altered, expired, or used by another member or for another text.
    assert member.post(path, form_at="/", reason="abuse", shown=f"{signed_copy}x").status == 404
    assert staff.post(path, form_at="/", reason="abuse", shown=signed_copy).status == 404
    member.post(f"/report/article/{other_post['id']}", reason="abuse", shown=signed_copy)
    with monkeypatch.context() as patch:
        patch.setattr(shown, "MAX_AGE", timedelta(seconds=-1))
        assert member.post(path, form_at="/", reason="abuse", shown=signed_copy).status == 404
    assert INSULT not in staff.get("/mod").text

    # The reason "other" needs a note. The form is shown again, and must keep the copy of the deleted post.
    rejected_form = member.post(path, form_at="/", reason="other", shown=signed_copy)
    assert (
        rejected_form.status == 422 and INSULT in rejected_form.text and hidden_field(rejected_form.html, "shown") == signed_copy
    )
    response = member.post(path, form_at="/", reason="abuse", shown=signed_copy)
    assert "Your report has been sent" in member.get(response.location).text and INSULT in staff.get("/mod").text


@pytest.mark.full
def test_dismissal_closes_only_the_reports_that_staff_have_seen(
    staff: Visitor, member: Visitor, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    post = services.article(content="first wording")
    # A member can report a text again after a dismissal.
    for _ in range(2):
        report(member, post)
        assert "first wording" in staff.get("/mod").text
        dismiss(staff, post)
        assert reports.count_cases() == 0

    report(member, post)
    # Staff load the queue, and then a report of an edited text arrives. Dismissing from that old page leaves it open.
    earlier_queue = staff.get("/mod").html
    post["content"] = INSULT
    report(member, post)
    assert all(words in staff.get("/mod").text for words in ("first wording", INSULT))
    dismiss(staff, post, earlier_queue)
    assert INSULT in staff.get("/mod").text and "first wording" not in staff.get("/mod").text

    # With room for one report on the page, a dismissal closes only that one, and leaves the newer report open.
    monkeypatch.setattr(reports, "SHOWN_MAX", 1)
    post["content"] = "third wording"
    report(member, post)
    dismiss(staff, post)
    assert [open_report.text.content for open_report in Report.objects.filter(is_open=True)] == ["third wording"]


def test_a_decision_that_is_tried_again_leaves_a_later_report_open(
    staff: Visitor, member: Visitor, services: BoardServices
) -> None:
    post = services.article(content="first wording")
    report(member, post)
    path = f"/mod/article/{post['id']}"
    up_to = hidden_field(staff.get(path).html, "up_to")
    # The decision fails, and its form is shown again. That form must keep the old `up_to`.
    services.down.add("article")
    retry_form = staff.post(path, form_at="/", action="lock", up_to=up_to)
    services.down.clear()
    post["content"] = INSULT
    report(member, post)
    assert staff.post(path, form_at="/", action="lock", up_to=hidden_field(retry_form.html, "up_to")).status == 303
    assert [open_report.text.content for open_report in Report.objects.filter(is_open=True)] == [INSULT]


@pytest.mark.ci
def test_a_long_copy_has_a_page_of_its_own(staff: Visitor, author: Visitor, member: Visitor, services: BoardServices) -> None:
    report(member, services.article(writer_id=author.id, content="word " * 1000 + INSULT))
    (path,) = re.findall(r'href="(/mod/copy/\d+)"', staff.get("/mod").html)
    assert INSULT in staff.get(path).text
    assert {visitor.get(page).status for visitor in (author, member) for page in (path, "/mod/closed")} == {403}


@pytest.mark.ci
def test_the_copy_is_erased_30_days_after_its_last_report_was_closed(
    staff: Visitor, author: Visitor, member: Visitor, services: BoardServices
) -> None:
    post = services.article(writer_id=author.id, content=INSULT)
    report(member, post)
    path = f"/mod/copy/{ReportedText.objects.get().id}"
    dismiss(staff, post)
    time_passes(29)
    erasing.erase_expired()
    assert all(INSULT in staff.get(page).text for page in (path, "/mod/closed", "/mod/closed?about=troll"))
    assert INSULT not in staff.get("/mod/closed?about=mina").text and not purge("needed")["is_needed"]

    # On day 30 the copy is blanked. A purge is still needed, because the text remains in the database's files.
    time_passes(1)
    assert purge("needed")["is_needed"]
    erasing.erase_expired()
    assert ReportedText.objects.get().content == "" and INSULT not in staff.get("/mod/closed").text
    assert staff.get(path).status == 404 and purge("needed")["is_needed"]
    purge("after")
    assert not ReportedText.objects.exists() and not purge("needed")["is_needed"]
    directory = Path(connection.settings_dict["NAME"]).parent
    connection.close()
    assert not any(INSULT.encode() in file.read_bytes() for file in directory.iterdir() if file.is_file())


@pytest.mark.full
def test_staff_see_the_reported_pictures_until_the_copy_is_erased(
    staff: Visitor, author: Visitor, member: Visitor, services: BoardServices, settings: Any, tmp_path: Path
) -> None:
    settings.MEDIA_ROOT = tmp_path / "uploads"
    # The author later deletes the first picture, and leaves the second behind with the account. The last is another member's.
    deleted_picture, left_picture, unreported_picture, members_picture = map(upload, (author, author, author, member))
    content = "\n".join(picture.address.markdown("x") for picture in (deleted_picture, left_picture, members_picture))
    post = services.article(writer_id=author.id, content=content)
    report(member, post)

    def seen_by(visitor: Visitor) -> list[Picture]:
        """Return the pictures for which this visitor gets a JPEG file."""
        answers = [
            (picture, visitor.client.get(picture.address.path))
            for picture in (deleted_picture, left_picture, unreported_picture, members_picture)
        ]
        return [picture for picture, answer in answers if answer.getvalue().startswith(b"\xff\xd8")]

    def stored() -> set[str]:
        """Return the ids of the pictures that have files. A file's name begins with the id, and all ids have the same length."""
        return {path.name[: len(left_picture.id)] for path in settings.MEDIA_ROOT.rglob("*.jpg")}

    # Only the author's reported pictures are kept as evidence, and only staff can open them.
    removing.remove(deleted_picture)
    assert author.post("/settings/delete", password=PASSWORD).location == "/deleted"
    removing.remove_files_of(int(author.id))
    assert f'<img src="{deleted_picture.address.page_path}"' in staff.get("/mod").html
    assert seen_by(staff) == [deleted_picture, left_picture] and seen_by(member) == [members_picture] and seen_by(Visitor()) == []
    assert stored() == {deleted_picture.id, left_picture.id, members_picture.id}

    dismiss(staff, post)
    time_passes(30)
    erasing.erase_due(timezone.now())
    assert stored() == {members_picture.id} and seen_by(staff) == [] and not ReportedPicture.objects.exists()


@pytest.mark.ci
def test_a_picture_that_is_still_in_use_outlasts_the_copy(
    staff: Visitor, author: Visitor, member: Visitor, services: BoardServices, settings: Any, tmp_path: Path
) -> None:
    settings.MEDIA_ROOT = tmp_path / "uploads"
    address = upload(author).address
    post = services.article(writer_id=author.id, content=address.markdown("x"))
    report(member, post)
    dismiss(staff, post)
    time_passes(30)
    erasing.erase_expired()
    # These two bytes begin a JPEG file.
    assert member.client.get(address.path).getvalue().startswith(b"\xff\xd8")


@pytest.mark.full
def test_reports_of_earlier_releases_can_be_shown_and_dismissed(staff: Visitor, member: Visitor, services: BoardServices) -> None:
    """Reports from before copies were kept can still be shown and dismissed after the migration."""
    post = services.article(content=INSULT)
    # Migrate back to the schema without copies, create an open and a closed report there, and migrate forwards again.
    old_state = MigrationExecutor(connection).migrate([("moderation", "0002_was_delayed")])
    old_report_model = old_state.apps.get_model("moderation", "Report")
    try:
        for subject_id, is_open in ((post["id"], True), (5, False)):
            row = {"kind": "article", "subject_id": subject_id, "reason": "spam", "note": "of old", "is_open": is_open}
            old_report_model.objects.create(reporter_id=member.id, created_at=timezone.now(), **row)
    finally:
        call_command("migrate", verbosity=0)
    assert all(words in staff.get("/mod").text for words in (INSULT, "of old", "Reports 1"))
    dismiss(staff, post)
    assert "No reports" in staff.get("/mod").text and "No copies" in staff.get("/mod/closed").text
    assert Report.objects.count() == 2 and not erasing.needs_purge()


def test_a_copy_that_is_needed_again_after_it_was_chosen_stays(
    staff: Visitor, author: Visitor, member: Visitor, services: BoardServices
) -> None:
    post = services.article(writer_id=author.id, content=INSULT)
    report(member, post)
    ReportedPicture.objects.create(text=ReportedText.objects.get(), picture_id="a", owner_id=author.id)
    dismiss(staff, post)
    time_passes(30)
    with just_before("UPDATE", ReportedText, lambda: Report.objects.update(is_open=True)):
        erasing.erase_expired()
    assert ReportedText.objects.get().content == INSULT and ReportedPicture.objects.exists()
