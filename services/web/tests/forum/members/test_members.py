"""Tests of members through the pages and the REST API: names, invitations, the member list, profiles and mentions.

`/mod` has the staff's pages. `/v1/accounts` signs up, and `/v1/tokens` logs in. "님" is a Korean honorific that may follow a
mentioned name.

`markdown` renders a text as a page does, with links for the mentioned members. `/members/names?q=` completes a name while it is
typed.
"""

import io
import json
import re
from collections.abc import Callable
from importlib import import_module
from types import SimpleNamespace
from typing import Any
from urllib.parse import quote

import pytest
from board_services import BoardServices
from board_web.accounts import admission, limits
from board_web.accounts.models import Profile, User
from board_web.accounts.services import account_create
from board_web.club.personal import export
from board_web.club.personal.leaving import account_delete
from board_web.forum.members import finding, views
from board_web.forum.pages.templatetags.board import markdown
from django.apps import apps
from django.core.files.uploadedfile import SimpleUploadedFile
from django.db import connection
from django.db.migrations.loader import MigrationLoader
from django.test import Client
from django.utils import timezone
from page_visitor import PASSWORD, Visitor
from PIL import Image
from servicekit.outbox.publishing import now

pytestmark = pytest.mark.ci
Join = Callable[..., Visitor]
NAMES = ["John Smith", "José", "j.kim", "a.com", "O'Brien", "홍길동(총무)", "İpek Weiß", "Nguyễn Văn An"]
OTHER_SCRIPTS = ["Ольга", "王伟", "山田さくら", "Οδυσσέας", "علی\u200cرضا", "דוד לוי", "प्रिया", "น้ำฝน", "ジョン・スミス"]


def send(path: str, name: str, password: str = PASSWORD, **fields: str) -> Any:
    """Post a name and a password to the REST API."""
    return Client().post(path, {"name": name, "password": password, **fields}, content_type="application/json")


def create(*names: str) -> None:
    """Create accounts that have no password."""
    for name in names:
        account_create(name=name, password=None)


def links(html: str) -> list[str]:
    """Return the names that are linked as mentions."""
    return re.findall('<a class="mention" href="[^"]+">@(.*?)</a>', html)


@pytest.mark.full
def test_real_world_names_can_sign_up_log_in_and_be_mentioned(guest: Visitor) -> None:
    for name in NAMES:
        assert send("/v1/accounts", name).json()["name"] == name
        assert send("/v1/tokens", name.upper().replace("'", "’")).status_code == 201
        html = markdown(f"see @{name}님 and more")
        assert links(html) == [name]
        assert guest.get(re.findall('href="(.*?)"', html)[0]).status == 200
    # Names that resemble those above, or that resemble a reserved name, are refused.
    for code, names in {
        "name_similar": ["JohnSmith", "Josè", "OBrien", "John Smıth", "홍길동 (총무)"],
        # The Korean names mean "operator" (twice) and "former member".
        "name_reserved": ["ádmin", "운 영 자", "김(운영자)", "Former Member", "탈퇴한 회원"],
    }.items():
        assert {send("/v1/accounts", name).json()["errors"][0]["code"] for name in names} == {code}


@pytest.mark.full
def test_names_in_other_scripts_work_wherever_a_name_is_used(join: Join, settings: Any) -> None:
    for name in OTHER_SCRIPTS:
        member = join(name)
        assert send("/v1/tokens", name.upper()).json()["name"] == name
        html = markdown(f"see @{name}, and @{name}님")
        assert links(html) == [name, name]
        assert name in member.get(re.findall('href="(.*?)"', html)[0]).text
        assert member.get(f"/members/names?q={quote(name[:2].lower())}").response.json()["names"] == [name]
        assert member.get(f"/members?q={quote(name[1:])}").html.count('class="profile"') == 1
        # The download of the member's data has the name in its file name and in its content.
        download = member.client.post(
            "/settings/data", headers={"X-CSRFToken": member.client.cookies[settings.CSRF_COOKIE_NAME].value}
        )
        assert quote(name) in download["Content-Disposition"] and json.loads(download.getvalue())["account"]["name"] == name


@pytest.mark.full
def test_names_that_look_different_coexist_and_each_logs_in(guest: Visitor) -> None:
    names = ["Ian", "Lan", "Lân", "Mamie", "Marnie"]
    assert [send("/v1/accounts", name).json()["name"] for name in names] == names
    assert [send("/v1/tokens", name.lower()).json()["name"] for name in names] == names


def test_accounts_of_release_0_12_keep_their_names_and_their_protection(guest: Visitor) -> None:
    # Names, each with the skeleton (a key that look-alike names share) that release 0.12 stored for it.
    old_skeletons = {"Lan": "lan", "Marnie": "mamie", "Lisa Lée": "lisalee", "Kjær": "kjær", "Kjaer": "kjaer"}
    for number, (name, skeleton) in enumerate(old_skeletons.items(), 1):
        User.objects.create(id=number, name=name, folded_name=name.lower(), skeleton=skeleton, created_at=now())
    # After the migration's data step, the accounts still exist. Only true look-alikes of their names are refused (409).
    import_module("board_web.accounts.migrations.0008_names_in_any_script").fill(apps, SimpleNamespace(connection=connection))
    assert [guest.get(f"/u/{quote(name)}").status for name in old_skeletons] == [200] * len(old_skeletons)
    assert [send("/v1/accounts", name).status_code for name in ("Ian", "Mamie", "lisalee", "Marn.ie")] == [201, 201, 409, 409]
    assert "Lisa Lée" in guest.get("/members?q=salee").text


