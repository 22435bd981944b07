"""Views for lists: the home page, a board, a user's posts and comments, and the popular posts of a period or a day.

Lists come from the read-view service, which lags behind writes. `OwnWrites` adds the visitor's recent changes from the session.
The module `board` is the client of the other services, which call a post an "article". `part` starts one of its requests in a
thread and returns a future; `part_or_none` waits for that future, and returns None if the service is down.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import date, timedelta
from typing import NamedTuple, TypeVar
from urllib.parse import urlencode

from django.conf import settings
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import render
from django.utils import timezone
from django.utils.translation import gettext_lazy as _
from django.views.decorators.http import require_safe
from servicekit.rest.fields import ID_MAX, parse_id
from servicekit.rest.problems import Unavailable

from board_web.accounts import former_names
from board_web.accounts.models import User
from board_web.forum.members.visibility import is_visible
from board_web.forum.moderation.blocks import ids_blocked_by
from board_web.forum.pages import list_items, points, rankings
from board_web.forum.pages.guest_pages import cached_for_guests
from board_web.forum.pages.member_cache import SharedList
from board_web.forum.pages.paging import Place
from board_web.forum.pictures import thumbnails
from board_web.shared.clients import board
from board_web.shared.clients.http import part, part_or_none
from board_web.shared.clients.schemas import Article, ArticlePage, Board, Comment, PopularArticle, PopularList
from board_web.shared.ui import people
from board_web.shared.ui.errors import nobody
from board_web.shared.ui.own_writes import OwnWrites, row_of
from board_web.shared.ui.responses import see_other
from board_web.shared.ui.reversing import cached_reverse
from board_web.shared.ui.signed_in import user_of

Listed = TypeVar("Listed", Article, PopularArticle)
HOME_POPULAR = HOME_PINNED = 5
HOME_NEWEST = 25
# The page size requested for a user who has blocked somebody, so that enough posts are left after filtering.
HOME_NEWEST_MAX = 100
HOME_REQUESTS_MAX = 10  # Bounds the search for other posts below those of a drill.
ROWS = 40
SORTS = {board.NEWEST: _("Newest"), "active": _("Recently commented"), "liked": _("Most liked")}
HOME_SORTS = {sort: SORTS[sort] for sort in (board.NEWEST, "active")}
PERSON_ROWS = 20
HIDDEN_AMONG = 50  # An author's own page looks for posts that staff have hidden among this number of their newest posts.
POPULAR_DAYS = 7
NOTICED_MS = 2000  # A shorter lag is normal, and is not worth a notice.


@require_safe
@cached_for_guests
def home(request: HttpRequest) -> HttpResponse:
    """Show the posts of all boards. `?before` is read-view's cursor, and `?below` the id of the last post already shown."""
    cursor, below = request.GET.get("before") or None, parse_id(request.GET.get("below", str(ID_MAX)))
    sort = request.GET.get("sort", board.NEWEST)
    if below is None or sort not in HOME_SORTS:
        raise Http404
    is_first = cursor is None and below == ID_MAX  # Only the first page has popular and pinned posts.
    user = user_of(request)
    blocked = ids_blocked_by(user)
    size = HOME_NEWEST_MAX if sort == board.NEWEST and (blocked or below != ID_MAX) else HOME_NEWEST
    drills_id = _drills_id()
    popular_future = (
        rankings.of_first_period(request, user, blocked, list(rankings.PERIODS), drills_id).start() if is_first else None
    )
    newest = None
    with suppress(Unavailable):
        newest = _page_of(request, user, _ListQuery(None, size, sort, cursor), _fetch_in_time)
    ranking = part_or_none(popular_future) if popular_future is not None else None
    popular = ranking.items[:HOME_POPULAR] if ranking is not None else None
    own, items, older = OwnWrites(request.session), None, None
    if newest is not None:
        sort = newest["sort"]  # While read-view is down, the order is newest first, whatever was requested.
        items, older = _page_of_home(newest, cursor, below, blocked)
        items = _with_own(own, items, None) if is_first and sort == board.NEWEST else own.complete_items(items)
        notices = _notices(_without(blocked, _pinned(own, newest, None))) if is_first else []
        items = _on_top(notices, _outside(drills_id, items))
    shown = list_items.prepare(items or [], user, blocked, has_checked_pictures=True, beside=popular or [])
    context = {
        "is_first": is_first,
        "has_newest": is_first and sort == board.NEWEST,
        "sorts": HOME_SORTS,
        "sort": sort,
        "older": older,
        "popular": popular,
        "ranking": ranking,
        "drills_id": drills_id,
        "blocked": blocked,
        "all_blocked": newest is not None and _are_all_by(blocked, newest["items"]),
        "items": shown if items is not None else None,
        "is_late": own.any_late(shown),  # A post of the visitor's is taking unusually long to be listed.
        "behind_seconds": _lag_seconds(newest) if newest is not None else 0,
    }
    return render(request, "pages/home.html", context)


