"""Tests of the front page's pagination."""

import re
from collections.abc import Callable

import pytest
from board_services import BoardServices
from board_web.shared.clients import board
from page_visitor import Visitor


@pytest.mark.full
@pytest.mark.parametrize(
    ("is_blocking", "new_post_count"), [(False, 3), (True, 3), (True, 110)], ids=["no block", "block", "block and many new posts"]
)
def test_each_post_appears_on_exactly_one_page(
    join: Callable[..., Visitor], services: BoardServices, is_blocking: bool, new_post_count: int
) -> None:
    """This holds if the reader blocks the author of every third post, and if new posts arrive after the first page was read."""
    minji, pest = join("minji"), join("pest")
    posts = [services.article(writer_id=7 if number % 3 else pest.id) for number in range(130)]
    if is_blocking:
        minji.post("/u/pest/block", form_at="/u/pest")
    pages = []  # The ids of the posts on each page.
    next_links = ["/"]  # The link to the next page, or nothing after the last page.
    while next_links:
        html = minji.get(next_links[0].replace("&amp;", "&")).html
        pages.append(re.findall(r'<li data-article="(\d+)"', html))
        next_links = re.findall('href="([^"]+)" rel="next"', html)
        assert ('class="news"' in html) == (len(pages) == 1)  # Only the first page announces new posts.
        if len(pages) == 1:
            for _ in range(new_post_count):
                services.article()
    expected_ids = [post["id"] for post in reversed(posts) if not is_blocking or post["writer_id"] != pest.id]
    assert [post_id for page in pages for post_id in page] == expected_ids and max(map(len, pages)) == 25


@pytest.mark.parametrize("query", ["before=x", "below=x", "below=0", "sort=x"])
def test_invalid_page_query_is_404(guest: Visitor, query: str) -> None:
    assert guest.get(f"/?{query}").status == 404


def rows(html: str, *, pinned: bool = False) -> list[str]:
    return re.findall(r'<li data-article="(\d+)"' + (' class="pinned"' if pinned else ""), html)


@pytest.mark.ci
def test_the_order_by_activity_lists_each_post_once(join: Callable[..., Visitor], services: BoardServices) -> None:
    """This holds with a blocked author, and with posts of the drills between the others."""
    minji, pest = join("minji"), join("pest")
    services.boards.append(services.boards[0] | {"id": "99", "slug": "drills"})
    board.boards.reload()
    posts = [services.article(writer_id=7 if n % 3 else pest.id, board_id="1" if n % 4 else "99") for n in range(90)]
    for post in reversed(posts):  # The oldest post has the newest comment.
        services.comment(post["id"])
    minji.post("/u/pest/block", form_at="/u/pest")
    listed, next_links = [], ["/?sort=active"]
    while next_links:
        html = minji.get(next_links[0].replace("&amp;", "&")).html
        assert re.search(r'href="/\?sort=active"\s+aria-current', html) and 'class="news"' not in html
        listed += rows(html)
        next_links = re.findall('href="([^"]+)" rel="next"', html)
    assert listed == [post["id"] for post in posts if post["writer_id"] == "7" and post["board_id"] == "1"]


@pytest.mark.ci
def test_the_first_page_begins_with_five_pinned_posts(guest: Visitor, services: BoardServices) -> None:
    services.boards[1]["listed"] = False
    board.boards.reload()
    notice = services.article(board_id="6", pinned=True)["id"]
    for _ in range(30):
        services.article()
    surplus, *others = (services.article(pinned=True)["id"] for _ in range(5))
    unlisted = services.article(board_id="2", pinned=True)["id"]
    assert not rows(guest.get(f"/?before={unlisted}").html, pinned=True)
    for down in (set(), {"read-view"}):
        services.down = down
        for path in ("/", "/?sort=active"):
            html = guest.get(path).html
            assert rows(html, pinned=True) == [notice, *reversed(others)]
            assert rows(html)[5:7] == [unlisted, surplus] and len(set(rows(html))) == len(rows(html))
    assert re.search(r'href="/"\s+aria-current="page">\s*최신', html)  # Without read-view, the order is "newest".


@pytest.mark.ci
def test_pinned_posts_follow_own_decisions_at_once_and_blocks(join: Callable[..., Visitor], services: BoardServices) -> None:
    staff, minji, pest = join("olga", is_staff=True), join("minji"), join("pest")
    post = services.article(writer_id=pest.id)["id"]
    services.hold()
    staff.post(f"/mod/article/{post}", action="pin")
    assert rows(staff.get("/").html, pinned=True) == [post]
    services.release()
    minji.post("/u/pest/block", form_at="/u/pest")
    assert rows(minji.get("/").html) == []