def test_accounts_that_release_0_12_created_during_a_rolling_upgrade_get_their_keys(guest: Visitor) -> None:
    account_create(name="Kjaer", password=PASSWORD)
    # Each name has the skeleton that release 0.12 stored. By today's rules, Kjær looks like the account above, and Bræ like Brae.
    old_skeletons = {"Marnie": "mamie", "Lisa Lée": "lisalee", "Kjær": "kjær", "Bræ": "bræ", "Brae": "brae"}
    for number, (name, skeleton) in enumerate(old_skeletons.items(), 1):
        User.objects.create(id=number, name=name, folded_name=name.lower(), skeleton=skeleton, created_at=now())
    User.objects.create(id=7, name="-", folded_name="#7", created_at=now())  # An imported author.
    state = MigrationLoader(connection).project_state(("accounts", "0018_missing_plain_names"))
    import_module("board_web.accounts.migrations.0018_missing_plain_names").fill(
        state.apps, SimpleNamespace(connection=connection)
    )
    assert list(User._base_manager.order_by("id").values_list("name", "skeleton", "plain_name")) == [
        ("Marnie", "marnie", "marnie"),
        ("Lisa Lée", "LisaLee", "lisalee"),
        ("Kjær", None, "kjær"),
        ("Bræ", "brae", "bræ"),
        ("Brae", None, "brae"),
        ("-", None, ""),
        ("Kjaer", "kjaer", "kjaer"),
    ]
    assert [guest.get(f"/u/{quote(name)}").status for name in old_skeletons] == [200] * len(old_skeletons)
    assert [send("/v1/accounts", name).status_code for name in ("lisalee", "Marn.ie", "Br.ae", "Mamie")] == [409, 409, 409, 201]


@pytest.mark.full
def test_login_by_email_shares_the_rate_limit_of_the_account_name(guest: Visitor) -> None:
    account_create(name="minji", password=PASSWORD, email="Home@example.org")
    account_create(name="jun", password=PASSWORD + "2", email="home@example.org")
    # Two accounts share the address, so the password decides which one logs in.
    assert guest.post("/login", name="HOME@example.org", password=PASSWORD).status == 303
    assert send("/v1/tokens", "home@example.org", PASSWORD + "2").json()["name"] == "jun"
    # Failed logins under the account's name also block its address, but no other address.
    for _ in range(limits.PER_NAME_AND_NETWORK - 1):
        assert send("/v1/tokens", "minji", "wrong").status_code == 401
    assert send("/v1/tokens", "home@example.org").status_code == 429
    assert send("/v1/tokens", "nobody@example.org").status_code == 401


@pytest.mark.full
def test_one_link_admits_several_who_wait_for_approval(join: Join, guest: Visitor) -> None:
    staff, member = join("olga", is_staff=True, language="en"), join("minji")
    staff.post("/mod/sign-up", mode="invitation", approval="on")
    # The link admits two people (202: waiting for approval), and refuses a third.
    invitation_page = staff.post("/mod/sign-up/invitations", "/mod/sign-up", note="Spring hike", days=7, uses=2)
    (link,) = re.findall(r"/signup\?invitation=\w+", invitation_page.html)
    assert guest.post(link, name="sora", password=PASSWORD, invitation=link).status == 202
    juns_sign_up = send("/v1/accounts", "jun", invitation=link)
    assert juns_sign_up.status_code == 202 and "token" not in juns_sign_up.json()
    assert send("/v1/accounts", "third", invitation=link).status_code == 403

    # A waiting account cannot log in, and only staff see it.
    assert send("/v1/tokens", "jun").status_code == 403 and guest.get("/settings/profile").status == 302
    assert "승인" in guest.post("/login", name="sora", password=PASSWORD).text  # Korean: "approval"
    assert "sora" not in member.get("/members?show=waiting").text and member.get("/u/sora").status == 404
    assert "Waiting for approval: 2" in staff.get("/mod").text and "sora" in staff.get("/members?q=spring").text
    assert "Waiting for approval: </span>2" in staff.get("/").html
    # Only staff may approve, and only they see the invitation's note.
    approve_path = f"/members/{juns_sign_up.json()['id']}/approve"
    assert member.post(approve_path, "/members").status == 403
    assert staff.post(approve_path, "/members").status == 303 and send("/v1/tokens", "jun").status_code == 201
    assert "Spring hike" in staff.get("/u/jun").text and "Spring hike" not in member.get("/u/jun").text
    assert "jun" not in member.get("/members?q=spring").text
    # An invitation for staff from the operator (`by=None`) needs no approval.
    assert send("/v1/accounts", "chief", invitation=admission.invite(by=None, makes_staff=True)).status_code == 201