@dataclass(frozen=True)
class HomeLists:
    items: list[Article]
    next_cursor: str | None
    sort: str
    pinned: list[Article]
    popular: list[PopularArticle] | None  # None while the popular service is down.
    boards: list[Board]
    behind_seconds: int = 0
    may_be_stale: bool = False
    ranking: rankings.Ranking | None = None


def home_lists(
    user: User | None,
    size: int,
    sort: str,
    cursor: str | None,
    request: HttpRequest | None = None,
    *,
    board_id: str | None = None,
    with_ranking: bool = False,
) -> HomeLists:
    """Return what `home` shows, or with `board_id` what `show_board` shows. Raises Unavailable if no service can list the posts.

    The first page of all boards has today's popular posts, or `with_ranking` the home page's ranking in their place. With their
    `request`, members share the services' responses.
    """
    blocked = ids_blocked_by(user)
    drills_id = _drills_id()
    has_popular = cursor is None and board_id is None
    today_future = rankings.of_today(request, user).start() if has_popular and not with_ranking else None
    page = _page_of(request, user, _ListQuery(board_id, size, sort, cursor))
    today = part_or_none(today_future) if today_future is not None else PopularList(items=[], weights=None)
    items = _without(blocked, page["items"])
    next_cursor = page["next_cursor"]
    if len(items) > size:  # Posts are left over only in the order by age, in which an id is a cursor.
        items = items[:size]
        next_cursor = items[-1]["id"]
    pinned = _without(blocked, page.get("pinned", []))
    if board_id is None:
        pinned = _notices(pinned)
    popular, may_be_stale = None, page.get("may_be_stale", False)
    if today is not None:
        popular = _outside(drills_id, _without(blocked, today["items"]))[:HOME_POPULAR]
        may_be_stale |= today.get("may_be_stale", False)
    list_items.prepare(pinned + items, user, blocked, has_checked_pictures=True, beside=popular or [])

    ranking = None
    if has_popular and with_ranking:
        with suppress(Unavailable):
            periods = list(rankings.PERIODS)
            ranking = rankings.with_list_items(request, user, blocked, periods, size=HOME_POPULAR, without_board_id=drills_id)
            may_be_stale |= ranking.may_be_stale
    boards = board.boards.for_people()
    return HomeLists(items, next_cursor, page["sort"], pinned, popular, boards, _lag_seconds(page), may_be_stale, ranking)


class _ListQuery(NamedTuple):
    board_id: str | None
    size: int
    sort: str
    cursor: str | None
    page: int = 1  # Counted from the cursor. Only a board's list has page numbers.


def _fetch(query: _ListQuery) -> ArticlePage:
    if query.board_id is None:
        return _page_outside(_drills_id(), query.size, query.sort, query.cursor)
    return board.articles(board_id=query.board_id, page_size=query.size, sort=query.sort, page=query.page, cursor=query.cursor)


def _fetch_in_time(query: _ListQuery) -> ArticlePage:
    """Like `_fetch`, but wait no longer than for any other part of a page."""
    page = part_or_none(part(lambda: _fetch(query)))
    if page is None:
        raise Unavailable("the posts have not come in time")
    return page


def _page_of(
    request: HttpRequest | None, user: User | None, query: _ListQuery, fetch: Callable[[_ListQuery], ArticlePage] = _fetch
) -> ArticlePage:
    """Return a page of posts with checked pictures, which members share on the pages and in the API. Raises Unavailable."""

    def fetch_and_check() -> ArticlePage:
        page = fetch(query)
        thumbnails.drop_unavailable(page.get("pinned", []) + page["items"])
        return page

    return SharedList(request, user, ("list", query), fetch_and_check, _is_degraded).result()


