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
from board_web.forum.pages.guest_pages import LIST_GROUPS
from board_web.forum.pages.member_cache import Shared
from board_web.shared.clients import board
from board_web.shared.clients.schemas import Article, PopularArticle, PopularList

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


def of_first_period(periods: Sequence[str], blocked: frozenset[str], without_board_id: str | None = None) -> Ranking:
    """Return the ranking of the first period that has posts for this reader, or else the last one. Raises Unavailable."""
    for period in periods:
        ranking = _visible(period, board.popular_in(period, _limit(blocked)), blocked, without_board_id)
        if ranking.items:
            break
    return ranking


def _limit(blocked: frozenset[str]) -> int | None:
    """Ask for more posts than are shown if some may be left out. Other readers share the service's usual response."""
    return PAGE_SIZE_MAX if blocked else None


def _visible(period: str | None, response: PopularList, blocked: frozenset[str], without_board_id: str | None = None) -> Ranking:
    items = [item for item in response["items"] if item["writer_id"] not in blocked and item["board_id"] != without_board_id]
    return Ranking(period, items[:ROWS], response.get("may_be_stale", False))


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
    """Like `of_first_period`, but each entry has its post's whole list item in `article`.

    Members who have blocked the same people, usually nobody, share the services' responses.
    """
    shared = Shared[Ranking](request, user, ("ranking", tuple(periods), size, without_board_id, blocked), LIST_GROUPS)
    ranking = shared.get()
    if ranking is None:
        ranking = of_first_period(periods, blocked, without_board_id)
        ranking.items = ranking.items[:size]
        _add_posts(ranking)
        shared.put(ranking)
    list_items.prepare([entry["article"] for entry in ranking.items], user, blocked)
    return ranking


def _add_posts(ranking: Ranking) -> None:
    """Set each entry's `article`, and drop the posts that read-view knows to be gone. The ranking stays while that is down."""
    posts = {entry["article_id"]: post_of(entry) for entry in ranking.items}
    if posts:
        with suppress(Unavailable):
            page = board.page_by_id(list(posts))
            posts = {post["id"]: post for post in page["items"]}
            ranking.may_be_stale |= page.get("may_be_stale", False)
    ranking.items = [entry for entry in ranking.items if entry["article_id"] in posts]
    for entry in ranking.items:
        entry["article"] = posts[entry["article_id"]]
