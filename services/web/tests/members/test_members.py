"""Names, joining, the member list, profiles and mentions, as visitors meet them."""

import io
import re
from collections.abc import Callable
from typing import Any
from urllib.parse import quote

import pytest
from board_services import BoardServices
from board_web.accounts import admission, limits
from board_web.accounts.models import Profile, User
from board_web.accounts.services import account_create
from board_web.members import views
from board_web.pages.templatetags.board import markdown
from board_web.personal import export
from board_web.personal.leaving import account_delete
from django.core.files.uploadedfile import SimpleUploadedFile
from django.test import Client
from page_visitor import PASSWORD, Visitor
from PIL import Image

pytestmark = pytest.mark.full
Join = Callable[..., Visitor]
NAMES = ["John Smith", "José", "j.kim", "a.com", "O'Brien", "홍길동(총무)", "İpek Weiß", "Nguyễn Văn An"]


def send(path: str, name: str, password: str = PASSWORD, **fields: str) -> Any:
    return Client().post(path, {"name": name, "password": password, **fields}, content_type="application/json")


def create(*names: str) -> None:
    for name in names:
        account_create(name=name, password=None)


def links(html: str) -> list[str]:
    return re.findall('<a class="mention" href="[^"]+">@(.*?)</a>', html)


def test_names_as_people_have_them(guest: Visitor) -> None:
    for name in NAMES:
        assert send("/v1/accounts", name).json()["name"] == name
        assert send("/v1/tokens", name.upper().replace("'", "’")).status_code == 201
        html = markdown(f"see @{name}님 and more")
        assert links(html) == [name]
        assert guest.get(re.findall('href="(.*?)"', html)[0]).status == 200
    for code, names in {
        "name_similar": ["JohnSmith", "Josè", "OBrien", "John Smıth", "홍길동 (총무)"],
        "name_reserved": ["ádmin", "운 영 자", "김(운영자)", "Former Member", "탈퇴한 회원"],
    }.items():
        assert {send("/v1/accounts", name).json()["errors"][0]["code"] for name in names} == {code}


def test_an_address_logs_in_within_the_limit_of_its_name(guest: Visitor) -> None:
    account_create(name="minji", password=PASSWORD, email="Home@example.org")
    account_create(name="jun", password=PASSWORD + "2", email="home@example.org")
    assert guest.post("/login", name="HOME@example.org", password=PASSWORD).status == 303
    assert send("/v1/tokens", "home@example.org", PASSWORD + "2").json()["name"] == "jun"
    for _ in range(limits.PER_NAME_AND_NETWORK - 1):
        assert send("/v1/tokens", "minji", "wrong").status_code == 401
    assert send("/v1/tokens", "home@example.org").status_code == 429
    assert send("/v1/tokens", "nobody@example.org").status_code == 401


def test_one_link_admits_several_who_wait_for_approval(join: Join, guest: Visitor) -> None:
    staff, member = join("olga", is_staff=True, language="en"), join("minji")
    staff.post("/mod/sign-up", mode="invitation", approval="on")
    made = staff.post("/mod/sign-up/invitations", "/mod/sign-up", note="Spring hike", days=7, uses=2)
    (link,) = re.findall(r"/signup\?invitation=\w+", made.html)
    assert guest.post(link, name="sora", password=PASSWORD, invitation=link).status == 202
    second = send("/v1/accounts", "jun", invitation=link)
    assert second.status_code == 202 and "token" not in second.json()
    assert send("/v1/accounts", "third", invitation=link).status_code == 403

    assert send("/v1/tokens", "jun").status_code == 403 and guest.get("/settings/profile").status == 302
    assert "승인" in guest.post("/login", name="sora", password=PASSWORD).text
    assert "sora" not in member.get("/members?show=waiting").text and member.get("/u/sora").status == 404
    assert "Waiting for approval: 2" in staff.get("/mod").text and "sora" in staff.get("/members?q=spring").text
    assert "Waiting for approval: </span>2" in staff.get("/").html
    approve = f"/members/{second.json()['id']}/approve"
    assert member.post(approve, "/members").status == 403
    assert staff.post(approve, "/members").status == 303 and send("/v1/tokens", "jun").status_code == 201
    assert "Spring hike" in staff.get("/u/jun").text and "Spring hike" not in member.get("/u/jun").text
    assert "jun" not in member.get("/members?q=spring").text
    assert send("/v1/accounts", "chief", invitation=admission.invite(by=None, makes_staff=True)).status_code == 201


