"""Pages for a member's notifications and muted posts. Opening the list marks them as seen, and clicking one as read."""

from collections.abc import Callable
from contextlib import suppress
from functools import wraps
from http import HTTPStatus
from typing import Any

from django.conf import settings
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse_lazy
from django.views.decorators.http import require_GET, require_http_methods, require_safe
from servicekit.rest.fields import parse_id
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.forum.moderation.blocks import ids_blocked_by
from board_web.forum.notifications import blocks, service
from board_web.forum.notifications.kinds import kind_named
from board_web.forum.notifications.wording import address_of, headline
from board_web.shared.clients.http import Refused
from board_web.shared.ui import people
from board_web.shared.ui.responses import see_other
from board_web.shared.ui.signed_in import signed_in

LIST, MUTES = reverse_lazy("notifications:list"), reverse_lazy("notifications:muted")
ROWS = 30


def needs_service(view: Callable[..., HttpResponse]) -> Callable[..., HttpResponse]:
    """Decorate a view for members so that it shows a 503 page while the notification service is down, and says if it is off."""

    @wraps(view)
    def guarded(request: HttpRequest, user: User, /, **arguments: Any) -> HttpResponse:
        if "notification" in settings.SERVICES_OFF:
            status = HTTPStatus.FORBIDDEN if request.method == "POST" else HTTPStatus.OK
            return render(request, "notifications/off.html", status=status)
        try:
            return view(request, user, **arguments)
        except Unavailable:
            response = render(request, "notifications/waiting.html", status=HTTPStatus.SERVICE_UNAVAILABLE)
            response["Retry-After"] = "5"
            return response

    return signed_in(guarded)


def _is_prefetch(request: HttpRequest) -> bool:
    """Return whether this is a HEAD or prefetch request, whose response nobody has seen yet."""
    return request.method == "HEAD" or "prefetch" in request.headers.get("Sec-Purpose", "")


@require_safe
@needs_service
def show(request: HttpRequest, user: User) -> HttpResponse:
    cursor = request.GET.get("before") or None
    found = service.entries(user, page_size=ROWS, cursor=cursor)
    if ids_blocked_by(user) & {item["actor_id"] for item in found["items"]}:  # A notification from a blocked user.
        # The service lacks this member's blocks: it has just come back, or has lost its database.
        blocks.send(user)
        found = service.entries(user, page_size=ROWS, cursor=cursor)
    is_live_update = request.headers.get("Sec-Fetch-Dest") == "empty"  # The page's own script fetches it after an edit.
    if found["unseen"] and cursor is None and not _is_prefetch(request) and not is_live_update:
        with suppress(Unavailable):
            found["unseen"] = service.mark(user, "seen", found["up_to"])["unseen"]
    items: list[dict[str, Any]] = [
        {
            **item,
            "what": headline(item),
            "is_moderation": kind_named(item["kind"]).is_moderation,
            "address": address_of(item, item["comment_id"]),
            "actor": {"writer_id": item["actor_id"]},  # The user who caused it, in the form that `people.add_names` expects.
        }
        for item in found["items"]
    ]
    people.add_names(item["actor"] for item in items)
    # The service may not know yet that an account was deleted.
    items = [item for item in items if not item["actor"].get("deleted")]
    return render(request, "notifications/list.html", {**found, "items": items, "is_later_page": cursor is not None})


@require_GET
@needs_service
def follow(request: HttpRequest, user: User, notification_id: int) -> HttpResponse:
    """Mark a notification as read, and redirect to the first of the comments that it groups."""
    if _is_prefetch(request):
        # A prefetch must not mark it as read. After this error, the browser sends the request again when the link is clicked.
        return HttpResponse(status=HTTPStatus.SERVICE_UNAVAILABLE)
    try:
        item = service.read(user, notification_id)
    except Refused as refusal:
        if refusal.status != HTTPStatus.NOT_FOUND:
            raise
        return see_other(f"{LIST}?gone=1")
    return see_other(address_of(item, item["first_comment_id"]) or LIST)


@require_http_methods(["GET", "HEAD", "POST"])
@needs_service
def read_all(request: HttpRequest, user: User) -> HttpResponse:
    """Mark as read all notifications that existed when the page was rendered."""
    if request.method == "POST":
        if parse_id(request.POST.get("up_to")) is None:
            raise Http404
        service.mark(user, "read", request.POST["up_to"])
    return see_other(LIST)


@require_safe
@needs_service
def show_mutes(request: HttpRequest, user: User) -> HttpResponse:
    return render(request, "notifications/mutes.html", service.mutes(user, page_size=ROWS, cursor=request.GET.get("before")))


@require_http_methods(["GET", "HEAD", "POST"])
@needs_service
def mute(request: HttpRequest, user: User, article_id: int) -> HttpResponse:
    """Mute a post, or unmute it with `muted=0`. This is a separate page, so that the post's page needs no request for it."""
    if request.method != "POST":
        return render(request, "notifications/mute.html", _choices(user, article_id))
    try:
        service.mute_set(user, article_id, muted=request.POST.get("muted") != "0")
    except Refused as refusal:
        if refusal.status != HTTPStatus.CONFLICT:
            raise
        context = _choices(user, article_id) | {"is_full": True}
        return render(request, "notifications/mute.html", context, status=HTTPStatus.CONFLICT)
    return see_other(request.POST["next"] if request.POST.get("next") in (str(LIST), str(MUTES)) else request.path)


def _choices(user: User, article_id: int) -> dict[str, Any]:
    item = service.mute(user, article_id)
    return {"item": item, "following": not item["muted"] and service.is_following(user, f"articles/{article_id}")}
