"""Tests of the front page's pagination.

`join(name)` creates an account and returns a logged-in `Visitor`, a wrapper of Django's test client; `guest` is an anonymous one.
`post(path, form_at, **fields)` submits a form with the CSRF token of the page `form_at`. `services` is an in-memory fake of the
backend services, and `services.article()` adds a post (an "article" in code).
"""

import re
from collections.abc import Callable

import pytest
from board_services import BoardServices
from page_visitor import Visitor


@pytest.mark.full
@pytest.mark.parametrize(("blocks", "arriving"), [(False, 3), (True, 3), (True, 110)])
def test_each_post_appears_on_exactly_one_page(
    join: Callable[..., Visitor], services: BoardServices, blocks: bool, arriving: int
) -> None:
    """Also if the reader `blocks` the author of every third post, and `arriving` new posts are written after the first page."""
    minji, pest = join("minji"), join("pest")
    posts = [services.article(writer_id=7 if number % 3 else pest.id) for number in range(130)]
    if blocks:
        minji.post("/u/pest/block", form_at="/u/pest")
    pages, following = [], ["/"]  # `following` holds the link to the next page, or nothing after the last page.
    while following:
        html = minji.get(following[0].replace("&amp;", "&")).html
        pages.append(re.findall(r'<li data-article="(\d+)"', html))
        following = re.findall('href="([^"]+)" rel="next"', html)
        assert ('class="news"' in html) == (len(pages) == 1)  # Only the first page announces new posts.
        for _ in range(arriving if len(pages) == 1 else 0):
            services.article()
    wanted = [post["id"] for post in reversed(posts) if not blocks or post["writer_id"] != pest.id]
    assert [post_id for page in pages for post_id in page] == wanted and max(map(len, pages)) == 25


@pytest.mark.parametrize("query", ["before=x", "below=x", "below=0"])
def test_invalid_page_query_is_404(guest: Visitor, query: str) -> None:
    assert guest.get(f"/?{query}").status == 404