def test_finding_members(guest: Visitor, monkeypatch: pytest.MonkeyPatch) -> None:
    create("김지훈", "지훈", "민지", "광수", "José", "홍길동(총무)")
    monkeypatch.setattr(views, "PAGE_SIZE", 4)
    assert [guest.get(f"/members?page={page}").html.count('class="profile"') for page in (1, 2, "x")] == [4, 2, 4]
    assert "José" in guest.get("/members?q=jose%00").text
    both = ["지훈", "김지훈"]
    expected = {"ㅁ": ["민지", "홍길동(총무)"], "짛": both, "지후": both, "민ㅈ": ["민지"], "믽": ["민지"], "고": ["광수"]}
    for typed, names in (expected | {"동(": ["홍길동(총무)"], "[\\": []}).items():
        assert guest.get(f"/members/names?q={quote(typed)}").response.json()["names"] == names, typed


def test_a_profile_is_shown_exported_cleared_and_erased(join: Join) -> None:
    staff, member, photo = join("olga", is_staff=True), join("minji"), io.BytesIO()
    Image.new("RGB", (600, 400), "red").save(photo, "JPEG")
    assert member.post("/settings/profile", picture=SimpleUploadedFile("a.jpg", b"text")).status == 422
    member.post("/settings/profile", picture=SimpleUploadedFile("a.jpg", photo.getvalue()))
    page = member.get(member.post("/settings/profile", about="<I hike>").location)
    (address,) = re.findall('class="portrait" src="(.*?)"', page.html)
    assert "&lt;I hike&gt;" in page.html and Image.open(io.BytesIO(staff.client.get(address).content)).size == (192, 192)
    user = User.objects.get(id=member.id)
    assert all(export._account(user)["profile"].values())

    staff.post("/mod/u/minji", action="clear_profile")
    assert member.get(address).status == 404 and "I hike" not in member.get("/members").text
    member.post("/settings/profile", about="again")
    account_delete(user, by=user)
    assert not Profile.objects.exists()


def test_only_members_are_linked_and_only_the_writer_is_warned(join: Join, guest: Visitor, services: BoardServices) -> None:
    writer, many = join("olga", is_staff=True, language="en"), [f"kim{number}" for number in range(11)]
    post = services.article(content="@nobody @olga\n\n> @olga", writer_id=writer.id)["id"]
    services.comment(post, content=" ".join(f"@{name}" for name in many), writer_id=writer.id)
    create(*many[:10])
    page = writer.get(f"/a/{post}")
    assert links(page.html) == ["olga", *many[:10]] and '<span class="mention"' not in page.html
    assert "Too many mentions" not in page.text and page.html.count('class="staff"') == 2
    create(many[10])
    assert "Too many mentions" in writer.get(f"/a/{post}").text
    page = Visitor("en").get(f"/a/{post}")
    assert "Too many mentions" not in page.text and links(page.html) == ["olga", *many]


def test_another_spelling_logs_in_within_the_limit_of_its_account(guest: Visitor) -> None:
    for name, typed in {"박 영희": "박영희", "Nguyễn Văn An": "Nguyen Van An", "j.kim": "JKIM"}.items():
        account_create(name=name, password=PASSWORD)
        assert send("/v1/tokens", typed).json()["name"] == name
    account_create(name="j.klm", password=PASSWORD)
    assert send("/v1/tokens", "JKIM").status_code == 401 and send("/v1/tokens", "J.KIM").json()["name"] == "j.kim"
    for _ in range(limits.PER_NAME_AND_NETWORK):
        assert send("/v1/tokens", "박영희", "wrong").status_code == 401
    assert {send("/v1/tokens", typed).status_code for typed in ("박 영희", "박영 희")} == {429}


def test_a_profile_keeps_its_lines_except_in_the_list(join: Join) -> None:
    member = join("minji")
    assert "one<br>&lt;two&gt;" in member.get(member.post("/settings/profile", about="one\r\n<two>").location).html
    assert "one &lt;two&gt;" in member.get("/members").html and "<textarea" in member.get("/settings/profile").html
