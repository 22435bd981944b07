"""Tests of the pages for restricted users: sign-up modes, invitations, suspensions, and rate limits on posting.

`Visitor("en")` is a new guest who reads English.
"""

import re
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any
from unittest.mock import Mock

import pytest
from board_services import BoardServices
from board_web.accounts import admission, standing
from board_web.accounts.models import Invitation, SignUpMode, User
from board_web.base.site.current import current
from board_web.shared.clients.http import Refused
from page_visitor import PASSWORD, Visitor

Join = Callable[..., Visitor]
PAGE = "/mod/sign-up"


def invite(staff: Visitor) -> str:
    """Create an invitation through the staff's page, and return the path of its link."""
    page = staff.post(f"{PAGE}/invitations", PAGE, note="for <sora>", days=3)
    assert "for &lt;sora&gt;" in page.html and page.response["Cache-Control"] == "no-store"
    (path,) = re.findall(r'value="http://testserver(/signup\?invitation=\w+)"', page.html)
    return str(path)


def test_staff_choose_who_signs_up_and_invite(join: Join) -> None:
    mina, member, guest = join("mina", is_staff=True), join("member"), Visitor("en")
    assert member.post(PAGE, "/", mode="closed").status == member.post(f"{PAGE}/invitations", "/", days=1).status == 403
    assert mina.post(PAGE, mode="invitation").status == 303
    assert "You need an invitation" in guest.get("/signup").text
    assert guest.post("/signup", "/login", name="sora", password=PASSWORD).status == 403

    # A revoked link says so. A valid link survives a rejected form (the name is taken), and works once.
    revoked = invite(mina)
    assert mina.post(f"{PAGE}/invitations/{Invitation.objects.get().id}/revoke", PAGE).status == 303
    assert "was revoked" in guest.get(revoked).text
    link = invite(mina)
    code = link.rpartition("=")[2]
    assert code in guest.get(link).html and code not in mina.get(PAGE).html
    refused = guest.post("/signup", link, name="mina", password=PASSWORD, invitation=code)
    assert refused.status == 422 and f'name="invitation" value="{code}"' in refused.html
    assert guest.post("/signup", link, name="sora", password=PASSWORD, invitation=code).status == 303
    assert Visitor().get(link).status == 403

    mina.post(PAGE, mode="closed")
    assert "not taking new members" in Visitor("en").get("/signup").text


@pytest.mark.parametrize("path", ["/", "/login"])
def test_pages_offer_sign_up_unless_it_is_closed(join: Join, guest: Visitor, path: str) -> None:
    staff = join("mina", is_staff=True)
    for mode, is_offered in (("closed", False), ("invitation", True), ("closed", False), ("open", True)):
        assert staff.post(PAGE, mode=mode).status == 303
        assert ('href="/signup' in guest.get(path).html) is is_offered, mode


def test_sign_up_closed_by_another_process_is_seen_after_a_reload(guest: Visitor, monkeypatch: pytest.MonkeyPatch) -> None:
    timer = Mock()
    monkeypatch.setattr("board_web.base.site.current.threading.Timer", timer)
    current.follow(admission.stored)
    SignUpMode.objects.update_or_create(only=1, defaults={"mode": "closed"})
    _, reload, arguments = timer.call_args.args
    reload(*arguments)
    assert 'href="/signup' not in guest.get("/").html


def test_a_suspension_ends_sessions_for_good_and_is_explained_after_the_right_password(join: Join) -> None:
    active, idle, user = join("spammer", language="en"), Visitor(), User.objects.get()
    assert idle.post("/login", name="spammer", password=PASSWORD).status == 303
    standing.suspend(user, by=None, reason="<b>watches</b>", until=datetime(2100, 1, 1, tzinfo=UTC))
    assert active.get("/settings/password").status == 302
    assert "suspended" not in active.post("/login", name="spammer", password="a guess").text
    page = active.post("/login", name="spammer", password=PASSWORD)
    assert "suspended until 2100-01-01 09:00 KST. Reason: &lt;b&gt;watches" in page.html
    standing.unsuspend(user, by=None)
    assert active.get("/settings/password").status == idle.get("/settings/password").status == 302
    assert active.post("/login", name="spammer", password=PASSWORD).status == 303
    assert active.get("/settings/password").status == 200


@pytest.mark.full
@pytest.mark.parametrize(("seconds", "says"), [(1, "in 1 minute."), (61, "in 2 minutes."), (7201, "in 3 hours.")])
def test_rate_limited_post_keeps_its_text_and_shows_how_long_to_wait(
    join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch, seconds: int, says: str
) -> None:
    def refuse(*arguments: Any, **options: Any) -> None:
        raise Refused(429, {"code": "posting_limit"}, seconds)

    sora = join("sora", language="en")
    article = sora.post("/b/free/new", board="free", title="first", content="text").location
    for name in ("article_write", "comment_write"):
        monkeypatch.setattr(f"board_web.shared.clients.board.{name}", refuse)
    for page in (
        sora.post("/b/free/new", board="free", title="second", content="my long text"),
        sora.post(f"{article}/comments", article, content="my long text"),
    ):
        assert (page.status, page.response["Retry-After"]) == (429, str(seconds))
        assert says in page.text and "my long text</textarea>" in page.html
