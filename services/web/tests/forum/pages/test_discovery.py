"""Tests of what crawlers and feed readers fetch: Atom feeds, the sitemap, robots.txt, and link previews.

`/a/<id>` is a post's page, and a like puts a post on the popular list.
"""

import re
import time
from collections.abc import Callable
from html import unescape
from typing import Any
from urllib.robotparser import RobotFileParser
from xml.etree.ElementTree import Element, fromstring

import pytest
from board_services import BoardServices
from board_web.accounts.models import User
from board_web.club.personal import leaving
from board_web.forum.discovery import crawlers, documents
from django.utils.http import parse_http_date
from page_visitor import Visitor

Join = Callable[..., Visitor]
ATOM, SITEMAP = "{http://www.w3.org/2005/Atom}", "{http://www.sitemaps.org/schemas/sitemap/0.9}"
PUBLIC = "https://board.example.org"
DOCUMENTS = ("/feed.atom", "/b/free.atom", "/popular.atom", "/sitemap.xml")


@pytest.fixture(autouse=True)
def _no_earlier_answers() -> None:
    """Forget the Last-Modified dates that earlier tests' documents were given."""
    documents._dates.clear()


def entries(visitor: Visitor, path: str) -> list[Element]:
    """Fetch an Atom feed, assert that it and its entries have the required elements, and return the entries."""
    page = visitor.get(path)
    assert (page.status, page.response["Content-Type"]) == (200, "application/atom+xml; charset=utf-8")
    feed = fromstring(page.response.content)
    for element in (feed, *feed.findall(f"{ATOM}entry")):
        assert all(len(element.findall(ATOM + name)) == 1 for name in ("id", "title", "updated", "author"))
    return feed.findall(f"{ATOM}entry")


def titles(visitor: Visitor, path: str) -> list[str | None]:
    return [entry.findtext(f"{ATOM}title") for entry in entries(visitor, path)]


def preview(visitor: Visitor, path: str) -> dict[str, str]:
    """Return a page's Open Graph properties, from which other sites build link previews."""
    return {name: unescape(text) for name, text in re.findall('property="og:([^"]+)" content="([^"]*)"', visitor.get(path).html)}


def test_feeds_have_the_newest_posts_and_pages_name_them(guest: Visitor, services: BoardServices) -> None:
    assert titles(guest, "/feed.atom") == titles(guest, "/popular.atom") == []
    # A feed has at most 30 posts. Only the posts 3 and 4 have likes, and the last post is on another board.
    for number in range(31):
        services.article(title=str(number), like_count={3: 9, 4: 1}.get(number, 0))
    services.article(title="other", board_id="2")
    assert titles(guest, "/feed.atom") == ["other", *map(str, range(30, 1, -1))]
    assert titles(guest, "/b/free.atom") == list(map(str, range(30, 0, -1)))
    assert titles(guest, "/popular.atom") == ["3", "4"]
    assert guest.get("/b/nothing.atom").status == 404
    for path, feed in {"/": "/feed.atom", "/b/free": "/b/free.atom", "/popular": "/popular.atom"}.items():
        assert f'type="application/atom+xml" href="{feed}"' in guest.get(path).html


def test_markup_and_control_characters_are_escaped_or_removed_in_feeds_and_previews(
    guest: Visitor, services: BoardServices
) -> None:
    post = services.article(title='<b>"a" & ]]>\x01\uffff 한글 🙂', content="**굵게** <script>\x08\ufffe &")
    (entry,) = entries(guest, "/feed.atom")
    assert entry.findtext(f"{ATOM}title") == '<b>"a" & ]]> 한글 🙂'
    assert entry.findtext(f"{ATOM}summary") == "굵게 <script> &"
    assert preview(guest, f"/a/{post['id']}")["title"] == post["title"].replace("\x01\uffff", "")


@pytest.mark.parametrize("path", DOCUMENTS)
@pytest.mark.ci
def test_a_document_is_sent_again_only_when_it_has_changed(guest: Visitor, services: BoardServices, path: str) -> None:
    post = services.article(like_count=1)
    services.article(like_count=1)
    first_response = guest.get(path).response
    conditions = {"If-None-Match": first_response["ETag"]}, {"If-Modified-Since": first_response["Last-Modified"]}
    assert [guest.client.get(path, headers=condition).status_code for condition in conditions] == [304, 304]
    assert f"/a/{post['id']}" in first_response.text
    post["hidden_reason"] = "spam"
    for later_response in (guest.client.get(path, headers=condition) for condition in conditions):
        assert later_response.status_code == 200 and f"/a/{post['id']}" not in later_response.text


