"""Notices when the requests that come through a proxy are refused, and adds a warning to /readyz, which `board status` shows.

A board with a missing or wrong BOARD_PUBLIC_URL passes every check on its own machine, while each visitor gets status 400.
The process stays ready, because a restart would not help.
"""

import json
import time
from collections.abc import Callable
from http import HTTPStatus

from django.conf import settings
from django.http import HttpRequest, HttpResponse

PROXY_HEADERS = ("X-Forwarded-For", "X-Forwarded-Proto", "Forwarded")
# Scanners send wrong host names all day. So a refusal counts only when no request was accepted for this long before it.
QUIET_SECONDS = 600.0
HOST_SHOWN_MAX = 100


class ProxyHealthMiddleware:
    """Comes before the middleware that checks the host name and the proxy."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response
        self._accepted_at: float | None = None
        self._warning = ""

    def __call__(self, request: HttpRequest) -> HttpResponse:
        response = self._get_response(request)
        if any(name in request.headers for name in PROXY_HEADERS):
            self._observe(request, response)
        elif request.path == "/readyz" and response.status_code == HTTPStatus.OK and (warning := self._warning):
            response.content = json.dumps(json.loads(response.content) | {"warnings": {"proxy": warning}})
            response["Content-Length"] = len(response.content)
        return response

    def _observe(self, request: HttpRequest, response: HttpResponse) -> None:
        # Django finds the view only after the middleware has accepted the request.
        if request.resolver_match is not None:
            self._accepted_at, self._warning = time.monotonic(), ""
        elif response.status_code == HTTPStatus.BAD_REQUEST and self._is_quiet():
            host = request.META.get("HTTP_HOST", "")[:HOST_SHOWN_MAX]
            address = f"is {settings.PUBLIC_URL}" if settings.PUBLIC_URL else "is not set"
            self._warning = (
                f"requests for {host!a} come through a proxy and get status 400, and BOARD_PUBLIC_URL {address}; "
                "start the board with the address that visitors use, or open that address to see what the proxy lacks"
            )

    def _is_quiet(self) -> bool:
        return self._accepted_at is None or time.monotonic() - self._accepted_at > QUIET_SECONDS
