"""Fetches the popular posts that one reader sees, for the pages and for the API. The popular service decides their order."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import date
from typing import cast

from django.http import HttpRequest
from django.utils.translation import gettext_lazy as _
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.forum.pages import list_items
from board_web.forum.pages.member_cache import SharedList
from board_web.shared.clients import board
from board_web.shared.clients.schemas import Article, ArticlePage, PopularArticle, PopularList

PERIODS = {"24h": _("24 hours"), "7d": _("7 days"), "30d": _("30 days")}  # Those of the popular service, shortest first.
ROWS = 10


@dataclass
class Ranking:
    period: str | None  # None for the list of a day.
    items: list[PopularArticle]
    may_be_stale: bool

    @property
    def label(self) -> str:
        return str(PERIODS[self.period]) if self.period is not None else ""


def of_day(day: date, blocked: frozenset[str]) -> Ranking:
    """Return the popular posts of a day. Raises Unavailable."""
    return _visible(None, board.popular_list(day, _limit(blocked)), blocked)


def of_today(request: HttpRequest | None, user: User | None) -> SharedList[PopularList]:
    """Return today's popular posts, with those of blocked writers."""
    return SharedList(request, user, "popular today", lambda: board.popular_list(None), _may_be_stale)


def of_first_period(
    request: HttpRequest | None,
    user: User | None,
    blocked: frozenset[str],
    periods: Sequence[str],
    without_board_id: str | None = None,
) -> SharedList[Ranking]:
    """Return the ranking of the first period that has posts for this reader, or else the last one.

    Members who have blocked the same people, usually nobody, share it.
    """

    def fetch() -> Ranking:
        for period in periods:
            ranking = _visible(period, board.popular_in(period, _limit(blocked)), blocked, without_board_id)
            if ranking.items:
                break
        return ranking

    key = "ranking", tuple(periods), without_board_id, blocked
    return SharedList(request, user, key, fetch, is_degraded=lambda ranking: ranking.may_be_stale)


def _may_be_stale(response: ArticlePage | PopularList) -> bool:
    return response.get("may_be_stale", False)


def _limit(blocked: frozenset[str]) -> int | None:
    """Ask for more posts than are shown if some may be left out. Other readers share the service's usual response."""
    return PAGE_SIZE_MAX if blocked else None


def _visible(period: str | None, response: PopularList, blocked: frozenset[str], without_board_id: str | None = None) -> Ranking:
    items = [item for item in response["items"] if item["writer_id"] not in blocked and item["board_id"] != without_board_id]
    return Ranking(period, items[:ROWS], _may_be_stale(response))


def post_of(entry: PopularArticle) -> Article:
    """Return what a ranking knows of a post. That is enough for a row, but has no excerpt and no picture."""
    names = ("board_id", "title", "writer_id", "is_emptied")
    fields = {name: value for name, value in entry.items() if name in names}
    totals = entry["totals"]
    counts = {"like_count": totals["like_count"], "comment_count": totals["comment_count"]}
    return cast("Article", {"id": entry["article_id"], "created_at": entry["created_at"] or "", **fields, **counts})


def with_list_items(
    request: HttpRequest | None,
    user: User | None,
    blocked: frozenset[str],
    periods: Sequence[str],
    *,
    size: int = ROWS,
    without_board_id: str | None = None,
) -> Ranking:
    """Return the result of `of_first_period` with each post's whole list item in `article`. Raises Unavailable."""
    ranking = of_first_period(request, user, blocked, periods, without_board_id).result()
    ranking.items = ranking.items[:size]
    _add_posts(request, user, ranking)
    list_items.prepare([entry["article"] for entry in ranking.items], user, blocked)
    return ranking


def _add_posts(request: HttpRequest | None, user: User | None, ranking: Ranking) -> None:
    """Set each entry's `article`, and drop the posts that read-view knows to be gone. The ranking stays while that is down."""
    posts = {entry["article_id"]: post_of(entry) for entry in ranking.items}
    if ids := list(posts):
        with suppress(Unavailable):
            page = SharedList(request, user, ("posts", *ids), lambda: board.page_by_id(ids), _may_be_stale).result()
            posts = {post["id"]: post for post in page["items"]}
            ranking.may_be_stale |= _may_be_stale(page)
    ranking.items = [entry for entry in ranking.items if entry["article_id"] in posts]
    for entry in ranking.items:
        entry["article"] = posts[entry["article_id"]]
