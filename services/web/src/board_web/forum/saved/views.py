"""Views for saved posts (bookmarks): the button below a post, and the list."""

from http import HTTPStatus

from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.views.decorators.http import require_http_methods, require_safe
from servicekit.rest.fields import parse_id

from board_web.accounts.models import User
from board_web.forum.moderation.blocks import ids_blocked_by
from board_web.forum.saved import posts
from board_web.shared.clients import board
from board_web.shared.ui.own_writes import OwnWrites
from board_web.shared.ui.responses import see_other
from board_web.shared.ui.signed_in import signed_in

ROWS = 40  # Posts per page.


@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def save(request: HttpRequest, user: User, article_id: int) -> HttpResponse:
    """Save a post, or remove it with `saved=0`. A GET, as after logging in, only redirects to the button."""
    if request.method == "POST" and request.POST.get("saved") == "0":
        posts.remove(user, article_id)
    elif request.method == "POST":
        try:
            posts.save_readable(user, article_id)
        except posts.TooManySaved:
            return _list(request, user, None, is_full=True)
    if "before" in request.POST:  # The form is on the list, whose page cursor is `before`. Return to that page.
        before_id = parse_id(request.POST["before"])
        return see_other(reverse("saved:list", query={"before": before_id} if before_id else None))
    return see_other(reverse("pages:article", args=[article_id], fragment="like"))


@require_safe
@signed_in
def show(request: HttpRequest, user: User) -> HttpResponse:
    before_id = parse_id(request.GET.get("before"))
    if before_id is None and request.GET.get("before"):
        raise Http404
    return _list(request, user, before_id)


def _list(request: HttpRequest, user: User, before_id: int | None, *, is_full: bool = False) -> HttpResponse:
    """Render the list. A deleted, hidden or blocked post keeps an untitled row, as it may come back, and so it can be removed."""
    saved = posts.saved_by(user, before_id=before_id, limit=ROWS + 1)
    if before_id is not None and not saved:
        return see_other(reverse("saved:list"))
    ids = [str(bookmark.article_id) for bookmark in saved[:ROWS]]
    # The fetched posts may lag behind, so `OwnWrites` merges in this user's own latest changes.
    found = OwnWrites(request.session).complete_items(board.articles_by_id(ids) if ids else [])
    shown = posts.shown_by_id(found, ids_blocked_by(user), user)
    context = {
        "rows": [(article_id, shown.get(article_id)) for article_id in ids],
        "before": before_id or "",
        "older": saved[ROWS - 1].id if len(saved) > ROWS else None,
        "is_full": is_full,  # Whether saving has just failed at the limit.
        "most": f"{posts.SAVED_MAX:,}",
    }
    return render(request, "saved/saved.html", context, status=HTTPStatus.CONFLICT if is_full else HTTPStatus.OK)
