"""What surrounds the console's views without a board: the guards, the templates' context, and the pages for problems."""

from collections.abc import Callable
from http import HTTPStatus
from typing import Any

from django.conf import settings
from django.contrib.auth.models import AnonymousUser
from django.core.exceptions import BadRequest, DisallowedHost
from django.http import HttpRequest, HttpResponse, HttpResponseForbidden
from django.shortcuts import render
from django.utils.translation import get_language
from django.utils.translation import gettext as _
from servicekit.rest.problems import Unavailable

from board_web.kafka.console.access import PROXY_HEADERS
from board_web.kafka.console.backend import backend
from board_web.kafka.console.brokers import ReadDenied
from board_web.shared.live.parts import PARTS_ALONE
from board_web.shared.ui.content_security import POLICY

REFUSAL = "The console has no login, so it answers only at 127.0.0.1 or localhost, and not to a proxy or to another site.\n"


class ConsoleMiddleware:
    """Admits only the browsers and programs of this machine, and explains why a page cannot be shown."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponse:
        if not _is_direct(request) or _is_from_another_site(request):
            return HttpResponseForbidden(REFUSAL, content_type="text/plain")
        request.user = AnonymousUser()
        response = self._get_response(request)
        response["Content-Security-Policy"] = POLICY
        return response

    def process_exception(self, request: HttpRequest, exception: Exception) -> HttpResponse | None:
        if isinstance(exception, ReadDenied):
            return _notice(request, _("The records are not shown: this Kafka user lacks Read on the topic."), HTTPStatus.OK)
        if isinstance(exception, Unavailable):
            return _notice(request, _("No broker responded in time."), HTTPStatus.SERVICE_UNAVAILABLE)
        if isinstance(exception, BadRequest):
            return _notice(request, str(exception), HTTPStatus.BAD_REQUEST)
        return None


def _is_direct(request: HttpRequest) -> bool:
    try:
        request.get_host()
    except DisallowedHost:
        return False
    return not any(name in request.headers for name in PROXY_HEADERS)


def _is_from_another_site(request: HttpRequest) -> bool:
    """Another site may link to the console, but may not load it in the background or send it a form."""
    follows_link = request.method == "GET" and request.headers.get("Sec-Fetch-Dest") == "document"
    return request.headers.get("Sec-Fetch-Site") in ("cross-site", "same-site") and not follows_link


def context(request: HttpRequest) -> dict[str, Any]:
    return {
        "request": request,
        "user": request.user,
        "frame": "pages/parts.html" if request.META.get(PARTS_ALONE) else "console/standalone.html",
        "backend": backend(),
        "bootstrap_servers": settings.KAFKA_BOOTSTRAP_SERVERS,
        "language": get_language(),
        "languages": settings.LANGUAGES,
    }


def not_found(request: HttpRequest, exception: Exception) -> HttpResponse:
    return _notice(request, _("This does not exist, or this Kafka user lacks Describe on it."), HTTPStatus.NOT_FOUND)


def no_updates(request: HttpRequest) -> HttpResponse:
    """Answer the shared script's request for the stream of new posts, of which there are none."""
    return HttpResponse(status=HTTPStatus.NO_CONTENT)


def _notice(request: HttpRequest, text: str, status: HTTPStatus) -> HttpResponse:
    names = request.resolver_match.kwargs if request.resolver_match else {}
    subject = names.get("topic") or names.get("group") or _("Console")
    return render(request, "console/notice.html", {"subject": subject, "text": text}, status=status)
