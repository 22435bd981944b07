"""Members are asked for an address, and a club's new members get notices, replies and mentions unless they decline."""

import re
from typing import Any

import pytest
from board_web.accounts.models import User
from board_web.club.importing.models import Author, digest
from board_web.forum.mail.models import Subscription
from mail_club import Club, club
from page_visitor import PASSWORD, Visitor
from servicekit.outbox.publishing import now

__all__ = ["club"]
pytestmark = pytest.mark.ci
ASKED, UNCONFIRMED = "Add your e-mail address to get", "confirm your address with the link"


def preselected(visitor: Visitor, path: str) -> list[str]:
    return re.findall(r'<option value="(\w+)" selected', visitor.get(path).html)


def mailed_kinds(club: Club, prefix: str) -> set[str]:
    for kind in ("notice", "comment", "reply", "mention", "thread", "post", "decision", "report"):
        club.notify(f"{prefix}-{kind}", kind)
    return set(re.findall(rf"{prefix}-(\w+)", "".join(club.new_mail())))


@pytest.mark.full
def test_a_new_member_of_a_club_gets_notices_replies_and_mentions_until_they_choose_more(club: Club, settings: Any) -> None:
    settings.MODE, club.member = "learner", Visitor("en")
    assert preselected(club.member, "/signup") == ["never"]
    settings.MODE = "club"
    assert preselected(club.member, "/signup") == ["at_once"]
    club.member.post("/signup", name="jun", password=PASSWORD, email="jun@example.org", frequency="at_once")
    club.member.id, link = str(User.objects.get(name="jun").id), club.confirmation_link()
    club.notify("early", "notice")
    assert UNCONFIRMED in club.member.get("/").text and club.new_mail() == []
    club.queue.clear()
    Visitor().post(link)
    assert UNCONFIRMED not in club.member.get("/").text
    assert mailed_kinds(club, "first") == {"notice", "comment", "reply", "mention"}
    assert preselected(club.member, "/settings/mail") == ["at_once", "True", "en"]
    club.member.post("/settings/mail", frequency="at_once", language="ko")  # A form without the choice keeps it.
    assert Subscription.objects.get().is_limited
    club.member.post("/settings/mail", frequency="at_once", language="en", is_limited="False")
    assert len(mailed_kinds(club, "second")) == 8


def test_who_declines_at_sign_up_gets_no_mail_and_no_question(club: Club) -> None:
    for name, address in (("jun", "jun@example.org"), ("sora", "")):
        visitor = Visitor("en")
        assert visitor.post("/signup", name=name, password=PASSWORD, email=address, frequency="never").status == 303
        assert club.new_mail() == [] and "No, thanks" not in visitor.get("/").text


def test_who_wants_no_mail_can_still_ask_for_a_link_and_gets_their_imported_posts(club: Club) -> None:
    hint = "주소를 인증하면 가져온 글 중 그 주소에서 보낸 글이 내 글이 됩니다."
    assert hint not in club.member.get("/settings/mail").text
    stand_in = User.objects.create(id=1, name="-", folded_name="#1", created_at=now())
    Author.objects.create(user=stand_in, key=digest(User.objects.get(id=club.member.id).email), name="Kim")
    assert hint in club.member.get("/settings/mail").text
    club.member.post("/settings/mail?home", "/settings/mail", frequency="never", language="en")
    assert club.new_mail() == []
    club.subscribe("never")
    assert Author.objects.get().member_id == int(club.member.id) and not Subscription.objects.get().is_active


def test_members_without_an_address_are_asked_once_mail_works_until_they_answer(club: Club, join: Any, settings: Any) -> None:
    willing, unwilling = join("jun", language="en"), join("sora", language="en")
    server, settings.SMTP, settings.MODE = settings.SMTP, None, "club"
    assert ASKED not in willing.get("/").text
    settings.SMTP = server
    assert ASKED in willing.get("/").text and ASKED in unwilling.get("/").text and ASKED not in Visitor("en").get("/").text
    # A member who has an address is neither asked nor subscribed.
    assert "?home" not in club.member.get("/").html and preselected(club.member, "/settings/email") == []
    assert unwilling.post("/settings/mail?home", "/", frequency="never", language="en").location == "/"
    assert preselected(willing, "/settings/email") == ["at_once"]
    willing.post("/settings/email", email="jun@example.org", password=PASSWORD, frequency="daily")
    Visitor().post(club.confirmation_link())
    assert "No, thanks" not in willing.get("/").text + unwilling.get("/").text
    assert [(row.user.name, row.is_limited) for row in Subscription.objects.all() if row.is_active] == [("jun", True)]