def _is_degraded(page: ArticlePage) -> bool:
    return page.get("is_fallback", False) or page.get("may_be_stale", False)


def _drills_id() -> str | None:
    return next((found["id"] for found in board.boards.all() if found["slug"] == board.DRILLS), None)


def _page_outside(drills_id: str | None, size: int, sort: str, cursor: str | None) -> ArticlePage:
    """Fetch the posts of all boards but that of the drills, which write hundreds. Further requests fill their places."""
    page = first_page = board.articles(board_id=None, page_size=size, sort=sort, cursor=cursor)
    items = _outside(drills_id, page["items"])
    for _request in range(HOME_REQUESTS_MAX - 1 if items != page["items"] else 0):
        if len(items) >= size or page["next_cursor"] is None:
            break
        # Only in the order by age can `?below` find the posts that are left over.
        page_size = HOME_NEWEST_MAX if page["sort"] == board.NEWEST else size - len(items)
        page = board.articles(board_id=None, page_size=page_size, sort=page["sort"], cursor=page["next_cursor"])
        items += _outside(drills_id, page["items"])
        if page.get("may_be_stale"):
            first_page["may_be_stale"] = True
    return {**first_page, "items": items, "next_cursor": page["next_cursor"]}


def _pinned(own: OwnWrites, page: ArticlePage, board_id: str | None) -> list[Article]:
    """Return the pinned posts for a first page, with the visitor's own recent changes."""
    listed = page.get("pinned", []) + page["items"]
    return [item for item in _verified(own, own.complete_pinned(listed, board_id), listed, board_id) if item.get("pinned")]


def _notices(pinned: list[Article]) -> list[Article]:
    """Choose the home page's pinned posts from the boards in the menu: first those on which only staff write, then the newest."""
    staff_only = {item["id"]: item["staff_only"] for item in board.boards.for_people()}
    candidates = [item for item in pinned if item["board_id"] in staff_only]
    return sorted(candidates, key=lambda item: (staff_only[item["board_id"]], int(item["id"])), reverse=True)[:HOME_PINNED]


def _on_top(pinned: list[Article], items: list[Article]) -> list[Article]:
    pinned_ids = {item["id"] for item in pinned}
    return [item | {"is_on_top": True} for item in pinned] + [item for item in items if item["id"] not in pinned_ids]


def _outside(board_id: str | None, items: list[Listed]) -> list[Listed]:
    return [item for item in items if item["board_id"] != board_id]


def _page_of_home(
    response: ArticlePage, cursor: str | None, below: int, blocked: frozenset[str]
) -> tuple[list[Article], str | None]:
    """Return the posts to show and the URL of the next page. If posts are left over, that page fetches this response again."""
    items = [item for item in _without(blocked, response["items"]) if int(item["id"]) < below]
    if len(items) > HOME_NEWEST:
        query = ({"before": cursor} if cursor else {}) | {"below": items[HOME_NEWEST - 1]["id"]}
    elif response["next_cursor"] is not None:
        # If new posts have pushed the visitor's position beyond this whole response, the next page needs `below` too.
        is_all_newer = bool(response["items"]) and int(response["items"][-1]["id"]) > below
        query = {"before": response["next_cursor"]} | ({"below": str(below)} if is_all_newer else {})
    else:
        return items, None
    order = {} if response["sort"] == board.NEWEST else {"sort": response["sort"]}
    return items[:HOME_NEWEST], f"{cached_reverse('pages:home')}?{urlencode(order | query)}"


def _with_own(own: OwnWrites, items: list[Article], board_id: str | None) -> list[Article]:
    """Add the visitor's own recent posts that the list does not have yet."""
    return _verified(own, own.complete_list(items, board_id), items, board_id)


