"""The search page. It queries the search service, and removes results by blocked users and deleted accounts."""

import unicodedata
from datetime import date, datetime, time, timedelta
from itertools import chain, pairwise
from typing import Any

from django.conf import settings
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import render
from django.utils import timezone
from django.utils.translation import gettext as _
from django.utils.translation import gettext_lazy
from django.views.decorators.http import require_safe
from servicekit.rest.problems import Unavailable

from board_web.accounts import former_names, selectors
from board_web.accounts.models import User
from board_web.forum.moderation.blocks import ids_blocked_by
from board_web.shared.clients import board
from board_web.shared.clients.board import Json
from board_web.shared.clients.http import Refused
from board_web.shared.clients.schemas import Board, SearchHit, SearchPage
from board_web.shared.markup import direction
from board_web.shared.ui import people
from board_web.shared.ui.signed_in import user_of

ROWS = 20
# The query is cut to the service's LENGTH_MAX. Before NFC normalization it may be thrice that, as Hangul can arrive decomposed.
LENGTH_MAX, UNCOMPOSED_MAX = 200, 600
SORTS = {"relevance": gettext_lazy("Best match"), "newest": gettext_lazy("Newest")}
PERIODS = {
    "day": (gettext_lazy("Past day"), timedelta(days=1)),
    "week": (gettext_lazy("Past week"), timedelta(days=7)),
    "month": (gettext_lazy("Past month"), timedelta(days=31)),
    "year": (gettext_lazy("Past year"), timedelta(days=366)),
}
FIELDS = ("q", "in", "by", "since", "sort")  # Query parameters: the words, a board's slug, an author, a period, and the order.


class BadFilter(Exception):
    """A filter names something that does not exist. The message is shown to the visitor."""


@require_safe
def show(request: HttpRequest) -> HttpResponse:
    if "search" in settings.SERVICES_OFF:
        return render(request, "pages/search_off.html")
    typed = {name: request.GET.get(name, "").replace("\0", " ").strip()[:UNCOMPOSED_MAX] for name in FIELDS}
    typed["q"] = unicodedata.normalize("NFC", typed["q"])[:LENGTH_MAX]
    context: dict[str, Any] = {
        "typed": typed,
        "sorts": SORTS,
        "periods": _periods(typed["since"]),
        "choices": _boards(typed["in"]),
    }
    query = {"q": typed["q"], "sort": typed["sort"] if typed["sort"] in SORTS else None, "page_size": ROWS}
    try:
        results = board.search(query | _filters(typed, user_of(request)) | {"cursor": request.GET.get("after")})
    except BadFilter as error:
        context["problem"] = str(error)
    except Refused as refusal:  # The service answered 4xx, as for an invalid cursor.
        raise Http404 from refusal
    except Unavailable:
        context["is_down"] = True
    else:
        items = for_visitor(results["items"], ids_blocked_by(user_of(request)))
        count = count_of(results, items)
        context |= {"found": results, "items": items, "count": count, "behind_seconds": (results["index"]["age_ms"] or 0) // 1000}
    return render(request, "pages/search.html", context)


def _boards(slug: str) -> list[Board]:
    """Return the boards for the filter: those in the menu, and the chosen one."""
    return [listed for listed in board.boards.all() if listed in board.boards.for_people() or listed["slug"] == slug]


def _periods(since: str) -> dict[str, Any]:
    """Return the choices of the period filter, including a date that was given in the URL."""
    names: dict[str, Any] = {key: name for key, (name, _length) in PERIODS.items()}
    return names | ({since: since} if since and since not in names else {})


def _filters(typed: dict[str, str], reader: User | None) -> Json:
    """Convert the filters to the service's parameters. Raises BadFilter, or Unavailable if the boards are unknown."""
    filters: Json = {}
    if typed["in"]:
        if (chosen := board.boards.by_slug(typed["in"])) is None:
            raise BadFilter(_("There is no such board. Choose one from the list."))
        filters["board_id"] = chosen["id"]
    if typed["by"]:
        filters["writer_id"] = _writer(typed["by"].removeprefix("@"), reader).id
    if typed["since"]:
        filters["since"] = _since(typed["since"]).isoformat(timespec="seconds")
    return filters


def _writer(name: str, reader: User | None) -> User:
    """Find an account, also by a former name that still leads to its page. Raises BadFilter.

    Only staff find an imported author, whose name may occur only on a private board.
    """
    person = former_names.owner_of(name)
    if person is not None:
        return person
    if reader is not None and reader.is_staff:
        authors = list(selectors.imported_authors_named(name)[:2])
        if len(authors) > 1:
            raise BadFilter(_("Several imported authors have this name. Choose one in the staff area, under Members."))
        if authors:
            return authors[0]
    raise BadFilter(_("Nobody has this name. Check its spelling, or leave the author empty."))


def _since(typed: str) -> datetime:
    """Convert a period's name or an ISO date to a time. Raises BadFilter if it is neither."""
    if typed in PERIODS:
        return timezone.now() - PERIODS[typed][1]
    try:
        # Raise earlier dates to the year 2000: the UTC offsets of past centuries include seconds, which the API rejects.
        return timezone.make_aware(datetime.combine(max(date.fromisoformat(typed), date(2000, 1, 1)), time()))
    except ValueError:
        raise BadFilter(_("There is no such period. Choose one from the list.")) from None


def count_of(results: SearchPage, shown: list[SearchHit]) -> int:
    """Return the service's total. The results that `for_visitor` has dropped are subtracted only from a total that is exact."""
    return results["count"] if results["has_more"] else results["count"] - len(results["items"]) + len(shown)


def for_visitor(hits: list[SearchHit], blocked: frozenset[str]) -> list[SearchHit]:
    """Drop results by blocked users and deleted accounts. Others' comments on their posts get a placeholder title."""
    names = selectors.names_of(int(item[field]) for item in hits for field in ("writer_id", "article_writer_id"))
    deleted_ids = {str(user_id) for user_id, name in names.items() if name == selectors.DELETED_ACCOUNT_NAME}
    items = [item for item in hits if item["writer_id"] not in blocked | deleted_ids]
    people.add_names(items)
    for item in items:
        if item["article_writer_id"] in deleted_ids:
            item["title"] = {"text": _("Post of a member who has left"), "marks": []}
        elif item["article_writer_id"] in blocked:
            item["title"] = {"text": _("Post of somebody you have blocked"), "marks": []}
        elif item.get("is_emptied"):
            item["title"] = {"text": _("Post deleted by its author"), "marks": []}
        item["board"] = board.boards.by_id(item["board_id"])
        for part in (item["title"], item["excerpt"]):
            part["pieces"] = _pieces(part["text"], part["marks"], part.get("struck", []))
    return items


def _pieces(text: str, marks: list[list[int]], struck: list[list[int]]) -> list[tuple[str, bool, bool]]:
    """Cut a text at the ends of these [start, end] ranges. Return each piece, whether it is marked, and whether it is struck."""
    cuts = sorted({0, len(text), *chain(*marks, *struck)})
    return [
        (direction.one_line(text[start:end]), _is_within(marks, start), _is_within(struck, start))
        for start, end in pairwise(cuts)
    ]


def _is_within(ranges: list[list[int]], index: int) -> bool:
    return any(start <= index < end for start, end in ranges)
