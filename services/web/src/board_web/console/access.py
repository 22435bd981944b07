"""Access to the console: reading it, changing something there, and starting drills.

Everybody may read it where BOARD_CONSOLE=everybody, as on the embedded demo, and under Docker Compose while the port is on the
loopback interface; elsewhere only staff may. Only staff change anything, by POST. Drills are for staff, and for
every member who sits at the machine that runs the board. On a public board, pages that only staff may see do not exist for
others, and lessons and drills are among them. While the site or a board is private, only staff read the console.
A mode (`site.mode`) changes the default: a club's console is for staff, and a learner's for everybody unless BOARD_CONSOLE=staff.
"""

from collections.abc import Callable
from functools import wraps
from http import HTTPStatus
from typing import Any, Concatenate, ParamSpec

from django.conf import settings
from django.http import Http404, HttpRequest, HttpResponse
from django.http.request import split_domain_port
from django.shortcuts import render
from django.views.decorators.http import require_POST, require_safe

from board_web.accounts.models import User
from board_web.clients import reader
from board_web.deployment import is_loopback
from board_web.site import mode
from board_web.ui.signed_in import signed_in, user_of

PROXY_HEADERS = ("Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-IP")
P = ParamSpec("P")
View = Callable[Concatenate[HttpRequest, P], HttpResponse]
StaffView = Callable[Concatenate[HttpRequest, User, P], HttpResponse]


def is_staff(request: HttpRequest) -> bool:
    user = user_of(request)
    return user is not None and user.is_staff


def may_read(request: HttpRequest) -> bool:
    return _is_public(request) or is_staff(request)


def shows_kafka(request: HttpRequest) -> bool:
    """Whether this visitor is told about the log behind the board at all."""
    return not mode.kafka_is_for_staff() or is_staff(request)


def _offers_console(request: HttpRequest) -> bool:
    """Whether menus link to the console. Without a public URL, its refusal tells the board's owner how to become staff."""
    return may_read(request) or (not settings.PUBLIC_URL and reader.scope().policy.is_public)


def may_start_drills(request: HttpRequest) -> bool:
    """Of a guest: whether signing up is enough for it (ADR 0033)."""
    return _is_at_this_machine(request) or is_staff(request)


def _is_at_this_machine(request: HttpRequest) -> bool:
    """The sender chooses the Host header, so the address of the connection counts too."""
    return not settings.PROXIES and is_loopback(request.META.get("REMOTE_ADDR", "")) and not _is_from_elsewhere(request)


def _is_public(request: HttpRequest) -> bool:
    # Even without their texts, the records tell what happens to private posts, and when.
    if not reader.scope().policy.is_public or mode.is_club():
        return False
    if mode.opens_console():
        return True
    return bool(settings.CONSOLE_IS_PUBLIC) and not (settings.CONSOLE_IS_LOCAL and _is_from_elsewhere(request))


def _is_from_elsewhere(request: HttpRequest) -> bool:
    """Whether it has come by a way that the settings do not know: a tunnel, a proxy, or one more published port."""
    return not is_loopback(split_domain_port(request.get_host())[0]) or any(name in request.headers for name in PROXY_HEADERS)


def about_kafka(view: View[P]) -> View[P]:
    """For every page of the console, the lessons and the drills."""

    @wraps(view)
    def guarded(request: HttpRequest, /, *args: P.args, **kwargs: P.kwargs) -> HttpResponse:
        if not shows_kafka(request):
            raise Http404
        return view(request, *args, **kwargs)

    return guarded


def readable(view: View[P]) -> View[P]:
    """For every page of the console, which only reads. Guests who may not see it can log in."""

    def without_user(request: HttpRequest, user: User, /, *args: P.args, **kwargs: P.kwargs) -> HttpResponse:
        return view(request, *args, **kwargs)

    for_staff = _for_staff(without_user)

    @about_kafka
    @require_safe
    @wraps(view)
    def guarded(request: HttpRequest, /, *args: P.args, **kwargs: P.kwargs) -> HttpResponse:
        return (view if _is_public(request) else for_staff)(request, *args, **kwargs)

    return guarded


def changed_by_staff(view: StaffView[P]) -> View[P]:
    """For every change: the view also gets the member of staff."""
    return about_kafka(require_POST(_for_staff(view)))


def _for_staff(view: StaffView[P]) -> View[P]:
    @wraps(view)
    def guarded(request: HttpRequest, user: User, /, *args: P.args, **kwargs: P.kwargs) -> HttpResponse:
        if not user.is_staff:
            return render(request, "console/for_staff.html", status=HTTPStatus.FORBIDDEN)
        return view(request, user, *args, **kwargs)

    return signed_in(guarded)


def console(request: HttpRequest) -> dict[str, Any]:
    """A context processor: `may_read_console`, `offers_console` and `shows_kafka`, for the links that lead here.

    A club's pages have no such links, even for staff.
    """
    return {
        "may_read_console": lambda: may_read(request),
        "offers_console": lambda: _offers_console(request),
        "shows_kafka": lambda: not mode.is_club() and shows_kafka(request),
    }