def test_member_list_is_paginated_searchable_and_completes_names(guest: Visitor, monkeypatch: pytest.MonkeyPatch) -> None:
    create("김지훈", "지훈", "민지", "광수", "José", "홍길동(총무)")
    monkeypatch.setattr(views, "PAGE_SIZE", 4)
    assert [guest.get(f"/members?page={page}").html.count('class="profile"') for page in (1, 2, "x")] == [4, 2, 4]
    assert "José" in guest.get("/members?q=jose%00").text
    # Korean is typed letter by letter, so a query may be an initial consonant or end in an unfinished syllable: 짛 and 지후 are
    # steps on the way to 지훈.
    jihuns = ["지훈", "김지훈"]
    expected = {"ㅁ": ["민지", "홍길동(총무)"], "짛": jihuns, "지후": jihuns, "민ㅈ": ["민지"], "믽": ["민지"], "고": ["광수"]}
    for query, names in (expected | {"동(": ["홍길동(총무)"], "[\\": []}).items():
        assert guest.get(f"/members/names?q={quote(query)}").response.json()["names"] == names, query


@pytest.mark.full
def test_a_profile_is_shown_exported_cleared_and_erased(join: Join) -> None:
    staff, member = join("olga", is_staff=True), join("minji")
    photo = io.BytesIO()
    Image.new("RGB", (600, 400), "red").save(photo, "JPEG")
    assert member.post("/settings/profile", picture=SimpleUploadedFile("a.jpg", b"text")).status == 422
    member.post("/settings/profile", picture=SimpleUploadedFile("a.jpg", photo.getvalue()))
    page = member.get(member.post("/settings/profile", about="<I hike>").location)
    (address,) = set(re.findall('class="avatar" src="(.*?)"', page.html))
    assert "&lt;I hike&gt;" in page.html and Image.open(io.BytesIO(staff.client.get(address).content)).size == (192, 192)
    user = User.objects.get(id=member.id)
    # The export of the member's data has every field of the profile.
    assert all(export._account(user)["profile"].values())

    staff.post("/mod/u/minji", action="clear_profile")
    assert member.get(address).status == 404 and "I hike" not in member.get("/members").text
    member.post("/settings/profile", about="again")
    account_delete(user, by=user)
    assert not Profile.objects.exists()


def test_only_existing_members_are_linked_and_only_the_writer_is_warned_of_too_many_mentions(
    join: Join, guest: Visitor, services: BoardServices
) -> None:
    """A text may mention ten members. Names without an account do not count, and a quoted mention is no link."""
    writer = join("olga", is_staff=True, language="en")
    names = [f"kim{number}" for number in range(11)]
    post = services.article(content="@nobody @olga\n\n> @olga", writer_id=writer.id)["id"]
    create(*names[:10])
    comment = services.comment(post, content=" ".join(f"@{name}" for name in names), writer_id=writer.id)
    page = writer.get(f"/a/{post}")
    assert links(page.html) == ["olga", *names[:10]] and '<span class="mention"' not in page.html
    assert "Too many mentions" not in page.text and page.html.count('class="staff"') == 2
    create(names[10])
    comment["created_at"] = comment["modified_at"] = timezone.now().isoformat()
    assert "Too many mentions" in writer.get(f"/a/{post}").text
    page = Visitor("en").get(f"/a/{post}")
    assert "Too many mentions" not in page.text and links(page.html) == ["olga", *names]


@pytest.mark.full
def test_login_with_another_spelling_shares_the_rate_limit_of_the_account(guest: Visitor) -> None:
    for name, typed in {"박 영희": "박영희", "Nguyễn Văn An": "Nguyen Van An", "j.kim": "JKIM"}.items():
        account_create(name=name, password=PASSWORD)
        assert send("/v1/tokens", typed).json()["name"] == name
    # With this look-alike account, the loose spelling is ambiguous, and only the exact name logs in.
    account_create(name="j.klm", password=PASSWORD)
    assert send("/v1/tokens", "JKIM").status_code == 401 and send("/v1/tokens", "J.KIM").json()["name"] == "j.kim"
    for _ in range(limits.PER_NAME_AND_NETWORK):
        assert send("/v1/tokens", "박영희", "wrong").status_code == 401
    assert {send("/v1/tokens", typed).status_code for typed in ("박 영희", "박영 희")} == {429}


def test_a_profile_keeps_its_lines_except_in_the_list(join: Join) -> None:
    member = join("minji")
    assert "one<br>&lt;two&gt;" in member.get(member.post("/settings/profile", about="one\r\n<two>").location).html
    assert "one &lt;two&gt;" in member.get("/members").html and "<textarea" in member.get("/settings/profile").html


@pytest.mark.parametrize("database", ["sqlite", "postgresql"], indirect=True)
def test_korean_names_are_in_alphabetical_order_whatever_their_length(join: Join) -> None:
    names = ["김가나다", "김철수", "김훈"]
    create(*reversed(names))
    member = join("reader")
    assert finding.suggestions("김") == names
    assert sorted(names, key=member.get("/members").text.index) == names