def test_a_feed_that_changes_all_the_time_has_no_date_in_the_future(guest: Visitor, services: BoardServices) -> None:
    """Last-Modified has whole seconds. A second change within a second must get no date, instead of a repeated or future one."""
    dates = []
    for _ in range(10):
        services.article()
        dates.append(guest.get("/feed.atom").response.get("Last-Modified"))
    timestamps = list(map(parse_http_date, filter(None, dates)))
    assert timestamps == sorted(set(timestamps)) and timestamps[-1] <= time.time()


@pytest.mark.ci
def test_feeds_sitemap_and_previews_omit_what_guests_may_not_read(join: Join, services: BoardServices) -> None:
    boss, minji = join("boss", is_staff=True), join("minji")
    hidden_post = services.article(title="secret", content="secret", hidden_reason="spam", writer_id=boss.id, like_count=1)
    post_of_deleted_account = services.article(title="secret", content="secret", writer_id=minji.id, like_count=1)
    leaving.account_delete(User.objects.get(id=minji.id), by=None)
    for path in DOCUMENTS:
        page = boss.get(path)
        assert page.status == 200 and not re.search(f"secret|minji|/a/{hidden_post['id']}", page.html)
    assert "secret" in boss.get(f"/a/{hidden_post['id']}").text and preview(boss, f"/a/{hidden_post['id']}") == {}
    assert "secret" not in boss.get(f"/a/{post_of_deleted_account['id']}").html


def test_absolute_urls_use_the_public_url(guest: Visitor, services: BoardServices, settings: Any) -> None:
    picture = f"/pictures/{'a' * 24}-400x300.jpg"
    # The preview's image must be the real picture, not the address in the code span before it.
    post = services.article(content=f"`/pictures/{'b' * 24}-40x30.jpg`\n\n![산]({picture})", like_count=1)
    assert f"<loc>http://testserver/a/{post['id']}</loc>" in guest.get("/sitemap.xml").html
    settings.PUBLIC_URL = PUBLIC
    for path in (*DOCUMENTS, "/robots.txt", "/", f"/a/{post['id']}"):
        assert "testserver" not in guest.get(path).html and PUBLIC in guest.get(path).html
    properties = preview(guest, f"/a/{post['id']}")
    assert (properties["url"], properties["image"], properties["type"]) == (
        f"{PUBLIC}/a/{post['id']}",
        PUBLIC + picture,
        "article",
    )


def test_the_sitemap_is_bounded_and_crawlers_may_read_all_of_it(
    guest: Visitor, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(crawlers, "SITEMAP_PAGES", 2)
    posts = [f"http://testserver/a/{services.article()['id']}" for _ in range(201)]

    def urls_in(address: str, kind: str) -> list[str]:
        """Fetch a sitemap, assert that its root element is `kind`, and return its URLs."""
        root = fromstring(guest.get(address.removeprefix("http://testserver")).response.content)
        assert root.tag == SITEMAP + kind
        return [element.text or "" for element in root.iter(f"{SITEMAP}loc")]

    # A sitemap has 200 posts here (two pages of 100), so 201 posts need an index and two parts.
    parts = urls_in("/sitemap.xml", "sitemapindex")
    first_part, second_part = (urls_in(part, "urlset") for part in parts)
    # Both parts are newest first. The first lacks only the oldest post, and the second begins one post later, so they overlap.
    assert [url for url in first_part if "/a/" in url] == posts[:0:-1] and "http://testserver/b/free" in first_part
    assert second_part == posts[-2::-1]
    all_urls = parts + first_part + second_part
    # With room for all posts, there is a single sitemap.
    monkeypatch.setattr(crawlers, "SITEMAP_PAGES", 3)
    # The meaningless query bypasses the cached document.
    assert set(posts) < set(urls_in("/sitemap.xml?again", "urlset"))
    robots = RobotFileParser()
    robots.parse(guest.get("/robots.txt").html.splitlines())
    assert robots.site_maps() == ["http://testserver/sitemap.xml"]
    assert all(robots.can_fetch("any", url) for url in all_urls) and not robots.can_fetch("any", "/search?q=a")
