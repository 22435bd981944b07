"""Tests of the search page: the queries that it sends to a fake search service, and which results it shows to whom.

`services` fakes the backend services: `services.found` is the response to every search, and `services.searched` lists the queries
received.
"""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from board_services import BoardServices
from board_web.accounts.selectors import user_by_name
from board_web.club.personal.leaving import account_delete
from django.db import connection
from django.test.utils import CaptureQueriesContext
from page_visitor import PASSWORD, Visitor

Join = Callable[..., Visitor]


def hit(title: str = "제목", excerpt: str = "본문", marks: list[list[int]] | None = None, **given: Any) -> dict[str, Any]:
    """Return one result of the search service. `marks` are the [start, end) ranges to highlight in the excerpt."""
    ids = {"article_id": "11", "comment_id": None, "board_id": "1", "writer_id": "7", "article_writer_id": "7"}
    texts = {"title": {"text": title, "marks": []}, "excerpt": {"text": excerpt, "marks": marks or []}}
    return ids | texts | {"created_at": "2026-03-01T00:00:00.000Z"} | given


def test_every_page_has_one_search_form(guest: Visitor) -> None:
    for path in ("/", "/b/free", "/login", "/no-such-page", "/search"):
        assert guest.get(path).html.count('role="search" action="/search"') == 1, path


def test_results_are_escaped_highlighted_and_linked(guest: Visitor, services: BoardServices) -> None:
    services.found |= {"items": [hit("<i>", "😀<b>서울</b>에서", [[1, 6], [10, 12]]), hit(comment_id="12")], "count": 2}
    services.found["next_cursor"] = "1-5-2"
    page = guest.get("/search?q=%22%3E서울&in=free")
    assert "😀<mark>&lt;b&gt;서울</mark>&lt;/b&gt;<mark>에서</mark>" in page.html and "<i>" not in page.html
    assert 'href="/a/11"' in page.html and 'href="/c/12"' in page.html and "결과 2개" in page.text  # 결과 2개 is "2 results".
    assert 'value="&quot;&gt;서울"' in page.html and 'value="free" selected' in page.html
    assert 'in=free&amp;after=1-5-2" rel="next"' in page.html


def test_struck_text_is_shown_struck_through_also_where_it_matches(guest: Visitor, services: BoardServices) -> None:
    found = hit(excerpt="not on Monday now", marks=[[7, 13]])
    found["excerpt"]["struck"] = [[4, 13]]
    services.found["items"] = [found]
    assert "not <s>on </s><s><mark>Monday</mark></s> now" in guest.get("/search?q=monday").html
    assert guest.client.get("/v1/lists/search?q=monday").json()["items"][0]["excerpt"]["struck"] == [[4, 13]]


def test_a_former_name_finds_the_member_as_it_leads_to_their_page(guest: Visitor, join: Join, services: BoardServices) -> None:
    writer = join("minji")
    writer.post("/settings/name", name="mina", password=PASSWORD)
    assert user_by_name("minji") is None
    guest.get("/search?q=a&by=minji")
    assert services.searched.pop()["writer_id"] == writer.id


def test_filters_are_passed_on_by_id(guest: Visitor, join: Join, services: BoardServices) -> None:
    writer = join("Minji")
    guest.get("/search?q=a%00b&in=free&by=@minji&since=2026-03-01&sort=newest&after=0-5-0")
    assert services.searched.pop() == {
        "q": "a b",
        "board_id": "1",
        "writer_id": writer.id,
        "since": "2026-03-01T00:00:00+09:00",
        "sort": "newest",
        "cursor": "0-5-0",
        "page_size": "20",
    }
    before = datetime.now(UTC) - timedelta(days=7, seconds=1)
    guest.get(f"/search?q={'가' * 900}&since=week&sort=other")
    asked = services.searched.pop()
    assert (asked["q"], "sort" in asked) == ("가" * 200, False)
    assert before <= datetime.fromisoformat(asked["since"]) <= datetime.now(UTC) - timedelta(days=7)


@pytest.mark.parametrize(
    ("query", "expected"), [("in=no", "no such board"), ("by=no", "Nobody has"), ("since=no", "no such period")]
)
@pytest.mark.ci
def test_invalid_filter_is_explained_without_searching(join: Join, services: BoardServices, query: str, expected: str) -> None:
    page = join("minji", language="en").get(f"/search?q=kept&{query}")
    assert (page.status, services.searched) == (200, []) and expected in page.text and 'value="kept"' in page.html


@pytest.mark.ci
def test_results_omit_blocked_people_and_deleted_accounts(guest: Visitor, join: Join, services: BoardServices) -> None:
    member, pest, gone = join("minji", language="en"), join("pest"), join("gone")
    member.post("/u/pest/block", form_at="/u/pest")
    account_delete(user_by_name("gone"), by=None, reason="asked")
    for who, word in ((pest, "Noise"), (gone, "Secret")):
        services.found["items"] += [hit(word, word, writer_id=who.id, article_writer_id=who.id)]
        services.found["items"] += [hit(word, "A calm reply", comment_id="12", article_writer_id=who.id)]
    services.found["count"] = 4
    services.asked.clear()
    with CaptureQueriesContext(connection) as queries:
        page = member.get("/search?q=a")
    assert len(queries) <= 5 and len(services.asked) <= 2
    assert "Noise" not in page.html and "Secret" not in page.html
    assert page.text.count("A calm reply") == 2 and "2 results" in page.text
    others = guest.get("/search?q=a")
    assert "Noise" in others.text and "Secret" not in others.html


def test_page_says_when_the_index_is_building_lagging_or_down(join: Join, services: BoardServices) -> None:
    member = join("minji", language="en")
    assert "Nothing was found" in member.get("/search?q=a").text
    services.found["index"] = {"state": "building", "percent": 42, "age_ms": None}
    assert "being prepared: 42% done" in member.get("/search").text
    services.found["index"] = {"state": "behind", "percent": 100, "age_ms": 12_500}
    assert "Search is 12 seconds behind" in member.get("/search?q=a").text
    services.down.add("search")
    page = member.get("/search?q=kept")
    assert page.status == 200 and "not available right now" in page.text and 'value="kept"' in page.html


def test_page_says_when_korean_particles_were_removed_from_the_query(guest: Visitor, services: BoardServices) -> None:
    services.found |= {"items": [hit()], "count": 1}
    # "without particles": 서울을 is 서울 (Seoul) with the grammatical suffix 을.
    assert "조사를 뺀" not in guest.get("/search?q=서울을").text
    services.found |= {"query": "<i>서울", "without_particles": True, "next_cursor": "1-5-2-s"}
    html = guest.get("/search?q=<i>서울을").html
    assert "조사를 뺀 “&lt;i&gt;서울”" in html and "<i>" not in html and 'after=1-5-2-s" rel="next"' in html


def test_a_partial_search_says_so_and_claims_no_total(guest: Visitor, services: BoardServices) -> None:
    services.found |= {"partial": True, "has_more": True, "next_cursor": "2-5-0"}
    page = guest.get("/search?q=a")
    # "Only some posts were searched", and "in the searched range"
    assert "일부 글만 검색했습니다" in page.text and "검색한 범위에는" in page.text and 'after=2-5-0" rel="next"' in page.html
    services.found |= {"items": [hit()], "next_cursor": None}
    page = guest.get("/search?q=a&after=2-5-0")
    assert "이 페이지의 결과 1개" in page.text and "일부 글만" not in page.text  # "1 result on this page"
