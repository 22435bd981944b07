"""Tests of account deletion in the web service. `test_writings` covers the removal of texts from the other services.

A `Departure` row marks a deleted account, a `Revocation` row invalidates its tokens, and `Decision` is the moderation log.
"""

from collections.abc import Callable
from typing import Any

import pytest
from board_rules.decisions.models import Decision
from board_services import BoardServices
from board_web.accounts import standing
from board_web.accounts.models import Departure, Revocation, User
from board_web.accounts.services import sign_up
from board_web.club.personal import leaving
from board_web.forum.moderation.models import Block, Report
from django.db import connection
from page_visitor import PASSWORD, Visitor
from servicekit.envelope import decode
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import now

Join = Callable[..., Visitor]


def database_dump() -> str:
    """Return the content of all tables as text, except the outbox, which the purge empties."""
    with connection.cursor() as cursor:
        tables = set(connection.introspection.table_names()) - {OutboxEvent._meta.db_table}
        return str([cursor.execute(f'SELECT * FROM "{table}"').fetchall() for table in tables])


def test_deleting_an_account_erases_its_name_and_email(join: Join) -> None:
    minji, jun, elsewhere = join("Minji"), join("jun"), Visitor()
    elsewhere.post("/login", name="minji", password=PASSWORD)
    User.objects.filter(id=minji.id).update(email="kim@example.org")
    Block.objects.create(user_id=jun.id, blocked_id=minji.id, created_at=now())
    Report.objects.create(reporter_id=jun.id, writer_id=minji.id, subject_id=5, note="Minji again", created_at=now())
    assert minji.post("/settings/delete", password="wrong").status == 422 and "minji" in database_dump()
    assert minji.post("/settings/delete", password=PASSWORD).location == "/deleted"
    assert elsewhere.get("/settings/delete").status == 302
    assert Visitor().post("/login", name="minji", password=PASSWORD).status == 422
    assert "minji" not in database_dump().lower() and "kim@" not in database_dump()
    assert Departure.objects.get().user_id == Revocation.objects.get().user_id == int(minji.id)
    event = decode(bytes(OutboxEvent.objects.latest("id").value))
    assert (event.type, event.data) == ("user.deleted", {"user_id": minji.id, "version": 2})
    assert not Decision.objects.exists()
    assert join("minji").id != minji.id  # The name is free again.


@pytest.mark.ci
def test_pages_hide_a_deleted_accounts_texts_before_the_services_remove_them(join: Join, services: BoardServices) -> None:
    minji, jun = join("minji"), join("jun", language="en")
    post = services.article(writer_id=minji.id, title="secret title", content="secret text")
    comment = services.comment(post["id"], writer_id=minji.id, content="secret comment")
    reply = services.comment(post["id"], writer_id=jun.id, parent_id=comment["id"], content="an answer")
    paths = ("/", "/b/free", "/popular", f"/a/{post['id']}", "/u/jun/comments")
    assert all("secret" in jun.get(path).html for path in paths)
    leaving.account_delete(User.objects.get(id=minji.id), by=None)
    for path in paths:
        page = jun.get(path)
        assert "Post of a member who has left" in page.text and "secret" not in page.html and "minji" not in page.html, path
    thread = Visitor().get(f"/a/{post['id']}").text
    # The Korean page says "Post of a member who has left" and "Deleted comment".
    assert all(words in thread for words in ("탈퇴한 회원의 글", "삭제된 댓글", "an answer"))
    assert "secret" not in jun.get(f"/c/{comment['id']}/reply").html + jun.get(f"/c/{reply['id']}/reply").html


@pytest.mark.full
def test_staff_delete_the_account_of_a_suspended_member(join: Join) -> None:
    olga, minji, jun = join("olga", is_staff=True), join("minji"), join("jun")
    join("tom", is_staff=True)
    standing.suspend(User.objects.get(id=minji.id), by=None, reason="광고")
    given = {"reason": "본인 요청", "password": PASSWORD}  # "at the member's request"
    # A member cannot delete an account, and staff cannot delete other staff.
    assert jun.post("/mod/delete/minji", "/settings", **given).status == olga.post("/mod/delete/tom", **given).status == 403
    assert olga.post("/mod/delete/minji", **given | {"password": "wrong"}).status == 422
    assert olga.post("/mod/delete/minji", **given).location == "/deleted"
    assert sorted(User.objects.values_list("name", flat=True)) == ["jun", "olga", "tom"]
    decision = Decision.objects.get(action="delete_account")
    assert (decision.subject_id, decision.staff_id, decision.reason) == (int(minji.id), int(olga.id), "본인 요청")


@pytest.mark.full
def test_last_member_of_staff_cannot_leave_and_no_newcomer_becomes_staff(join: Join, database: Any) -> None:
    olga, tom = join("olga", is_staff=True), join("tom", is_staff=True)
    assert tom.post("/settings/delete", password=PASSWORD).status == 303
    assert "마지막 운영진" in olga.post("/settings/delete", password=PASSWORD).text  # "last member of staff"
    leaving.account_delete(User.objects.get(), by=None)
    # The first account of a site becomes staff, but not the first one after all accounts were deleted.
    assert not sign_up(name="jun", password=PASSWORD, address="127.0.0.1", first_is_staff=True).is_staff