def _verified(own: OwnWrites, items: list[Article], from_read_view: list[Article], board_id: str | None) -> list[Article]:
    """Refresh or drop the posts that only the session has and that read-view should list by now, by asking the article service.

    Somebody else may have hidden, moved, deleted, emptied or unpinned such a post since this visitor changed it.
    """
    listed_ids = {item["id"] for item in from_read_view}
    doubtful_ids = [item["id"] for item in items if item["id"] not in listed_ids and own.is_old(int(item["id"]))]
    states = part_or_none(part(lambda: board.article_states(doubtful_ids))) if doubtful_ids else None
    if states is None:
        return items
    with_text = [post for post in states if not post.get("is_emptied")]
    current_posts = {post["id"]: post for post in with_text if board_id in (None, post["board_id"])}
    kept_items = [item for item in items if item["id"] in current_posts or item["id"] not in doubtful_ids]
    return [item | row_of(current_posts[item["id"]]) if item["id"] in current_posts else item for item in kept_items]


def _without(blocked: frozenset[str], items: list[Listed]) -> list[Listed]:
    return [item for item in items if item["writer_id"] not in blocked]


def _are_all_by(blocked: frozenset[str], items: list[Article]) -> bool:
    return bool(items) and not _without(blocked, items)


def _lag_seconds(page: ArticlePage) -> int:
    """Return the list's lag in seconds, or 0 if it is too short to notice."""
    return int(page["lag_ms"]) // 1000 if page["lag_ms"] >= NOTICED_MS else 0


