"""Access control for the Kafka console (pages about the cluster), the Kafka lessons and the drills (failure experiments).

- Everybody may read the console if BOARD_CONSOLE=everybody, as in the embedded demo, or if Docker Compose publishes the port on
  the loopback interface only. Otherwise, and while the site or any board is private, only staff may.
- Only staff may change anything, by POST. Drills may also be started by any member on the machine that runs the board.
- On a board with a public URL, pages for staff answer 404 to others. That includes the lessons and drills.
- The site's mode (`site.mode`) changes the default. In club mode (a plain community site) the console is for staff. In learner
  mode (a site that teaches Kafka) it is for everybody, unless BOARD_CONSOLE=staff.
"""

from collections.abc import Callable
from functools import wraps
from http import HTTPStatus
from typing import Any, Concatenate, ParamSpec

from django.conf import settings
from django.http import Http404, HttpRequest, HttpResponse
from django.http.request import split_domain_port
from django.shortcuts import render
from django.views.decorators.http import require_http_methods, require_POST, require_safe

from board_web.accounts.models import User
from board_web.base.deployment import is_loopback
from board_web.base.site import mode
from board_web.kafka.console.backend import backend
from board_web.shared.clients import reader
from board_web.shared.ui.signed_in import signed_in, user_of

PROXY_HEADERS = ("Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-IP")
P = ParamSpec("P")
View = Callable[Concatenate[HttpRequest, P], HttpResponse]
StaffView = Callable[Concatenate[HttpRequest, User, P], HttpResponse]


def is_staff(request: HttpRequest) -> bool:
    user = user_of(request)
    return user is not None and user.is_staff


def may_read(request: HttpRequest) -> bool:
    return is_public(request) or is_staff(request)


def shows_kafka(request: HttpRequest) -> bool:
    """Return whether this visitor may see anything about Kafka."""
    return not mode.kafka_is_for_staff() or is_staff(request)


def _offers_console(request: HttpRequest) -> bool:
    """Return whether menus link to the console. A local site links it for all, as its 403 page explains how to become staff."""
    return may_read(request) or (not settings.PUBLIC_URL and reader.scope().policy.is_public)


def may_start_drills(request: HttpRequest) -> bool:
    """Return whether this visitor may start drills, or as a guest could do so after signing up (ADR 0033)."""
    return _is_at_this_machine(request) or is_staff(request)


def _is_at_this_machine(request: HttpRequest) -> bool:
    """Whether the visitor is on the server itself. The Host header can be forged, so the peer address is checked too.

    A container sees Docker's address as the peer. There it counts that the port is published on the loopback interface only.
    """
    is_local = settings.CONSOLE_IS_LOCAL or is_loopback(request.META.get("REMOTE_ADDR", ""))
    return is_local and not settings.PROXIES and not is_from_elsewhere(request)


def is_public(request: HttpRequest) -> bool:
    """Return whether the console is open to this visitor without a staff account."""
    return backend().is_public(request)


def is_from_elsewhere(request: HttpRequest) -> bool:
    """Return whether the request came by a route unknown to the settings: a tunnel, a proxy or another published port."""
    return not is_loopback(split_domain_port(request.get_host())[0]) or any(name in request.headers for name in PROXY_HEADERS)


def about_kafka(view: View[P]) -> View[P]:
    """Decorate a view so that it answers 404 to visitors from whom Kafka is hidden."""

    @wraps(view)
    def guarded(request: HttpRequest, /, *args: P.args, **kwargs: P.kwargs) -> HttpResponse:
        if not shows_kafka(request):
            raise Http404
        return view(request, *args, **kwargs)

    return guarded


def readable(view: View[P]) -> View[P]:
    """Decorate a read-only console view. Unless the console is public, it requires a logged-in member of staff."""

    def without_user(request: HttpRequest, user: User, /, *args: P.args, **kwargs: P.kwargs) -> HttpResponse:
        return view(request, *args, **kwargs)

    for_staff = _for_staff(without_user)

    @about_kafka
    @require_safe
    @wraps(view)
    def guarded(request: HttpRequest, /, *args: P.args, **kwargs: P.kwargs) -> HttpResponse:
        return (view if is_public(request) else for_staff)(request, *args, **kwargs)

    return guarded


def changed_by_staff(view: StaffView[P]) -> View[P]:
    """Decorate a console view that changes something. It requires POST and staff, and receives the user."""
    return about_kafka(require_POST(_for_staff(view)))


def form_for_staff(view: StaffView[P]) -> View[P]:
    """Like `changed_by_staff`, for a view that also shows its form."""
    return about_kafka(require_http_methods(["GET", "HEAD", "POST"])(_for_staff(view)))


def _for_staff(view: StaffView[P]) -> View[P]:
    @wraps(view)
    def guarded(request: HttpRequest, user: User, /, *args: P.args, **kwargs: P.kwargs) -> HttpResponse:
        if not user.is_staff:
            return render(request, "console/for_staff.html", status=HTTPStatus.FORBIDDEN)
        return view(request, user, *args, **kwargs)

    return signed_in(guarded)


def console(request: HttpRequest) -> dict[str, Any]:
    """Context processor that tells templates whether to link to the console. In club mode they do not, even for staff."""
    return {
        "backend": backend(),
        "may_read_console": lambda: may_read(request),
        "offers_console": lambda: _offers_console(request),
        "shows_kafka": lambda: not mode.is_club() and shows_kafka(request),
    }
