"""The routes for parts of the article list: the slices and totals that the read-view service uses, and the sitemap's cursors.

A slice is a part of the list, chosen by filters, `skip` and `limit`. read-view, which serves articles from a copy in Valkey, asks
for slices when its copy lacks them. The sitemap's cursors are every n-th article id, where its parts begin.
"""

from typing import Any

import pytest
from article import selectors
from article.models import Article, Tombstone
from django.core.cache.backends.locmem import LocMemCache
from django.test import Client
from django.utils import timezone


@pytest.mark.usefixtures("database")
def test_slices_and_totals_follow_filters_and_order_and_leave_out_hidden_articles() -> None:
    def listed(**query: Any) -> tuple[list[int], bool]:
        """Return the slice's article ids, and whether more follow."""
        body = Client().get("/v1/articles/slice", query).json()
        return [int(item["id"]) for item in body["items"]], body["has_more"]

    times = {"created_at": timezone.now(), "modified_at": timezone.now()}
    # Articles 1 to 7 with these like counts. Odd ids are on board 2, and writer 2 has 1, 4 and 7.
    for number, likes in enumerate([2, 0, 2, 5, 2, 1, 9], start=1):
        Article.objects.create(id=number, board_id=number % 2 + 1, writer_id=number % 3 + 1, like_count=likes, **times)
    Article.objects.filter(id=7).update(hidden_reason="spam")
    assert listed(skip=1, limit=2) == ([5, 4], True)
    assert listed(board_id=2, before_id=5, limit=2) == ([3, 1], False)
    assert listed(writer_id=2) == ([4, 1], False)
    assert listed(limit=0) == ([], True)
    assert listed(by_likes=True) == ([4, 5, 3, 1, 6, 2], False)
    # In the order by likes, the cursor is the pair (like_count, before_id).
    assert listed(by_likes=True, before_id=5, like_count=2, skip=1, limit=2) == ([1, 6], True)
    assert Client().get("/v1/articles/total").json() == {"total": 6}
    assert Client().get("/v1/articles/total", {"board_id": 2, "before_id": 5}).json() == {"total": 2}
    assert Client().get("/v1/articles/slice", {"skip": 100_000}).status_code == 400
    # A tombstone records a deleted article. `gone` lists the hidden (7) and deleted (8) ones, but not the unknown (9).
    Tombstone.objects.create(id=8, board_id=1, created_at=timezone.now(), version=2)
    assert Client().get("/v1/articles/gone?ids=6,7,8,9").json() == {"items": ["7", "8"]}


@pytest.mark.usefixtures("database")
def test_the_cursors_of_a_large_board_continue_from_cached_ones(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(selectors, "CURSORS_CACHED_MIN", 6)
    monkeypatch.setattr(selectors, "cache", LocMemCache("cursors", {}))
    selectors.cache.clear()
    common = {"board_id": 1, "writer_id": 1, "created_at": timezone.now(), "modified_at": timezone.now()}
    Article.objects.bulk_create(Article(id=number, **common) for number in range(1, 9))
    assert selectors.article_cursors(every=3, limit=10) == [4, 7]
    # Counting again from the start would now give 5, 8 and 11. The cached 4 and 7 stay, and counting goes on from 7.
    Article.objects.filter(id=2).delete()
    Article.objects.bulk_create(Article(id=number, **common) for number in range(9, 12))
    assert selectors.article_cursors(every=3, limit=10) == [4, 7, 10]


@pytest.mark.usefixtures("database")
def test_the_list_gives_the_page_with_the_requested_number() -> None:
    def listed(**query: Any) -> tuple[list[int], str | None]:
        body = Client().get("/v1/articles", {"page_size": 2, **query}).json()
        assert ("pinned" in body) == (query == {"page": 1})
        return [int(item["id"]) for item in body["items"]], body["next_cursor"]

    common = {"writer_id": 1, "created_at": timezone.now(), "modified_at": timezone.now()}
    Article.objects.bulk_create(Article(id=number, board_id=number % 2 + 1, **common) for number in range(1, 6))
    assert [listed(page=number) for number in (1, 2, 3, 1000)] == [([5, 4], "4"), ([3, 2], "2"), ([1], None), ([], None)]
    assert listed(page=2, board_id=2) == ([1], None)
    assert listed(page=2, cursor=5) == ([2, 1], None)
    for wrong in (0, 1001, "two", ""):
        assert Client().get("/v1/articles", {"page": wrong}).json()["errors"][0]["field"] == "page"