@require_safe
@cached_for_guests
def show_board(request: HttpRequest, slug: str) -> HttpResponse:
    this_board = board.boards.by_slug(slug)
    if this_board is None:
        raise Http404
    place = Place.of(request.GET)  # The page number and cursor in the query string.
    number, cursor = place.number, place.cursor  # Pages far back have only a cursor, and their `number` is None.
    sort = request.GET.get("sort", board.NEWEST)
    if sort not in SORTS:
        raise Http404
    user = user_of(request)
    page = _page_of(request, user, _ListQuery(this_board["id"], ROWS, sort, cursor, place.counted))
    sort = page["sort"]  # While read-view is down, the order is newest first, whatever was requested.
    # While read-view lags, a page in the middle is empty if all of its posts were deleted.
    if number is not None and number > 1 and not page["items"] and page["next_cursor"] is None:
        if not cursor:
            raise Http404
        # Fewer posts follow the cursor than the page numbers suggested, so go back one page.
        return see_other(request.path + place.address_of(number - 1, sort))
    own = OwnWrites(request.session)
    has_newest = sort == board.NEWEST and number == 1 and not cursor
    items = _with_own(own, page["items"], this_board["id"]) if has_newest else own.complete_items(page["items"], this_board["id"])
    if number == 1 and not cursor:  # The first page begins with the pinned posts.
        items = _on_top(_pinned(own, page, this_board["id"]), items)
    blocked = ids_blocked_by(user)
    items = list_items.prepare(items, user, blocked, has_checked_pictures=True)
    context = {
        "board": this_board,
        "may_write": board.may_write(user, this_board),
        "items": items,
        "blocked": blocked,
        "all_blocked": _are_all_by(blocked, page["items"]),
        "has_newest": has_newest,
        "is_late": own.any_late(items),
        "behind_seconds": _lag_seconds(page),
        "sorts": SORTS,
        "sort": sort,
        "number": number,
        "previous": None if number is None else number - 1,
        "next": None if number is None else number + 1,
        "numbers": place.numbers(-(-page["total"] // ROWS), page["next_cursor"], sort),  # The division rounds up.
        "older": place.older(page["next_cursor"], sort),
    }
    return render(request, "pages/board.html", context)


def _of_person(view: Callable[[HttpRequest, User, str | None, frozenset[str]], HttpResponse]) -> Callable[..., HttpResponse]:
    """Decorate a view about the user named in the URL. It receives that user, the page's cursor and the visitor's blocks."""

    @require_safe
    def show(request: HttpRequest, name: str) -> HttpResponse:
        person = former_names.owner_of(name)
        if person is None or not is_visible(person, to_staff=request.user.is_staff):
            return nobody(request)  # A 404 page.
        blocked = ids_blocked_by(user_of(request))
        if person != request.user and str(person.id) in blocked:
            return render(request, "pages/person_blocked.html", {"person": person, "is_blocked": True})
        return view(request, person, request.GET.get("before"), blocked)

    return show


@_of_person
def show_person(request: HttpRequest, person: User, cursor: str | None, blocked: frozenset[str]) -> HttpResponse:
    """List a user's posts. On their own page they also see their hidden posts, which no other list shows."""
    is_own_first_page = person == request.user and not cursor
    hidden_future = part(lambda: board.hidden_articles_by(person.id, person, among=HIDDEN_AMONG)) if is_own_first_page else None
    posts = part_or_none(part(lambda: board.articles_by(person.id, page_size=PERSON_ROWS, cursor=cursor)))
    own = OwnWrites(request.session)
    items = posts["items"] if posts is not None else []
    items = _with_own(own, items, None) if is_own_first_page and posts is not None else own.complete_items(items)
    hidden_posts = part_or_none(hidden_future) if hidden_future is not None else None
    hidden = {post["id"]: post for post in hidden_posts or []}
    people.add_names(hidden.values())
    # Drop what the session has wrongly added: others' posts that this visitor moderated, and own posts that were hidden since.
    items = [item for item in items if item["writer_id"] == str(person.id) and item["id"] not in hidden]
    items = list_items.prepare(items, user_of(request), blocked)
    context = {
        "person": person,
        "posts": posts,
        "hidden": list(hidden.values()),
        "items": items,
        "is_late": own.any_late(items),
        "behind_seconds": _lag_seconds(posts) if posts is not None else 0,
    }
    return render(request, "pages/person.html", context)


@_of_person
def show_comments_of(request: HttpRequest, person: User, cursor: str | None, _blocked: frozenset[str]) -> HttpResponse:
    """List a user's comments, each with its post."""
    comments = part_or_none(part(lambda: board.comments_by(person.id, page_size=PERSON_ROWS, cursor=cursor)))
    items = _with_posts(comments["items"], OwnWrites(request.session)) if comments is not None else []
    return render(request, "pages/person_comments.html", {"person": person, "comments": comments, "items": items})


def _with_posts(comments: list[Comment], own: OwnWrites) -> list[Comment]:
    """Add `post` to each comment, and drop those on unreadable posts. While read-view is down, return them unchanged."""
    article_ids = sorted({comment["article_id"] for comment in comments})
    articles = part_or_none(part(lambda: board.articles_by_id(article_ids))) if article_ids else None
    if articles is None:
        return comments
    posts = {post["id"]: post for post in own.complete_items(articles)}
    people.add_names(posts.values())
    return [comment | {"post": posts[comment["article_id"]]} for comment in comments if comment["article_id"] in posts]


@require_safe
@cached_for_guests
def popular(request: HttpRequest, day: str | None = None) -> HttpResponse:
    """Show the popular posts of a day or of `?period`. The default is the shortest period that has any."""
    today = timezone.localdate()
    days = [today - timedelta(days=back) for back in range(POPULAR_DAYS)]
    user = user_of(request)
    blocked = ids_blocked_by(user)
    chosen_day = _parse_day(day, days) if day is not None else None
    if chosen_day:
        ranking = rankings.of_day(chosen_day, blocked)
    else:
        ranking = rankings.of_first_period(request, user, blocked, _requested_periods(request)).result()
    posts = list_items.prepare([rankings.post_of(entry) for entry in ranking.items], user, blocked)
    for entry in ranking.items:
        points.add_explanation(entry)
    context = {
        "rows": list(zip(ranking.items, posts, strict=True)),
        "formula": points.formula(ranking.items[0]) if ranking.items else "",
        "periods": rankings.PERIODS,
        "ranking": ranking,
        "days": days,
        "shown": chosen_day,
        "today": today,
        "zone": settings.TIME_ZONE,
    }
    return render(request, "pages/popular.html", context)


def _requested_periods(request: HttpRequest) -> list[str]:
    period = request.GET.get("period")
    if period is None:
        return list(rankings.PERIODS)
    if period not in rankings.PERIODS:
        raise Http404
    return [period]


def _parse_day(text: str, allowed: list[date]) -> date:
    try:
        day = date.fromisoformat(text)
    except ValueError as error:
        raise Http404 from error
    if day not in allowed:
        raise Http404
    return day
