"""Staff create boards, change them and put them in order; lists and menus follow at once.

`services` fakes the article service, which owns the boards. A board's slug is its address, as in `/b/free`. The slug "load"
is reserved for the load generator's board, which no menu shows. The Korean board names are "산행" (hikes), "자유" (free talk)
and "수다" (chat).
"""

import re
from collections.abc import Callable

import pytest
from board_services import BoardServices
from page_visitor import Visitor

Join = Callable[..., Visitor]
pytestmark = pytest.mark.usefixtures("web_cache")  # So a guest sees a change only if it has invalidated the cache.


def menu(visitor: Visitor) -> list[str]:
    return re.findall(r'href="/b/([\w-]+)"', visitor.get("/").html.partition("<nav")[2].partition("</nav>")[0])


def test_a_new_board_is_in_every_menu_after_the_others(join: Join, guest: Visitor) -> None:
    before = menu(guest)
    assert join("olga", is_staff=True).post("/mod/boards", slug=" Hikes ", name_ko="산행", listed="on").status == 303
    assert menu(guest) == [*before, "hikes"]
    assert "산행" in Visitor("en").get("/b/hikes").text


def test_a_board_without_an_address_gets_one_from_its_name_or_a_number(join: Join, guest: Visitor) -> None:
    staff, before = join("olga", is_staff=True), menu(guest)
    for name in ("Book_club & Café", "산행", "Free", "Load"):
        assert staff.post("/mod/boards", name_ko=name, listed="on").status == 303
    assert staff.post("/mod/boards", name_ko="산행", listed="on").status == 422
    assert menu(guest) == [*before, "book-club-cafe", "board-1", "board-2", "board-3"]


def test_staff_rename_a_board_close_it_and_remove_it_from_the_menu(join: Join, guest: Visitor) -> None:
    staff, member = join("olga", is_staff=True), join("mina")
    assert 'value="자유"' in staff.get("/mod/boards/free").html and "수다" not in guest.get("/b/free").text
    assert staff.post("/mod/boards/free", name_ko="수다", name_en="Chat", staff_only="on").status == 303
    assert "수다" in guest.get("/b/free").text and "free" not in menu(guest)
    # Korean: "not in the menu"
    assert "/b/free/new" not in member.get("/b/free").html and "메뉴에 없음" in staff.get("/mod/boards").text


def test_a_description_is_shown_as_text_on_the_board_and_in_its_form(join: Join, guest: Visitor) -> None:
    staff = join("olga", is_staff=True)
    assert staff.post("/mod/boards", slug="hikes", name_en="Hikes", description="<b>Walks</b>\r\n*and* climbs").status == 303
    for page in (guest.get("/b/hikes"), staff.get("/mod/boards/hikes")):
        assert "&lt;b&gt;Walks&lt;/b&gt; *and* climbs<" in page.html
    refused = staff.post("/mod/boards/hikes", name_en="Hikes", description="x" * 301)
    assert refused.status == 422 and "x" * 301 in refused.html
    assert staff.post("/mod/boards/hikes", name_en="Hikes", description="").status == 303
    assert "climbs" not in guest.get("/b/hikes").html


def test_staff_reorder_boards(join: Join, guest: Visitor, services: BoardServices) -> None:
    services.boards.insert(1, services.boards[0] | {"id": "99", "slug": "load"})
    staff, (first, second, *others) = join("olga", is_staff=True), menu(guest)
    # The position that the first board's "move down" button sends.
    (down,) = re.findall(r'name="position" value="(\d+)"', staff.get("/mod/boards").html.partition("</li>")[0])
    assert staff.post(f"/mod/boards/{first}/position", "/mod/boards", position=down).status == 303
    assert menu(guest) == [second, first, *others]


@pytest.mark.full
@pytest.mark.parametrize(
    ("slug", "name", "field"),
    [("free", "산행", "slug"), ("load", "산행", "slug"), ("산 행", "산행", "slug"), ("hikes", " ", "name_ko")],
)
def test_a_refused_form_says_why(join: Join, services: BoardServices, slug: str, name: str, field: str) -> None:
    count = len(services.boards)
    page = join("olga", is_staff=True).post("/mod/boards", slug=slug, name_ko=name)
    assert page.status == 422 and re.findall(r'id="id_(\w+)_error"', page.html) == [field] and f'value="{slug}"' in page.html
    assert len(services.boards) == count


def test_the_form_is_kept_while_the_service_is_down(join: Join, services: BoardServices) -> None:
    staff = join("olga", is_staff=True)
    services.down.add("article")
    page = staff.post("/mod/boards", "/rules", slug="hikes", name_ko="산행")
    assert page.status == 422 and 'value="산행"' in page.html


def test_members_cannot_change_boards(join: Join, services: BoardServices) -> None:
    member = join("mina")
    for path in ("/mod/boards", "/mod/boards/free", "/mod/boards/free/position"):
        assert member.post(path, "/rules", slug="hikes", name_ko="산행", position="2").status == 403
    assert [request for request in services.asked if "boards" in request[2]] == []


def test_a_name_that_differs_only_in_its_spelling_makes_no_second_board(join: Join) -> None:
    staff = join("olga", is_staff=True, language="en")
    assert staff.post("/mod/boards", name_en="Day trips").status == 303
    for name in ("day trips", "DAY  TRIPS!", "Day-trips"):
        assert "A board has this name already" in staff.post("/mod/boards", name_en=name).text
