"""Pages for following posts and boards, and for announcing a post to all members."""

from http import HTTPStatus

from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.views.decorators.http import require_http_methods, require_safe

from board_web.accounts.models import User
from board_web.forum.notifications import service
from board_web.forum.notifications.views import ROWS, needs_service
from board_web.shared.clients import board
from board_web.shared.clients.http import Refused
from board_web.shared.ui import people
from board_web.shared.ui.errors import staff_only
from board_web.shared.ui.responses import see_other


@require_safe
@needs_service  # Requires a log-in, and shows a 503 page while the notification service is down.
def show(request: HttpRequest, user: User) -> HttpResponse:
    return _list(request, user)


def _list(request: HttpRequest, user: User, *, is_full: bool = False) -> HttpResponse:
    """Render the followed posts and boards. `is_full` reports that the member has reached the limit of follows."""
    page = service.follows(user, page_size=ROWS, cursor=request.GET.get("before") or None)
    follows = [follow for follow in page["items"] if follow["following"]]
    # A follow has either an `article_id` or a `board_id`. Add the board's details, and drop follows of unknown boards.
    items = [follow | {"board": follow["board_id"] and board.boards.by_id(follow["board_id"])} for follow in follows]
    context = page | {"items": [follow for follow in items if follow["board"] or follow["article_id"]], "is_full": is_full}
    return render(request, "notifications/follows.html", context, status=HTTPStatus.CONFLICT if is_full else HTTPStatus.OK)


@require_http_methods(["GET", "HEAD", "POST"])
@needs_service
def follow_post(request: HttpRequest, user: User, article_id: int) -> HttpResponse:
    mute_page = reverse("notifications:mute", args=[article_id])  # The page for following or muting this post.
    return _change(request, user, f"articles/{article_id}", mute_page) if request.method == "POST" else see_other(mute_page)


@require_http_methods(["GET", "HEAD", "POST"])
@needs_service
def follow_board(request: HttpRequest, user: User, slug: str) -> HttpResponse:
    """Follow or unfollow a board. This is a separate page, so that the board's list needs no request for the state."""
    this_board = board.boards.by_slug(slug)
    if this_board is None:
        raise Http404
    subject = f"boards/{this_board['id']}"
    if request.method == "POST":
        return _change(request, user, subject, request.path)
    return render(request, "notifications/board.html", {"board": this_board, "following": service.is_following(user, subject)})


def _change(request: HttpRequest, user: User, subject: str, back: str) -> HttpResponse:
    """Follow `subject` ("articles/ID" or "boards/ID"), or unfollow it with `following=0`. A 409 means too many follows."""
    try:
        service.follow_set(user, subject, following=request.POST.get("following") != "0")
    except Refused as refusal:
        if refusal.status != HTTPStatus.CONFLICT:
            raise
        return _list(request, user, is_full=True)
    return see_other(reverse("notifications:follows") if request.POST.get("in_list") else back)


@require_http_methods(["GET", "HEAD", "POST"])
@needs_service
def announce(request: HttpRequest, user: User, article_id: int) -> HttpResponse:
    """Notify all members of a post. A GET asks for confirmation, because mail cannot be taken back."""
    if not user.is_staff:
        return staff_only(request)
    article, is_announced = board.article_source(article_id, user), service.is_announced(user, article_id)
    people.add_names([article])  # An emptied post gets its translated title.
    context = {"article": article, "board": board.boards.by_id(article["board_id"]), "is_announced": is_announced}
    if request.method != "POST":
        return render(request, "notifications/announce.html", context)
    try:
        service.announce(user, article_id)  # Refused with 409 if the post is hidden, or has not reached that service yet.
    except Refused as refusal:
        if refusal.status != HTTPStatus.CONFLICT:
            raise
        return render(request, "notifications/announce.html", context | {"is_refused": True}, status=HTTPStatus.CONFLICT)
    return see_other(request.path)
