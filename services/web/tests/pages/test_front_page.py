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


@pytest.mark.parametrize("query", ["before=x", "below=x", "below=0"])
def test_invalid_page_query_is_404(guest: Visitor, query: str) -> None:
    assert guest.get(f"/?{query}").status == 404
